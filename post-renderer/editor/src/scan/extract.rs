//! Extracts the workloads from a tree.
//!
//! Any part of a workload may come from an alias (`*name`) or a merge key (`<<`). Lookups follow
//! both without expanding them, and remember that they did: such a node is shared, so editing it
//! would also change another part of the document.

use std::{cell::Cell, collections::BTreeMap};

use belay_ownership::{Element, FieldPath};
use granit_parser::ScalarStyle;

use crate::scan::{
    Container, ContainerList, FILENAME_ANNOTATION, Form, HOOK_ANNOTATION, Layout, Obstacle,
    ScannedWorkload, WorkloadKind,
    layout::{Merge, entries_of, text_of},
    tree::{NodeId, NodeKind, ParseError, Tree},
};

/// How deeply merge keys and Lists may be nested. Through an alias, either can contain itself.
const MAX_DEPTH: usize = 32;

/// How many node visits any document may cost, and how many more for each node that it has.
const BASE_BUDGET: usize = 1_000_000;
const BUDGET_PER_NODE: usize = 64;

/// A node with aliases resolved.
#[derive(Debug, Clone, Copy)]
struct ResolvedNode {
    node: NodeId,
    /// Set if editing the node would also change another place. It is the offset of the alias or
    /// merge key that shares the node.
    shared_at: Option<usize>,
}

/// The last node on a path that a document has.
pub(crate) struct PathEnd {
    pub(crate) node: NodeId,
    /// How many elements of the path lead there.
    pub(crate) depth: usize,
}

/// The `apiVersion` and `kind` that a List gives to items without their own.
#[derive(Debug, Clone, Copy)]
struct Inherited<'s> {
    api_version: &'s str,
    kind: &'s str,
}

/// Looks up values in the tree of one document.
pub(crate) struct Extractor<'t, 'a> {
    tree: &'t Tree<'a>,
    /// The document's index in the manifest.
    document: usize,
    /// Belay's annotation prefix, without a slash.
    prefix: &'t str,
    /// Remaining node visits. Aliases can make a short document expand enormously, so reading stops
    /// once the work is out of proportion to its size.
    budget: Cell<usize>,
}

impl<'t, 'a> Extractor<'t, 'a> {
    pub(crate) fn new(tree: &'t Tree<'a>, document: usize, prefix: &'t str) -> Self {
        let budget = Cell::new(BASE_BUDGET + BUDGET_PER_NODE * tree.nodes.len());
        Self { tree, document, prefix, budget }
    }

    /// Whether a partly parsed document looks like a workload. `None` if parsing stopped before its
    /// `kind`.
    pub(crate) fn is_workload_so_far(&self) -> Option<bool> {
        let root = self.resolve(self.tree.root?);
        let Ok(Some(kind)) = self.text(root, "kind") else { return None };
        let api_version = self.text(root, "apiVersion").ok()?;

        // A List may hold workloads among the items that were not parsed.
        if kind.ends_with("List") {
            return Some(true);
        }
        let Ok(kind) = kind.parse::<WorkloadKind>() else { return Some(false) };
        Some(api_version.is_none_or(|version| version == kind.api_version()))
    }

    pub(crate) fn workloads(&self) -> Result<Vec<ScannedWorkload>, ParseError> {
        let mut workloads = Vec::new();
        if let Some(root) = self.tree.root {
            let root = self.resolve(root);
            let mut list_indices = Vec::new();
            self.collect_workloads(root, None, &mut list_indices, &mut workloads)?;
        }
        Ok(workloads)
    }

    /// Adds `object` to `workloads` if it is a workload, and searches its items if it is a List.
    /// `list_indices` holds the object's index in each enclosing List.
    fn collect_workloads(
        &self,
        object: ResolvedNode,
        inherited: Option<Inherited<'_>>,
        list_indices: &mut Vec<usize>,
        workloads: &mut Vec<ScannedWorkload>,
    ) -> Result<(), ParseError> {
        self.spend(1, object.node)?;
        let own_api_version = self.text(object, "apiVersion")?;
        let own_kind = self.text(object, "kind")?;
        let (api_version, kind) = match (own_api_version, own_kind, inherited) {
            (Some(api_version), Some(kind), _) => (api_version, kind),
            (_, _, Some(inherited)) => (inherited.api_version, inherited.kind),
            _ => return Ok(()),
        };

        if let Some(kind) = WorkloadKind::from_type_meta(api_version, kind) {
            workloads.push(self.workload(object, kind, list_indices)?);
            return Ok(());
        }

        let Some(item_kind) = kind.strip_suffix("List") else { return Ok(()) };
        let Some(list) = self.lookup(object, "items")? else { return Ok(()) };
        if list_indices.len() >= MAX_DEPTH {
            return Err(self.parse_error(list.node, "Lists are nested too deeply"));
        }

        // A `DeploymentList` implies the kind of its items, but a plain `List` does not.
        let inherited_by_items = if item_kind.is_empty() {
            None
        } else {
            Some(Inherited { api_version, kind: item_kind })
        };
        for (index, item) in self.items(list).enumerate() {
            list_indices.push(index);
            self.collect_workloads(item, inherited_by_items, list_indices, workloads)?;
            list_indices.pop();
        }
        Ok(())
    }

    fn workload(
        &self,
        object: ResolvedNode,
        kind: WorkloadKind,
        list_indices: &[usize],
    ) -> Result<ScannedWorkload, ParseError> {
        let mut name = None;
        let mut namespace = None;
        if let Some(metadata) = self.lookup(object, "metadata")? {
            name = non_empty(self.text(metadata, "name")?);
            namespace = non_empty(self.text(metadata, "namespace")?);
        }
        let replicas = self
            .lookup_path(object, &["spec", "replicas"])?
            .map(|value| text_of(&self.tree.nodes[value.node]).unwrap_or_default().to_owned());

        let mut workload = ScannedWorkload {
            document: self.document,
            kind,
            name,
            namespace,
            is_hook: false,
            filename: None,
            annotations: BTreeMap::new(),
            has_annotations: false,
            pod_annotations: BTreeMap::new(),
            replicas,
            containers: Vec::new(),
            list_indices: list_indices.to_vec(),
        };
        self.read_annotations(object, &mut workload)?;
        workload.pod_annotations = self.pod_annotations(object, kind)?;
        workload.containers = self.containers(object, kind)?;
        Ok(workload)
    }

    /// Fills in the fields of `workload` that come from its own annotations.
    fn read_annotations(
        &self,
        object: ResolvedNode,
        workload: &mut ScannedWorkload,
    ) -> Result<(), ParseError> {
        let Some(annotations) = self.lookup_path(object, &["metadata", "annotations"])? else {
            return Ok(());
        };

        workload.has_annotations = matches!(
            &self.tree.nodes[annotations.node].kind,
            NodeKind::Mapping { entries, .. } if !entries.is_empty()
        );
        self.visit_annotations(annotations, 0, &mut |key, value| match key {
            HOOK_ANNOTATION => workload.is_hook = true,
            FILENAME_ANNOTATION => workload.filename = Some(value.to_owned()),
            _ => self.insert_if_prefixed(&mut workload.annotations, key, value),
        })
    }

    /// Returns Belay's annotations on the pod template.
    fn pod_annotations(
        &self,
        object: ResolvedNode,
        kind: WorkloadKind,
    ) -> Result<BTreeMap<String, String>, ParseError> {
        let mut prefixed = BTreeMap::new();
        // The pod template is the parent of the pod spec.
        if let Some((_, template_path)) = kind.pod_spec_path().split_last()
            && let Some(template) = self.lookup_path(object, template_path)?
            && let Some(annotations) = self.lookup_path(template, &["metadata", "annotations"])?
        {
            self.visit_annotations(annotations, 0, &mut |key, value| {
                self.insert_if_prefixed(&mut prefixed, key, value);
            })?;
        }
        Ok(prefixed)
    }

    /// Stores an annotation that has Belay's prefix, under its name without that prefix.
    fn insert_if_prefixed(
        &self,
        annotations: &mut BTreeMap<String, String>,
        key: &str,
        value: &str,
    ) {
        if let Some(name) = key.strip_prefix(self.prefix).and_then(|rest| rest.strip_prefix('/')) {
            annotations.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Calls `visit` with the key and value of each annotation. A later call for a key overrides an
    /// earlier one. `merge_depth` is the number of merge keys that led to `map`.
    fn visit_annotations(
        &self,
        map: ResolvedNode,
        merge_depth: usize,
        visit: &mut dyn FnMut(&str, &str),
    ) -> Result<(), ParseError> {
        let NodeKind::Mapping { entries, .. } = &self.tree.nodes[map.node].kind else {
            return Ok(());
        };
        self.spend(1 + entries.len(), map.node)?;

        // Read merge keys first, so that explicit keys override them.
        for &(key, value) in entries {
            if self.is_merge_key(key) && merge_depth < MAX_DEPTH {
                // In `<<: [*a, *b]` the first mapping wins, so it is visited last.
                let sources: Vec<_> = self.merged_mappings(value).collect();
                for source in sources.into_iter().rev() {
                    self.visit_annotations(source, merge_depth + 1, visit)?;
                }
            }
        }

        for &(key, value) in entries {
            let Some(key) = text_of(&self.tree.nodes[key]) else { continue };
            let value = text_of(&self.tree.nodes[self.resolve(value).node]).unwrap_or_default();
            visit(key, value);
        }
        Ok(())
    }

    fn containers(
        &self,
        object: ResolvedNode,
        kind: WorkloadKind,
    ) -> Result<Vec<Container>, ParseError> {
        let Some(pod_spec) = self.lookup_path(object, kind.pod_spec_path())? else {
            return Ok(Vec::new());
        };

        let mut containers = Vec::new();
        for list in [ContainerList::Containers, ContainerList::InitContainers] {
            let Some(sequence) = self.lookup(pod_spec, list.as_str())? else { continue };
            for (index, item) in self.items(sequence).enumerate() {
                containers.push(self.container(list, index, item)?);
            }
        }
        Ok(containers)
    }

    fn container(
        &self,
        list: ContainerList,
        index: usize,
        map: ResolvedNode,
    ) -> Result<Container, ParseError> {
        let mut layout = self.layout(map, "image")?.unwrap_or_default();
        if let Some(entry) = layout.entry()
            && matches!(entry.form, Form::Collection | Form::Unusable)
        {
            let reason = "the image is not a string that can be replaced";
            layout.obstacle = Some(Obstacle { offset: entry.key.start, reason });
        }

        Ok(Container {
            list,
            index,
            name: non_empty(self.text(map, "name")?),
            image: non_empty(layout.text()),
            has_image: layout.is_present(),
            layout,
        })
    }

    /// Returns the layout of the field at a path of keys and indices. Returns `None` unless the
    /// path leads to a mapping and then ends with a key, which the mapping may lack.
    pub(crate) fn find_layout(&self, path: &FieldPath) -> Option<Layout> {
        let (Element::Field(key), parents) = path.elements().split_last()? else {
            return None;
        };
        let mut map = self.resolve(self.tree.root?);
        for element in parents {
            let Ok(Some(child)) = self.step(map, element) else { return None };
            map = child;
        }
        self.layout(map, key).unwrap_or_default()
    }

    /// Follows a path as far as it leads.
    pub(crate) fn follow_path(
        &self,
        root: NodeId,
        path: &FieldPath,
    ) -> Result<PathEnd, ParseError> {
        let mut current = self.resolve(root);
        let mut depth = 0;
        for element in path.elements() {
            let Some(next) = self.step(current, element)? else { break };
            current = next;
            depth += 1;
        }
        Ok(PathEnd { node: current.node, depth })
    }

    /// Returns the child of `current` that one element of a path names.
    fn step(
        &self,
        current: ResolvedNode,
        element: &Element,
    ) -> Result<Option<ResolvedNode>, ParseError> {
        Ok(match element {
            Element::Field(key) => self.lookup(current, key)?,
            Element::Index(index) => {
                usize::try_from(*index).ok().and_then(|index| self.items(current).nth(index))
            }
            // Callers name a list's items by index, and not as `managedFields` does.
            Element::Key(_) | Element::Value(_) => None,
        })
    }

    /// Returns the layout of the field `name`, or `None` if `map` is not a mapping.
    fn layout(&self, map: ResolvedNode, name: &str) -> Result<Option<Layout>, ParseError> {
        let node = &self.tree.nodes[map.node];
        let NodeKind::Mapping { entries, is_flow } = &node.kind else { return Ok(None) };
        self.spend(entries.len(), map.node)?;

        let mut layout = Layout { offset: node.span.start, is_flow: *is_flow, ..Layout::default() };
        for (index, &(key, value)) in entries.iter().enumerate() {
            if self.is_merge_key(key) {
                for source in self.merged_mappings(value) {
                    if let Some(merged) = self.lookup(source, name)? {
                        let text = text_of(&self.tree.nodes[merged.node]).map(str::to_owned);
                        layout.merge = Some(Merge { entry: index, text });
                        break;
                    }
                }
            } else if self.is_key(key, name) {
                layout.own_entries.push(index);
            }
        }

        layout.entries = entries_of(self.tree, entries);
        layout.obstacle = find_obstacle(map, &layout);
        Ok(Some(layout))
    }

    fn lookup_path(
        &self,
        object: ResolvedNode,
        keys: &[&str],
    ) -> Result<Option<ResolvedNode>, ParseError> {
        let mut current = object;
        for key in keys {
            let Some(next) = self.lookup(current, key)? else { return Ok(None) };
            current = next;
        }
        Ok(Some(current))
    }

    /// Returns the scalar under a key, or `None` if it is absent, null or a collection.
    fn text(&self, map: ResolvedNode, key: &str) -> Result<Option<&'t str>, ParseError> {
        Ok(self.lookup(map, key)?.and_then(|value| text_of(&self.tree.nodes[value.node])))
    }

    /// Looks up a key. The mapping's own last entry wins, and merge keys are the fallback.
    fn lookup(&self, map: ResolvedNode, name: &str) -> Result<Option<ResolvedNode>, ParseError> {
        self.lookup_at_depth(map, name, 0)
    }

    /// `merge_depth` is the number of merge keys that led to `map`.
    fn lookup_at_depth(
        &self,
        map: ResolvedNode,
        name: &str,
        merge_depth: usize,
    ) -> Result<Option<ResolvedNode>, ParseError> {
        let NodeKind::Mapping { entries, .. } = &self.tree.nodes[map.node].kind else {
            return Ok(None);
        };
        self.spend(1 + entries.len(), map.node)?;

        for &(key, value) in entries.iter().rev() {
            if self.is_key(key, name) {
                let value = self.resolve(value);
                return Ok(Some(ResolvedNode {
                    shared_at: map.shared_at.or(value.shared_at),
                    ..value
                }));
            }
        }

        for &(key, value) in entries.iter().rev() {
            if !self.is_merge_key(key) {
                continue;
            }
            if merge_depth >= MAX_DEPTH {
                return Err(self.parse_error(key, "merge keys are nested too deeply"));
            }
            for source in self.merged_mappings(value) {
                if let Some(merged) = self.lookup_at_depth(source, name, merge_depth + 1)? {
                    let offset = self.tree.nodes[value].span.start;
                    return Ok(Some(ResolvedNode {
                        shared_at: merged.shared_at.or(Some(offset)),
                        ..merged
                    }));
                }
            }
        }
        Ok(None)
    }

    fn is_key(&self, key: NodeId, name: &str) -> bool {
        matches!(&self.tree.nodes[key].kind, NodeKind::Scalar { text, .. } if text == name)
    }

    /// Whether a key is `<<`, either unquoted or with the `!!merge` tag that Helm 4 writes.
    fn is_merge_key(&self, key: NodeId) -> bool {
        match &self.tree.nodes[key].kind {
            NodeKind::Scalar { text, style, tag } if text == "<<" => match tag {
                Some(tag) => {
                    tag.suffix_in_namespace("tag:yaml.org,2002:").as_deref() == Some("merge")
                }
                None => *style == ScalarStyle::Plain,
            },
            _ => false,
        }
    }

    /// Returns the mappings that a merge key includes. Its value is one mapping or a sequence of
    /// them.
    fn merged_mappings(&self, value: NodeId) -> impl Iterator<Item = ResolvedNode> {
        let value = self.resolve(value);
        let is_sequence = matches!(self.tree.nodes[value.node].kind, NodeKind::Sequence { .. });
        let single = if is_sequence { None } else { Some(value) };
        single.into_iter().chain(self.items(value))
    }

    /// Returns the items of a sequence, and nothing for any other node.
    fn items(&self, list: ResolvedNode) -> impl Iterator<Item = ResolvedNode> {
        let items = match &self.tree.nodes[list.node].kind {
            NodeKind::Sequence { items } => items.as_slice(),
            _ => &[],
        };
        items.iter().map(move |&item| {
            let item = self.resolve(item);
            ResolvedNode { shared_at: list.shared_at.or(item.shared_at), ..item }
        })
    }

    /// Follows an alias, and records whether the node is shared.
    fn resolve(&self, node: NodeId) -> ResolvedNode {
        let written = &self.tree.nodes[node];
        match written.kind {
            NodeKind::Alias(anchor) => ResolvedNode {
                node: self.tree.anchors.get(&anchor).copied().unwrap_or(node),
                shared_at: Some(written.span.start),
            },
            // A node with an anchor is shared as soon as any alias refers to it.
            _ => ResolvedNode {
                node,
                shared_at: self.tree.alias_uses.get(&written.anchor).map(|uses| uses.first_offset),
            },
        }
    }

    /// Takes `visits` from the budget, and fails if it is used up.
    fn spend(&self, visits: usize, node: NodeId) -> Result<(), ParseError> {
        let Some(remaining) = self.budget.get().checked_sub(visits) else {
            self.budget.set(0);
            return Err(self.parse_error(node, "aliases make it far larger than it is"));
        };
        self.budget.set(remaining);
        Ok(())
    }

    fn parse_error(&self, node: NodeId, reason: &str) -> ParseError {
        ParseError::new(self.tree.nodes[node].span.start, reason)
    }
}

fn non_empty(text: Option<&str>) -> Option<String> {
    text.filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Returns the reason why the field cannot be edited, if there is one.
fn find_obstacle(map: ResolvedNode, layout: &Layout) -> Option<Obstacle> {
    if let Some(offset) = map.shared_at {
        return Some(Obstacle { offset, reason: "its mapping is read through an alias too" });
    }

    if let (Some(merge), Some(&last)) = (&layout.merge, layout.own_entries.last())
        && merge.entry > last
    {
        // Parsers disagree here: Go's yaml.v2, which Helm uses, lets the later entry win, and
        // yaml.v3 does not.
        let offset = layout.entries[merge.entry].key.start;
        return Some(Obstacle { offset, reason: "a merge key after it brings another one" });
    }

    let entry = layout.entry()?;
    if entry.form == Form::Unusable {
        let reason = "its tag or anchor does not allow another value";
        return Some(Obstacle { offset: entry.key.start, reason });
    }
    None
}
