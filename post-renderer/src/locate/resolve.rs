//! One setting out of up to three sources.

use std::path::PathBuf;

use crate::{
    helm::{Invocation, Secret},
    locate::{LocateError, Source, Sourced},
};

/// What the sources say of one setting.
pub(super) struct Sources<T> {
    /// The setting, in words.
    pub(super) what: &'static str,
    /// belay's own option.
    pub(super) belay: Option<Sourced<T>>,
    /// The variable that Helm reads, with its name.
    pub(super) variable: Option<(T, &'static str)>,
    /// Helm's own flag.
    pub(super) helm: Helms<T>,
}

/// What Helm's command line says of a setting.
pub(super) enum Helms<T> {
    /// No Helm is our parent, as far as can be seen.
    Unseen,
    /// The flag is not there.
    Silent,
    /// It is there with an empty value: it says nothing, but hides the variable.
    Empty,
    /// Its value.
    Says(T),
}

impl<T> Helms<T> {
    /// What `helm` says by `flag`.
    pub(super) fn of(
        helm: Option<&Invocation>,
        flag: &str,
        value: impl FnOnce(&Invocation) -> Option<T>,
    ) -> Self {
        let Some(helm) = helm else { return Self::Unseen };
        match value(helm) {
            Some(value) => Self::Says(value),
            None if helm.given.contains(&flag) => Self::Empty,
            None => Self::Silent,
        }
    }
}

impl Sources<String> {
    pub(super) fn text(self) -> Result<Option<Sourced<String>>, LocateError> {
        self.resolve(|value| format!("{value:?}"))
    }
}

impl Sources<PathBuf> {
    pub(super) fn path(self) -> Result<Option<Sourced<PathBuf>>, LocateError> {
        self.resolve(|value| format!("{}", value.display()))
    }
}

impl Sources<Secret> {
    pub(super) fn secret(self) -> Result<Option<Sourced<Secret>>, LocateError> {
        self.resolve(|_| "[redacted]".to_owned())
    }
}

impl Sources<Vec<String>> {
    pub(super) fn list(self) -> Result<Option<Sourced<Vec<String>>>, LocateError> {
        self.resolve(|value| value.join(","))
    }
}

impl<T: Clone + PartialEq> Sources<T> {
    fn resolve(self, show: impl Fn(&T) -> String) -> Result<Option<Sourced<T>>, LocateError> {
        let variable =
            self.variable.map(|(value, name)| Sourced::new(value, Source::HelmVariable(name)));
        let helms = match self.helm {
            // Helm itself is not seen: an option of belay's is the last word.
            Helms::Unseen => return Ok(self.belay.or(variable)),
            Helms::Silent => variable,
            Helms::Empty => None,
            Helms::Says(value) => Some(Sourced::new(value, Source::HelmCommandLine)),
        };
        match (self.belay, helms) {
            (Some(ours), Some(helms)) if ours.value != helms.value => {
                Err(LocateError::Contradiction {
                    what: self.what,
                    one: ours.from,
                    one_value: show(&ours.value),
                    other: helms.from,
                    other_value: show(&helms.value),
                })
            }
            (_, Some(helms)) => Ok(Some(helms)),
            (ours, None) => Ok(ours),
        }
    }
}
