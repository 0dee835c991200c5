//! Locates a field in a document, so that it can be edited.

use belay_connect::dialect::{Preserve, to_standard_yaml};
use belay_ownership::{Element, FieldPath};

use crate::scan::{
    Container, Layout, MAX_ALIASED_NODES, Manifest, NOT_STANDARD, Obstacle, ScannedWorkload,
    TOO_MANY_ALIASES, extract::Extractor, find_unicode_line_break, tree,
};

/// A mapping entry, which may not exist yet.
#[derive(Debug, Clone)]
pub struct Field {
    /// The document's index.
    pub document: usize,
    /// The path from the document's root, by keys and indices.
    pub path: FieldPath,
    /// The field's name in errors, such as `the image of Deployment web app`.
    pub subject: String,
    /// An image field is never added, and only accepts an image reference.
    pub(crate) is_image: bool,
    pub layout: Layout,
}

/// Converts the index of a list's item to an element of a path.
pub(super) fn index_element(index: usize) -> Element {
    Element::Index(index.try_into().unwrap_or(i64::MAX))
}

impl ScannedWorkload {
    /// Converts a path within the workload to a path from its document's root.
    pub fn in_document(&self, path: &FieldPath) -> FieldPath {
        let path_to_workload = self
            .list_indices
            .iter()
            .flat_map(|&index| [Element::field("items"), index_element(index)]);
        FieldPath::new(path_to_workload.chain(path.elements().iter().cloned()).collect())
    }

    /// Returns the path of a container's image in the document.
    pub fn image_path(&self, container: &Container) -> FieldPath {
        let keys = self.kind.pod_spec_path().iter().copied().chain([container.list.as_str()]);
        let list = self.in_document(&FieldPath::of_fields(keys));
        list.join(index_element(container.index)).join(Element::field("image"))
    }

    /// Returns the image field of a container, using the layout from the scan.
    pub fn image_field(&self, container: &Container) -> Field {
        let namespace = self.namespace.as_deref().map(|namespace| format!("{namespace}/"));
        Field {
            document: self.document,
            path: self.image_path(container),
            subject: format!(
                "the image of {} {}{} {}",
                self.kind,
                namespace.unwrap_or_default(),
                self.name.as_deref().unwrap_or("(no name)"),
                container.name.as_deref().unwrap_or("(no name)"),
            ),
            is_image: true,
            layout: container.layout.clone(),
        }
    }
}

impl Manifest<'_> {
    /// Locates any field. This never fails: if the field cannot be edited, an edit reports why.
    pub fn locate_field(&self, document: usize, path: FieldPath, subject: String) -> Field {
        let layout = self
            .parse_layout(document, &path)
            .unwrap_or_else(|obstacle| Layout { obstacle: Some(obstacle), ..Layout::default() });
        Field { document, path, subject, is_image: false, layout }
    }

    /// Parses the document again, because the scan keeps only the fields of workloads that it
    /// needs.
    fn parse_layout(&self, document_index: usize, path: &FieldPath) -> Result<Layout, Obstacle> {
        let document = &self.documents[document_index];
        let obstacle = |reason| Obstacle { offset: document.body_start, reason };
        let body = document.body(self.input);
        let text = str::from_utf8(body).map_err(|_| obstacle(NOT_STANDARD))?;
        let standard = to_standard_yaml(text, Preserve::Spans);

        let (tree, parsed) = tree::build(&standard, document.body_start, tree::Retain::Everything);
        if parsed.is_err() || find_unicode_line_break(body).is_some() {
            return Err(obstacle(NOT_STANDARD));
        }
        if tree.aliased_node_count > MAX_ALIASED_NODES {
            return Err(obstacle(TOO_MANY_ALIASES));
        }

        let layout = Extractor::new(&tree, document_index, &self.prefix).find_layout(path);
        layout.ok_or_else(|| obstacle("it is not an entry of a mapping"))
    }
}
