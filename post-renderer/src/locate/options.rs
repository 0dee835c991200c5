//! What belay's own options say.

use crate::{
    helm::KubeFlags,
    locate::{Source, Sourced},
};

/// The options that name a place.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Those that Helm has too. Paths are absolute, and an empty context means the current one.
    pub kube: KubeFlags,
    /// `--release`
    pub release: Option<String>,
    /// The long names of the options whose value comes from their variable.
    pub variables: Vec<String>,
}

impl Options {
    pub(super) fn sourced<T>(&self, flag: &'static str, value: Option<T>) -> Option<Sourced<T>> {
        let is_variable = self.variables.iter().any(|name| name == flag);
        let from = if is_variable { Source::BelayVariable(flag) } else { Source::Belay(flag) };
        Some(Sourced::new(value?, from))
    }
}
