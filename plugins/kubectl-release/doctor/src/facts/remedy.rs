//! Builds the one `helm upgrade` command that deals with all drifted fields of a release.
//!
//! Each field needs something else: `belay` keeps some by default, others need an option, and the
//! chart's value should win for the rest. A separate command for each would undo the others.

use std::collections::BTreeSet;

use belay_api::shell::quote;
use belay_plugin_core::facts::helm::Record;

/// How the suggested command handles a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Remedy {
    /// `belay` keeps it with its default options.
    KeptByDefault,
    /// `--fields all` keeps it.
    KeptWithAll,
    /// The chart renders a new value each time, so the command needs `--keep-field` with this
    /// argument.
    KeptByName(String),
    /// `--fields all` keeps it. The last upgrade also had this `--keep-field`, but the record does
    /// not show whether that is still needed.
    OnceKeptByName(String),
    /// `--owner` keeps this image.
    KeptByOwner,
    /// The chart has changed it since the deployed revision, so the upgrade applies the new value.
    Delivered,
    /// No controller owns the live value, so the chart's value wins.
    Overwritten,
}

impl Remedy {
    /// The end of a finding's message, which says what the suggested command does to the field.
    /// `is_refused` is set if the API server refuses the chart's value.
    pub(super) fn advice(&self, is_refused: bool) -> String {
        let advice = match self {
            Self::Delivered | Self::Overwritten if is_refused => {
                "; put the live value into the chart first"
            }
            Self::Delivered => "; the chart has changed it, and the fix delivers that",
            Self::Overwritten => "; the fix overwrites it, unless you put it into the chart",
            Self::KeptByName(_) => {
                "; the chart renders a random value, so the fix has --keep-field, which keeps the \
                 live value and ignores every later change of the chart to this field"
            }
            Self::OnceKeptByName(field) => &format!(
                "; the last upgrade had --keep-field={}, which ignores every change of the chart \
                 to this field: add it again only if the chart renders a random value",
                quote(field)
            ),
            Self::KeptByOwner => {
                "; the fix has --owner, which keeps the live image and ignores every later change \
                 of the chart to it"
            }
            Self::KeptByDefault | Self::KeptWithAll => "",
        };
        advice.to_owned()
    }
}

/// A field that differs from the chart, as far as the suggested command needs to know it.
pub(super) struct DriftedField {
    pub remedy: Remedy,
    /// Whether server-side apply of the chart's value conflicts with another manager.
    pub conflicts: bool,
}

/// What the suggested `helm upgrade` has to take into account.
pub(super) struct SuggestedUpgrade {
    pub fields: Vec<DriftedField>,
    /// The controllers whose images must be kept.
    pub image_owners: BTreeSet<String>,
    /// Whether every object could be read. `--force-conflicts` is safe only with options that keep
    /// everything that controllers wrote, so it is not suggested otherwise.
    pub is_all_read: bool,
}

impl SuggestedUpgrade {
    /// Builds the command. The user must replace `CHART`, because Helm does not record where a
    /// chart came from. `default_owners` are the managers whose images `belay` keeps without
    /// `--owner`.
    pub(super) fn command(&self, record: &Record, default_owners: &[String]) -> String {
        let mut options = Vec::new();
        if self.fields.iter().any(|field| field.remedy != Remedy::KeptByDefault) {
            options.push("--fields=all".to_owned());
        }

        // `--owner` replaces the default, so it must name those managers too.
        let owners: BTreeSet<_> =
            self.image_owners.iter().chain(default_owners).map(String::as_str).collect();
        if owners.len() > default_owners.len() {
            options.push(format!("--owner={}", Vec::from_iter(owners).join(",")));
        }

        let mut force = "";
        for DriftedField { remedy, conflicts } in &self.fields {
            match remedy {
                Remedy::KeptByName(field) => options.push(format!("--keep-field={field}")),
                Remedy::Delivered | Remedy::Overwritten if *conflicts && self.is_all_read => {
                    force = " --force-conflicts";
                }
                _ => {}
            }
        }

        let options: String = options
            .iter()
            .map(|option| [" --post-renderer-args=", &quote(option)].concat())
            .collect();
        let name = quote(&record.name);
        let namespace = quote(&record.namespace);
        format!("helm upgrade {name} CHART -n {namespace} --post-renderer belay{options}{force}")
    }
}
