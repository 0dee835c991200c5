//! Extracts the targets from a tree, following aliases and merge keys without expanding them.

use std::{cell::Cell, collections::BTreeMap};

use belay_ownership::{Element, FieldPath};
use granit_parser::ScalarStyle;

use crate::scan::{
    Container, ContainerList, FILENAME_ANNOTATION, Form, HOOK_ANNOTATION, Layout, Obstacle, Target,
    WorkloadKind,
    layout::{Merge, entries_of, text_of},
    tree::{Kind, NodeId, ParseError, Tree},
};

/// Nesting limit for merge keys and Lists.
const MAX_FOLLOWED: usize = 32;

/// A node with aliases resolved.
#[derive(Debug, Clone, Copy)]
struct Found {
    node: NodeId,
    /// If editing the node would also change another place, the offset of the alias or merge key
    /// responsible.
    shared: Option<usize>,
}

/// The `apiVersion` and `kind` that a List gives to items without their own.
#[derive(Debug, Clone, Copy)]
struct Inherited<'s> {
    api_version: &'s str,
    kind: &'s str,
}

pub(crate) struct Extractor<'t, 'a> {
    tree: &'t Tree<'a>,
    document: usize,
    prefix: &'t str,
    /// Remaining node visits. Aliases can make a short document expand enormously, so reading stops
    /// once the work is out of proportion to its size.
    budget: Cell<usize>,
}

impl<'t, 'a> Extractor<'t, 'a> {
    pub(crate) fn new(tree: &'t Tree<'a>, document: usize, prefix: &'t str) -> Self {
        let budget = Cell::new(1_000_000 + 64 * tree.nodes.len());
        Self { tree, document, prefix, budget }
    }

    /// Whether a partly parsed document looks like a target. `None` if parsing stopped before its
    /// `kind`.
    pub(crate) fn is_target_so_far(&self) -> Option<bool> {
        let root = self.resolve(self.tree.root?);
        let kind = self.text(root, "kind").ok()??;
        let api_version = self.text(root, "apiVersion").ok()?;
        Some(
            kind.ends_with("List")
                || kind.parse::<WorkloadKind>().is_ok_and(|kind| {
                    api_version.is_none_or(|version| version == kind.api_version())
                }),
        )
    }

    pub(crate) fn targets(&self) -> Result<Vec<Target>, ParseError> {
        let mut targets = Vec::new();
        if let Some(root) = self.tree.root {
            self.objects(self.resolve(root), None, &mut Vec::new(), &mut targets)?;
        }
        Ok(targets)
    }

    fn objects(
        &self,
        object: Found,
        inherited: Option<Inherited<'_>>,
        items: &mut Vec<usize>,
        targets: &mut Vec<Target>,
    ) -> Result<(), ParseError> {
        self.spend(1, object.node)?;
        let own = (self.text(object, "apiVersion")?, self.text(object, "kind")?);
        let (api_version, kind) = match (own, inherited) {
            ((Some(api_version), Some(kind)), _) => (api_version, kind),
            (_, Some(lent)) => (lent.api_version, lent.kind),
            _ => return Ok(()),
        };
        if let Some(kind) = WorkloadKind::of(api_version, kind) {
            targets.push(self.target(object, kind, items)?);
        } else if let Some(item_kind) = kind.strip_suffix("List")
            && let Some(list) = self.get(object, "items")?
        {
            if items.len() >= MAX_FOLLOWED {
                return Err(self.parse_error(list.node, "Lists are nested too deeply"));
            }
            let lent =
                (!item_kind.is_empty()).then_some(Inherited { api_version, kind: item_kind });
            for (index, item) in self.items(list).enumerate() {
                items.push(index);
                self.objects(item, lent, items, targets)?;
                items.pop();
            }
        }
        Ok(())
    }

    fn target(
        &self,
        object: Found,
        kind: WorkloadKind,
        items: &[usize],
    ) -> Result<Target, ParseError> {
        let metadata = self.get(object, "metadata")?;
        let of_metadata = |key: &str| -> Result<Option<String>, ParseError> {
            let Some(metadata) = metadata else { return Ok(None) };
            let text = self.text(metadata, key)?;
            Ok(text.filter(|text| !text.is_empty()).map(str::to_owned))
        };
        let mut target = Target {
            document: self.document,
            kind,
            name: of_metadata("name")?,
            namespace: of_metadata("namespace")?,
            hook: false,
            filename: None,
            annotations: BTreeMap::new(),
            has_annotations: false,
            pod_annotations: BTreeMap::new(),
            replicas: self
                .path(object, &["spec", "replicas"])?
                .map(|found| text_of(&self.tree.nodes[found.node]).unwrap_or_default().to_owned()),
            containers: Vec::new(),
            items: items.to_vec(),
        };
        let own = |key: &str| Some(key.strip_prefix(self.prefix)?.strip_prefix('/')?.to_owned());
        if let Some(annotations) = self.path(object, &["metadata", "annotations"])? {
            target.has_annotations = matches!(
                &self.tree.nodes[annotations.node].kind,
                Kind::Mapping { entries, .. } if !entries.is_empty()
            );
            self.annotations(annotations, 0, &mut |key, value| match key {
                HOOK_ANNOTATION => target.hook = true,
                FILENAME_ANNOTATION => target.filename = Some(value.to_owned()),
                _ => target.annotations.extend(own(key).map(|key| (key, value.to_owned()))),
            })?;
        }
        if let Some((_, template)) = kind.pod_spec_path().split_last()
            && let Some(template) = self.path(object, template)?
            && let Some(annotations) = self.path(template, &["metadata", "annotations"])?
        {
            self.annotations(annotations, 0, &mut |key, value| {
                target.pod_annotations.extend(own(key).map(|key| (key, value.to_owned())));
            })?;
        }
        let pod = self.path(object, kind.pod_spec_path())?;
        for list in [ContainerList::Containers, ContainerList::InitContainers] {
            let Some(pod) = pod else { break };
            let Some(containers) = self.get(pod, list.as_str())? else { continue };
            for (index, container) in self.items(containers).enumerate() {
                target.containers.push(self.container(list, index, container)?);
            }
        }
        Ok(target)
    }

    fn annotations(
        &self,
        map: Found,
        depth: usize,
        visit: &mut dyn FnMut(&str, &str),
    ) -> Result<(), ParseError> {
        let Kind::Mapping { entries, .. } = &self.tree.nodes[map.node].kind else {
            return Ok(());
        };
        self.spend(1 + entries.len(), map.node)?;
        // Read merge keys first, so that explicit keys override them.
        for &(key, value) in entries {
            if self.is_merge(key) && depth < MAX_FOLLOWED {
                for source in self.sources(value) {
                    self.annotations(source, depth + 1, visit)?;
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

    fn container(
        &self,
        list: ContainerList,
        index: usize,
        found: Found,
    ) -> Result<Container, ParseError> {
        let mut layout = self.layout(found, "image")?.unwrap_or_default();
        if let Some(entry) = layout.entry()
            && matches!(entry.form, Form::Collection | Form::Unusable)
        {
            let what = "the image is no string that can be replaced";
            layout.obstacle = Some(Obstacle { at: entry.key.start, what });
        }
        Ok(Container {
            list,
            index,
            name: self.text(found, "name")?.filter(|name| !name.is_empty()).map(str::to_owned),
            image: layout.text().filter(|image| !image.is_empty()).map(str::to_owned),
            has_image: layout.is_present(),
            layout,
        })
    }

    /// Returns the layout of the field at a path of keys and indices.
    pub(crate) fn field(&self, path: &FieldPath) -> Option<Layout> {
        let (Element::Field(key), above) = path.elements().split_last()? else { return None };
        let mut map = self.resolve(self.tree.root?);
        for element in above {
            map = self.step(map, element).ok()??;
        }
        self.layout(map, key).ok()?
    }

    /// Follows a path as far as it leads. Returns the node there, and the number of steps taken.
    pub(crate) fn deepest(
        &self,
        root: NodeId,
        path: &FieldPath,
    ) -> Result<(NodeId, usize), ParseError> {
        let mut found = self.resolve(root);
        for (depth, element) in path.elements().iter().enumerate() {
            let Some(next) = self.step(found, element)? else { return Ok((found.node, depth)) };
            found = next;
        }
        Ok((found.node, path.elements().len()))
    }

    fn step(&self, found: Found, element: &Element) -> Result<Option<Found>, ParseError> {
        Ok(match element {
            Element::Field(key) => self.get(found, key)?,
            Element::Index(at) => {
                usize::try_from(*at).ok().and_then(|at| self.items(found).nth(at))
            }
            Element::Key(_) | Element::Value(_) => None,
        })
    }

    /// Returns `None` if `map` is not a mapping.
    fn layout(&self, map: Found, name: &str) -> Result<Option<Layout>, ParseError> {
        let node = &self.tree.nodes[map.node];
        let Kind::Mapping { entries, flow } = &node.kind else { return Ok(None) };
        self.spend(entries.len(), map.node)?;
        let mut layout = Layout { at: node.span.start, flow: *flow, ..Layout::default() };
        for (at, &(key, value)) in entries.iter().enumerate() {
            if self.is_merge(key) {
                for source in self.sources(value) {
                    if let Some(merged) = self.get(source, name)? {
                        let text = text_of(&self.tree.nodes[merged.node]).map(str::to_owned);
                        layout.merge = Some(Merge { entry: at, text });
                        break;
                    }
                }
            } else if matches!(&self.tree.nodes[key].kind, Kind::Scalar { text, .. } if text == name)
            {
                layout.own.push(at);
            }
        }
        layout.entries = entries_of(self.tree, entries);
        layout.obstacle = obstacle(map, &layout);
        Ok(Some(layout))
    }

    fn path(&self, object: Found, keys: &[&str]) -> Result<Option<Found>, ParseError> {
        let mut found = object;
        for key in keys {
            let Some(next) = self.get(found, key)? else { return Ok(None) };
            found = next;
        }
        Ok(Some(found))
    }

    fn text(&self, map: Found, key: &str) -> Result<Option<&'t str>, ParseError> {
        Ok(self.get(map, key)?.and_then(|found| text_of(&self.tree.nodes[found.node])))
    }

    /// Looks up a key. The last explicit entry wins, and merge keys are the fallback.
    fn get(&self, map: Found, key: &str) -> Result<Option<Found>, ParseError> {
        self.get_within(map, key, 0)
    }

    fn get_within(&self, map: Found, key: &str, depth: usize) -> Result<Option<Found>, ParseError> {
        let Kind::Mapping { entries, .. } = &self.tree.nodes[map.node].kind else {
            return Ok(None);
        };
        self.spend(1 + entries.len(), map.node)?;
        for &(own, value) in entries.iter().rev() {
            if matches!(&self.tree.nodes[own].kind, Kind::Scalar { text, .. } if text == key) {
                let found = self.resolve(value);
                return Ok(Some(Found { shared: map.shared.or(found.shared), ..found }));
            }
        }
        for &(own, value) in entries.iter().rev() {
            if !self.is_merge(own) {
                continue;
            }
            if depth >= MAX_FOLLOWED {
                return Err(self.parse_error(own, "merge keys are nested too deeply"));
            }
            for source in self.sources(value) {
                if let Some(found) = self.get_within(source, key, depth + 1)? {
                    let at = self.tree.nodes[value].span.start;
                    return Ok(Some(Found { shared: found.shared.or(Some(at)), ..found }));
                }
            }
        }
        Ok(None)
    }

    /// `<<` is a merge key only if it is unquoted, or has the `!!merge` tag that Helm 4 writes.
    fn is_merge(&self, key: NodeId) -> bool {
        match &self.tree.nodes[key].kind {
            Kind::Scalar { text, style, tag } if text == "<<" => match tag {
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
    fn sources(&self, value: NodeId) -> impl Iterator<Item = Found> {
        let found = self.resolve(value);
        let several = matches!(self.tree.nodes[found.node].kind, Kind::Sequence { .. });
        let one = (!several).then_some(found);
        one.into_iter().chain(several.then(|| self.items(found)).into_iter().flatten())
    }

    fn items(&self, list: Found) -> impl Iterator<Item = Found> {
        let items = match &self.tree.nodes[list.node].kind {
            Kind::Sequence { items } => items.as_slice(),
            _ => &[],
        };
        items.iter().map(move |&item| {
            let found = self.resolve(item);
            Found { shared: list.shared.or(found.shared), ..found }
        })
    }

    /// Follows an alias, and records whether the node is shared.
    fn resolve(&self, node: NodeId) -> Found {
        let target = &self.tree.nodes[node];
        match target.kind {
            Kind::Alias(anchor) => Found {
                node: self.tree.anchors.get(&anchor).copied().unwrap_or(node),
                shared: Some(target.span.start),
            },
            _ => Found { node, shared: self.tree.uses.get(&target.anchor).map(|uses| uses.first) },
        }
    }

    fn spend(&self, visits: usize, node: NodeId) -> Result<(), ParseError> {
        let left = self.budget.get().checked_sub(visits);
        self.budget.set(left.unwrap_or(0));
        left.map(drop)
            .ok_or_else(|| self.parse_error(node, "aliases make it far larger than it is"))
    }

    fn parse_error(&self, node: NodeId, what: &str) -> ParseError {
        ParseError { at: self.tree.nodes[node].span.start, what: what.to_owned() }
    }
}

/// Returns the reason why the field cannot be edited, if there is one.
fn obstacle(map: Found, layout: &Layout) -> Option<Obstacle> {
    if let Some(at) = map.shared {
        return Some(Obstacle { at, what: "its mapping is read through an alias too" });
    }
    if let (Some(merge), Some(&last)) = (&layout.merge, layout.own.last())
        && merge.entry > last
    {
        // Parsers disagree here: Go's yaml.v2, which Helm uses, lets the later entry win, and
        // yaml.v3 does not.
        let at = layout.entries[merge.entry].key.start;
        return Some(Obstacle { at, what: "a merge key after it brings another one" });
    }
    layout.entry().filter(|entry| entry.form == Form::Unusable).map(|entry| Obstacle {
        at: entry.key.start,
        what: "its tag or anchor does not allow another value",
    })
}
