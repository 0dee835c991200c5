//! Offers a workload's annotations as options of `explain`.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, error::Error};

/// The options' raw values, by annotation. They are parsed later, like a workload's annotations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AnnotationFlags(BTreeMap<&'static str, String>);

impl AnnotationFlags {
    pub fn get(&self, annotation: AnnotationKey) -> Option<&str> {
        self.0.get(annotation.as_str()).map(String::as_str)
    }

    /// Returns the values as annotations with this prefix.
    pub fn with_prefix(&self, prefix: &AnnotationPrefix) -> BTreeMap<String, String> {
        let mut annotations = BTreeMap::new();
        for key in offered_annotations() {
            if let Some(value) = self.get(key) {
                annotations.insert(prefix.key(key), value.to_owned());
            }
        }
        annotations
    }
}

/// The annotations that are offered as options. `repo` is left out because it is the command's
/// positional argument, and the others that are left out need a cluster.
fn offered_annotations() -> impl Iterator<Item = AnnotationKey> {
    use AnnotationKey::{Approval, Before, FailFast, Group, Hooks, Repo, Window};
    AnnotationKey::of_workloads()
        .filter(|key| ![Repo, Approval, Window, FailFast, Group, Before, Hooks].contains(key))
}

fn option_for(annotation: AnnotationKey) -> Arg {
    let name = annotation.as_str();
    let help = annotation.describe().trim_end_matches('.');
    let arg =
        Arg::new(name).long(name).help(help).help_heading("Annotations").action(ArgAction::Set);

    match annotation {
        // A bare `--prereleases` means `true`, and does not consume the next argument.
        AnnotationKey::Prereleases | AnnotationKey::Digest => arg
            .value_name("true|false")
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true"),
        _ => arg.value_name("VALUE"),
    }
}

impl Args for AnnotationFlags {
    fn augment_args(command: Command) -> Command {
        command.args(offered_annotations().map(option_for))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for AnnotationFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        for name in offered_annotations().map(AnnotationKey::as_str) {
            if let Some(value) = matches.get_one::<String>(name) {
                self.0.insert(name, value.clone());
            }
        }
        Ok(())
    }
}
