//! Lists the value that each key needs. Targets can share a key, and must then agree on it.
//!
//! A key is a path in the chart's values, such as `image.tag`. A *slot* is a key that takes an
//! image's version, together with the form in which the version is written there.

use std::collections::BTreeSet;

use belay_api::shell::{ClusterFlags, quote};
use belay_plugin_core::{
    Error,
    facts::chart_values::{
        Key,
        chart::{Chart, ChartContainer},
        slot::{Role, WantedValue},
    },
};
use serde_json::Value;

use super::{
    choice::{self, ChosenKeys, NamedKey, key_option},
    healthy::Unhealthy,
    installation::{FollowedImage, Installation},
};

/// The values that the healthy targets need.
pub(super) struct WantedValues {
    /// The values, with each key only once.
    pub values: Vec<WantedValue>,
    /// Lines for standard error.
    pub notes: Vec<String>,
    /// More lines, which matter only if a value changes.
    pub side_effects: Vec<String>,
    /// Whether every target has a healthy version.
    pub is_complete: bool,
}

impl WantedValues {
    /// Collects the values of all targets. `in_files` are those that the user's files set together.
    pub(super) fn collect(
        installation: &Installation,
        named_keys: &[NamedKey],
        in_files: &Value,
    ) -> Result<Self, Error> {
        let mut choices = choice::choose(installation, named_keys)?;
        choices.sort_by_key(|choice| choice.image.role());
        require_sure_keys(&installation.name, &choices)?;

        let notes = installation.notes.iter().map(|note| format!("note: {note}")).collect();
        let side_effects =
            installation.left_out.iter().map(|note| format!("note: {note}")).collect();
        let mut wanted = Self { values: Vec::new(), notes, side_effects, is_complete: true };
        let untouched = wanted.skip_unhealthy(&choices, &installation.cluster_flags);
        for choice in &choices {
            wanted.add_container(choice, &installation.chart, in_files, &untouched)?;
        }
        wanted.note_side_effects(installation, &choices);

        let mut seen = BTreeSet::new();
        wanted.notes.retain(|note| seen.insert(note.clone()));
        wanted.side_effects.retain(|note| seen.insert(note.clone()));
        Ok(wanted)
    }

    /// Warns of each target without a healthy version. Returns the keys that such a target may use,
    /// which must stay as they are.
    fn skip_unhealthy(
        &mut self,
        choices: &[ChosenKeys<'_>],
        flags: &ClusterFlags,
    ) -> BTreeSet<Key> {
        let mut keys = BTreeSet::new();
        for choice in choices {
            let Some(FollowedImage { target, role, version: Err(why), .. }) =
                &choice.image.followed
            else {
                continue;
            };
            if *role != Role::WithPods && *why == Unhealthy::Unproven {
                continue;
            }
            keys.extend(choice.slots.iter().map(|slot| slot.key.clone()));

            let namespace = quote(&choice.image.container.namespace);
            self.is_complete = false;
            self.notes.push(format!("warning: the keys of {target} are left as they are: {why}"));
            let why = flags.kubectl(format!("release why {} -n {namespace}", quote(target)));
            self.notes.push(format!("hint: {why}"));
        }
        keys
    }

    /// Adds the values of one container, if Belay updates it and it has a healthy version.
    fn add_container(
        &mut self,
        choice: &ChosenKeys<'_>,
        chart: &Chart,
        in_files: &Value,
        untouched: &BTreeSet<Key>,
    ) -> Result<(), Error> {
        let Some(FollowedImage { target, role, version: Ok(version), .. }) = &choice.image.followed
        else {
            return Ok(());
        };
        if *role == Role::Copy && (!choice.is_sure || self.covers_copy(choice, chart)) {
            return Ok(());
        }
        let attempt = format!("write {} for {target}", version.image);

        let rendered = choice.image.container.rendered.as_ref();
        if let Some(rendered) = rendered
            && !rendered.repository().is_mirror_ignoring_prefix(version.image.repository())
        {
            let repository = rendered.repository();
            return Err(Error::other(format!("{attempt}: the chart renders {repository}"))
                .with_hint("change the repository in the values, and run helm upgrade first"));
        }
        let is_rendered = rendered.is_some_and(|rendered| {
            let needs_no_digest = rendered.digest().is_none() && !version.is_mutable_tag;
            rendered.tag() == version.image.tag()
                && (needs_no_digest || rendered.digest() == version.image.digest())
        });

        for slot in &choice.slots {
            let key = &slot.key;
            // A change of this key would also move a target that has no healthy version, either
            // directly or because that target's empty key falls back to it.
            if untouched.iter().any(|other| other == key || chart.falls_back(other, key)) {
                continue;
            }

            let settings = slot.settings(version, in_files, &chart.values).map_err(|why| {
                Error::other(format!("{attempt}: {why}"))
                    .with_hint("check that these are the release's values, or change them by hand")
            })?;
            for setting in settings {
                self.add(WantedValue {
                    setting,
                    target: target.clone(),
                    role: *role,
                    is_rendered,
                })?;
            }

            if !chart.has_key(key) && key.value_in(in_files).is_none() {
                self.notes
                    .push(format!("warning: the chart may not read {key}; check its spelling"));
            }
            if version.is_mutable_tag
                && let Some(digest) = version.image.digest()
                && !slot.takes_digest(version, in_files, &chart.values)
            {
                self.notes.push(format!(
                    "warning: {key} gets no digest, because the chart may use it in a label or add \
                     a suffix. If it does neither, append @{digest} to the tag once, and this \
                     command keeps it current. Otherwise, give the chart a key for the digest"
                ));
            }
        }
        Ok(())
    }

    fn find(&self, key: &Key) -> Option<&WantedValue> {
        self.values.iter().find(|wanted| wanted.setting.key == *key)
    }

    /// Whether a key that is already written sets this image, because its own keys are empty.
    fn covers_copy(&self, choice: &ChosenKeys<'_>, chart: &Chart) -> bool {
        let (written, own): (Vec<_>, Vec<_>) =
            choice.slots.iter().partition(|slot| self.find(&slot.key).is_some());
        own.iter().all(|slot| written.iter().any(|other| chart.falls_back(&slot.key, &other.key)))
    }

    /// Adds a value. It fails if another target needs a different one for the same key.
    fn add(&mut self, wanted: WantedValue) -> Result<(), Error> {
        let key = &wanted.setting.key;
        let Some(first) = self.values.iter_mut().find(|other| other.setting.key == *key) else {
            self.values.push(wanted);
            return Ok(());
        };
        if first.setting == wanted.setting {
            first.is_rendered &= wanted.is_rendered;
            return Ok(());
        }
        if wanted.role == Role::Copy || first.role < wanted.role {
            return Ok(());
        }

        let message = format!(
            "set {key}: {} needs \"{}\", but {} needs \"{}\"",
            first.target, first.setting.value, wanted.target, wanted.setting.value
        );
        Err(Error::other(message).with_hint(
            "try again when both are healthy at one version, or give each a key with --key",
        ))
    }

    /// Names the containers that Belay does not update, if they move along with a key, or if they
    /// have had a followed image and now stay behind.
    fn note_side_effects(&mut self, installation: &Installation, choices: &[ChosenKeys<'_>]) {
        for ChosenKeys { image, slots, is_sure } in choices {
            if image.target().is_some() {
                continue;
            }

            let ChartContainer { kind, workload, name, .. } = &image.container;
            let container = format!("the container {name} of {kind} {workload}");
            let written = slots.iter().find_map(|slot| self.find(&slot.key));
            let original = installation.original_of(&image.container).filter(|original| {
                let mut changing = self.values.iter().filter(|wanted| !wanted.is_rendered);
                changing.any(|wanted| wanted.target == original.target)
            });

            let note = match (written, original) {
                // If the chart already renders the wanted version, the key moves no workload.
                (Some(wanted), _) if *is_sure && !wanted.is_rendered && image.role().is_none() => {
                    let key = &wanted.setting.key;
                    format!("note: {key} also sets {container}, which Belay does not update")
                }
                (None, Some(FollowedImage { target, .. })) if image.container.is_job => format!(
                    "warning: {container} will no longer get the image of {target}, because its \
                     key was not found. Name the keys of both with --key"
                ),
                (None, Some(FollowedImage { target, .. })) => format!(
                    "note: {container} keeps the tag that {target} had, because Belay does not \
                     update it. To change both, name their keys with --key"
                ),
                _ => continue,
            };
            self.side_effects.push(note);
        }
    }
}

/// Fails if the key of any healthy target is in doubt.
fn require_sure_keys(release: &str, choices: &[ChosenKeys<'_>]) -> Result<(), Error> {
    let mut causes = BTreeSet::new();
    let mut example = None;
    for ChosenKeys { image, slots, is_sure } in choices {
        let Some(target) = image.target() else { continue };
        if *is_sure || image.version().is_none() {
            continue;
        }

        if let Some(first) = slots.first() {
            let keys: Vec<_> = slots.iter().map(|slot| slot.key.to_string()).collect();
            causes.insert(format!("for {target} it could be {}", keys.join(" or ")));
            example.get_or_insert_with(|| key_option(target, &first.key));
        } else {
            causes.insert(format!("for {target} no value names the image or its tag"));
            example.get_or_insert_with(|| key_option(target, &Key::from_names(["KEY"])));
        }
    }

    let Some(example) = example else { return Ok(()) };
    let mut error = Error::other(format!(
        "cannot tell which value sets an image of the Helm release {release}"
    ));
    error.causes.extend(causes);
    Err(error.with_hint(format!("name the key that takes the whole tag, such as {example}")))
}
