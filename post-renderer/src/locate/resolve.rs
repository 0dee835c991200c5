//! One setting out of up to three sources.

use std::path::PathBuf;

use crate::{
    helm::{Environment, Invocation, KubeFlags, Secret},
    locate::{LocateError, Options, Source, Sourced},
};

/// belay's options, Helm's variables, and Helm's command line if Helm is our parent.
pub(super) struct Sources<'s> {
    pub(super) given: &'s Options,
    pub(super) environment: &'s Environment,
    pub(super) helm: Option<&'s Invocation>,
}

impl Sources<'_> {
    /// The setting that errors call `what`, by the names of its flag and of Helm's variable.
    pub(super) fn get<T: Setting>(
        &self,
        what: &'static str,
        flag: &'static str,
        variable: &'static str,
        field: fn(&KubeFlags) -> Option<&T>,
    ) -> Result<Option<Sourced<T>>, LocateError> {
        let ours = self.given.sourced(flag, field(&self.given.kube).cloned());
        let told = |flags, from| Some(Sourced::new(field(flags)?.clone(), from));
        let variable = told(&self.environment.kube, Source::HelmVariable(variable));
        // Helm itself is not seen: an option of belay's is the last word.
        let Some(helm) = self.helm else { return Ok(ours.or(variable)) };
        // A flag with an empty value says nothing, but hides the variable.
        let variable = variable.filter(|_| !helm.given.contains(&flag));
        agreed(what, ours, told(&helm.kube, Source::HelmCommandLine).or(variable))
    }
}

/// Helm's value, else belay's. They must not differ.
pub(super) fn agreed<T: Setting>(
    what: &'static str,
    ours: Option<Sourced<T>>,
    helms: Option<Sourced<T>>,
) -> Result<Option<Sourced<T>>, LocateError> {
    match (ours, helms) {
        (Some(ours), Some(helms)) if ours.value != helms.value => Err(LocateError::Contradiction {
            what,
            one: ours.from,
            one_value: ours.value.shown(),
            other: helms.from,
            other_value: helms.value.shown(),
        }),
        (ours, helms) => Ok(helms.or(ours)),
    }
}

/// The value of a setting.
pub(super) trait Setting: Clone + PartialEq + std::fmt::Debug {
    /// As an error shows it.
    fn shown(&self) -> String {
        format!("{self:?}")
    }
}

impl Setting for String {}

impl Setting for Secret {}

impl Setting for PathBuf {
    fn shown(&self) -> String {
        self.display().to_string()
    }
}

impl Setting for Vec<String> {
    fn shown(&self) -> String {
        self.join(",")
    }
}
