//! The value of `--accept-image`. [`accept`](crate::accept) decides which images it is meant for.

/// The value of `--accept-image`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AcceptImage {
    #[default]
    No,
    /// The option names no workload.
    Unnamed,
    /// The option names these workloads, each as `NAME` or `KIND/NAME`.
    Named(Vec<String>),
}

impl AcceptImage {
    pub fn is_given(&self) -> bool {
        *self != Self::No
    }

    /// Whether the option can apply to this workload.
    pub fn covers(&self, kind: &str, name: &str) -> bool {
        match self {
            Self::No => false,
            Self::Unnamed => true,
            Self::Named(values) => values.iter().any(|value| names_workload(value, kind, name)),
        }
    }
}

/// Whether a value of the option names this workload.
pub fn names_workload(value: &str, kind: &str, name: &str) -> bool {
    match value.split_once('/') {
        Some((given_kind, given_name)) => {
            given_kind.eq_ignore_ascii_case(kind) && given_name == name
        }
        None => value == name,
    }
}
