//! What belay's own options say about where Helm applies.

use crate::{
    helm::KubeFlags,
    locate::{Source, Sourced},
};

/// belay's options that select a cluster, a namespace and a release.
#[derive(Debug, Clone, Default)]
pub struct LocationOptions {
    /// The options shared with Helm. Paths are absolute, and an empty context means the current
    /// one.
    pub kube: KubeFlags,
    pub release: Option<String>,
    /// The long names of the options that were set through environment variables.
    pub set_by_variable: Vec<String>,
}

impl LocationOptions {
    /// Pairs the value of an option with its source, which is the flag or its variable.
    pub(super) fn sourced<T>(&self, flag: &'static str, value: Option<T>) -> Option<Sourced<T>> {
        let is_variable = self.set_by_variable.iter().any(|name| name == flag);
        let source =
            if is_variable { Source::BelayVariable(flag) } else { Source::BelayOption(flag) };
        Some(Sourced::new(value?, source))
    }
}
