//! Resolves one setting from up to three sources.

use std::path::PathBuf;

use crate::{
    helm::{Environment, Invocation, KubeFlags, Secret},
    locate::{LocateError, LocationOptions, Source, Sourced},
};

/// belay's options, Helm's environment variables, and Helm's command line if Helm was found.
pub(super) struct Sources<'s> {
    pub(super) options: &'s LocationOptions,
    pub(super) environment: &'s Environment,
    pub(super) helm: Option<&'s Invocation>,
}

impl Sources<'_> {
    /// Resolves the setting with this flag and Helm variable. `setting` is its name in errors.
    pub(super) fn resolve<T: SettingValue>(
        &self,
        setting: &'static str,
        flag: &'static str,
        variable: &'static str,
        field: fn(&KubeFlags) -> Option<&T>,
    ) -> Result<Option<Sourced<T>>, LocateError> {
        let ours = self.options.sourced(flag, field(&self.options.kube).cloned());
        let setting_from = |flags, source| Some(Sourced::new(field(flags)?.clone(), source));
        let variable = setting_from(&self.environment.kube, Source::HelmVariable(variable));

        // Without a visible Helm, a flag on its command line may override the variable unseen. A
        // difference therefore proves no contradiction, and belay's option wins.
        let Some(helm) = self.helm else { return Ok(ours.or(variable)) };
        // A flag with an empty value is unset, but still overrides the variable.
        let variable = if helm.given_flags.contains(&flag) { None } else { variable };
        ensure_agreement(
            setting,
            ours,
            setting_from(&helm.kube, Source::HelmCommandLine).or(variable),
        )
    }
}

/// Returns Helm's value, or else belay's. Fails if they differ.
pub(super) fn ensure_agreement<T: SettingValue>(
    setting: &'static str,
    ours: Option<Sourced<T>>,
    helms: Option<Sourced<T>>,
) -> Result<Option<Sourced<T>>, LocateError> {
    match (ours, helms) {
        (Some(ours), Some(helms)) if ours.value != helms.value => Err(LocateError::Contradiction {
            setting,
            ours: ours.source,
            our_value: ours.value.shown(),
            helms: helms.source,
            helms_value: helms.value.shown(),
        }),
        (ours, helms) => Ok(helms.or(ours)),
    }
}

/// The value of a setting that two sources may disagree about.
pub(super) trait SettingValue: Clone + PartialEq + std::fmt::Debug {
    /// Formats the value for an error message.
    fn shown(&self) -> String {
        format!("{self:?}")
    }
}

impl SettingValue for String {}

impl SettingValue for Secret {}

impl SettingValue for PathBuf {
    fn shown(&self) -> String {
        self.display().to_string()
    }
}

impl SettingValue for Vec<String> {
    fn shown(&self) -> String {
        self.join(",")
    }
}
