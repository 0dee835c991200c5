//! The identity of a `managedFields` entry.

use std::{fmt, str::FromStr};

/// How a field manager wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operation {
    /// Server-side apply.
    Apply,
    /// Any other write.
    Update,
}

impl Operation {
    /// The value as it appears in `managedFields`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Apply => "Apply",
            Self::Update => "Update",
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Operation {
    type Err = NotAnOperation;

    fn from_str(text: &str) -> Result<Self, NotAnOperation> {
        match text {
            "Apply" => Ok(Self::Apply),
            "Update" => Ok(Self::Update),
            _ => Err(NotAnOperation),
        }
    }
}

/// The error of [`Operation::from_str`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an operation is Apply or Update")]
pub struct NotAnOperation;

/// The name that the API server gives a field manager that has none.
pub const UNKNOWN_MANAGER: &str = "unknown";

/// The updater to which the API server assigns all existing fields at the first apply to an object
/// without `managedFields`.
pub const BEFORE_FIRST_APPLY: &str = "before-first-apply";

/// Identifies an owner. The API server keeps one field set per identity.
///
/// One manager name can have several identities: `helm` applying and `helm` updating conflict with
/// each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity {
    manager: Box<str>,
    operation: Operation,
    subresource: Box<str>,
    api_version: Option<Box<str>>,
}

impl Identity {
    /// Creates an identity. `api_version` matters only for updates. An empty `manager` becomes
    /// [`UNKNOWN_MANAGER`].
    pub fn new(manager: &str, operation: Operation, subresource: &str, api_version: &str) -> Self {
        let manager = if manager.is_empty() { UNKNOWN_MANAGER } else { manager };
        let api_version = match operation {
            Operation::Update => Some(api_version.into()),
            Operation::Apply => None,
        };

        Self { manager: manager.into(), operation, subresource: subresource.into(), api_version }
    }

    /// The identity of a manager that applies to the main resource.
    pub fn applier(manager: &str) -> Self {
        Self::new(manager, Operation::Apply, "", "")
    }

    /// The field manager's name.
    pub fn manager(&self) -> &str {
        &self.manager
    }

    /// Whether the manager applies or updates.
    pub fn operation(&self) -> Operation {
        self.operation
    }

    /// The subresource that it writes to. Empty for the main resource.
    pub fn subresource(&self) -> &str {
        &self.subresource
    }

    /// The API version of an updater.
    pub fn api_version(&self) -> Option<&str> {
        self.api_version.as_deref()
    }
}

/// Prints `helm (Update)` or `kube-controller-manager (Update of scale)`.
impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.manager, self.operation)?;
        if !self.subresource.is_empty() {
            write!(f, " of {}", self.subresource)?;
        }
        f.write_str(")")
    }
}

/// Explains a field manager with a special name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Note {
    /// The manager is [`BEFORE_FIRST_APPLY`].
    BeforeFirstApply,
    /// `ancient-changes`: the API server merged the oldest entries because there were more than ten
    /// updaters.
    AncientChanges,
    /// `kubectl-client-side-apply` shares the field with an applier. Until this entry is gone, the
    /// field remains even if the applier drops it.
    ClientSideApplyLeftover,
}

impl Note {
    /// Returns the note for an owner, if any. `co_owned_by_apply` means that an applier also owns
    /// the field.
    pub(crate) fn for_owner(owner: &Identity, co_owned_by_apply: bool) -> Option<Self> {
        if owner.operation != Operation::Update {
            return None;
        }

        match owner.manager() {
            BEFORE_FIRST_APPLY => Some(Self::BeforeFirstApply),
            "ancient-changes" => Some(Self::AncientChanges),
            "kubectl-client-side-apply" if co_owned_by_apply => Some(Self::ClientSideApplyLeftover),
            _ => None,
        }
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BeforeFirstApply => "owner before server-side apply began",
            Self::AncientChanges => "older writers merged",
            Self::ClientSideApplyLeftover => {
                "left over from client-side apply: the field stays even when the applier drops it"
            }
        })
    }
}

/// The expected owner of a field: `helm`, or `helm/Apply` to require one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedOwner {
    /// The field manager's name.
    pub manager: String,
    /// The required operation, or `None` for either.
    pub operation: Option<Operation>,
}

impl ExpectedOwner {
    /// Whether `owner` is the expected one.
    pub fn is(&self, owner: &Identity) -> bool {
        self.manager == owner.manager()
            && self.operation.is_none_or(|operation| operation == owner.operation)
    }
}

impl fmt::Display for ExpectedOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.operation {
            Some(operation) => write!(f, "{}/{operation}", self.manager),
            None => f.write_str(&self.manager),
        }
    }
}

impl FromStr for ExpectedOwner {
    type Err = NoManager;

    fn from_str(text: &str) -> Result<Self, NoManager> {
        // Any other slash is part of the name, as in `manager/v1`.
        let (manager, operation) = if let Some((manager, word)) = text.rsplit_once('/')
            && let Ok(operation) = word.parse()
        {
            (manager, Some(operation))
        } else {
            (text, None)
        };

        if manager.is_empty() {
            return Err(NoManager);
        }
        Ok(Self { manager: manager.to_owned(), operation })
    }
}

/// The error of [`ExpectedOwner::from_str`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an expected owner is MANAGER, MANAGER/Apply or MANAGER/Update")]
pub struct NoManager;

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::a_name("helm", "helm", None)]
    #[case::with_operation("helm/Apply", "helm", Some(Operation::Apply))]
    #[case::a_slash_of_the_name("a/b", "a/b", None)]
    #[case::both("a/b/Update", "a/b", Some(Operation::Update))]
    #[case::other_case_is_a_name("helm/apply", "helm/apply", None)]
    fn expected_owner_is_parsed_and_printed_back(
        #[case] text: &str,
        #[case] manager: &str,
        #[case] operation: Option<Operation>,
    ) {
        let parsed: ExpectedOwner = text.parse().unwrap();
        assert_eq!(parsed, ExpectedOwner { manager: manager.to_owned(), operation });
        assert_eq!(parsed.to_string(), text);
    }

    #[rstest]
    #[case::nothing("")]
    #[case::operation_alone("/Apply")]
    fn an_expected_owner_needs_a_name(#[case] text: &str) {
        assert_eq!(text.parse::<ExpectedOwner>(), Err(NoManager));
    }

    #[test]
    fn api_version_distinguishes_only_updaters() {
        let identity = |operation, version| Identity::new("helm", operation, "", version);
        assert_eq!(
            identity(Operation::Apply, "apps/v1"),
            identity(Operation::Apply, "apps/v1beta2")
        );
        assert_ne!(
            identity(Operation::Update, "apps/v1"),
            identity(Operation::Update, "apps/v1beta2")
        );
    }

    #[test]
    fn an_empty_manager_is_unknown() {
        assert_eq!(Identity::applier("").to_string(), "unknown (Apply)");
    }
}
