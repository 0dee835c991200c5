//! One entry of `managedFields`, before and after it is validated.

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry, jiff::Timestamp};

use crate::{Element, Identity, Operation, Problem, Undecodable};

/// A node of an entry's tree. Nodes are stored in source order, so parents precede their children.
#[derive(Debug)]
pub(crate) struct FlatNode {
    pub(crate) element: Element,
    /// The parent's index, or `None` for a top-level field.
    pub(crate) parent: Option<usize>,
    /// Whether the entry owns the node itself, and not only some of its descendants.
    pub(crate) is_member: bool,
}

#[derive(Debug)]
pub(crate) struct DecodedEntry {
    pub(crate) identity: Identity,
    pub(crate) api_version: String,
    pub(crate) time: Option<Timestamp>,
    pub(crate) nodes: Vec<FlatNode>,
}

/// A field of an entry that should be a string.
#[derive(Debug, Default)]
pub(super) enum TextField {
    #[default]
    Missing,
    Present(String),
    WrongType,
}

impl TextField {
    fn from_typed(text: Option<&str>) -> Self {
        match text {
            Some(text) => Self::Present(text.to_owned()),
            None => Self::Missing,
        }
    }

    pub(super) fn into_string(self) -> String {
        match self {
            Self::Present(text) => text,
            Self::Missing | Self::WrongType => String::new(),
        }
    }
}

/// An entry as it was read, before it is validated.
#[derive(Debug, Default)]
pub(super) struct RawEntry {
    pub(super) manager: TextField,
    pub(super) operation: TextField,
    pub(super) subresource: TextField,
    pub(super) api_version: TextField,
    pub(super) fields_type: TextField,
    pub(super) time: Option<Timestamp>,
    pub(super) fields: FlatTree,
    /// Whether the list has a scalar or another list in place of this entry.
    pub(super) is_not_an_object: bool,
}

impl RawEntry {
    /// Converts an entry of k8s-openapi. `fields` is its `fieldsV1`, already flattened.
    pub(super) fn from_typed(entry: &ManagedFieldsEntry, fields: FlatTree) -> Self {
        Self {
            manager: TextField::from_typed(entry.manager.as_deref()),
            operation: TextField::from_typed(entry.operation.as_deref()),
            subresource: TextField::from_typed(entry.subresource.as_deref()),
            api_version: TextField::from_typed(entry.api_version.as_deref()),
            fields_type: TextField::from_typed(entry.fields_type.as_deref()),
            time: entry.time.as_ref().map(|time| time.0),
            fields,
            is_not_an_object: false,
        }
    }

    pub(super) fn validate(self) -> Result<DecodedEntry, Undecodable> {
        let problem = self.problem();
        let operation_text = self.operation.into_string();
        let manager = self.manager.into_string();
        let subresource = self.subresource.into_string();
        let api_version = self.api_version.into_string();

        match (problem, operation_text.parse::<Operation>()) {
            (None, Ok(operation)) => Ok(DecodedEntry {
                identity: Identity::new(&manager, operation, &subresource, &api_version),
                api_version,
                time: self.time,
                nodes: self.fields.nodes,
            }),
            (problem, _) => Err(Undecodable {
                manager,
                subresource,
                // Without another problem, the operation is missing, which `problem` does not
                // check.
                problem: problem.unwrap_or_else(|| Problem::operation(&operation_text)),
                operation: operation_text,
            }),
        }
    }

    fn problem(&self) -> Option<Problem> {
        if self.is_not_an_object {
            return Some(Problem::NotAnObject { what: "the entry" });
        }

        let texts = [
            ("manager", &self.manager),
            ("operation", &self.operation),
            ("subresource", &self.subresource),
            ("apiVersion", &self.api_version),
            ("fieldsType", &self.fields_type),
        ];
        if let Some((field, _)) =
            texts.iter().find(|(_, text)| matches!(text, TextField::WrongType))
        {
            return Some(Problem::NotText { field });
        }

        if let TextField::Present(operation) = &self.operation
            && operation.parse::<Operation>().is_err()
        {
            return Some(Problem::operation(operation));
        }
        match &self.fields_type {
            TextField::Present(fields_type) if fields_type == "FieldsV1" => {}
            TextField::Present(other) => return Some(Problem::fields_type(other)),
            TextField::Missing | TextField::WrongType => return Some(Problem::NoFieldsType),
        }

        self.fields.problem.clone()
    }
}

/// The flattened tree of one entry.
#[derive(Debug, Default)]
pub(super) struct FlatTree {
    pub(super) nodes: Vec<FlatNode>,
    pub(super) problem: Option<Problem>,
}

impl FlatTree {
    /// Records the first problem and discards the nodes, since a partial tree would give wrong
    /// answers.
    pub(super) fn fail(&mut self, problem: Problem) {
        self.nodes = Vec::new();
        self.problem.get_or_insert(problem);
    }
}
