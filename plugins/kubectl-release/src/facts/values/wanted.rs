//! Lists the value that each key needs. Targets can share a key, and must then agree on it.
//!
//! A key is a path in the chart's values, such as `image.tag`. A *slot* is a key that takes an
//! image's version, together with the form in which the version is written there.

use std::collections::BTreeSet;

use belay_api::shell::{ClusterFlags, quote};
use serde_json::Value;

use super::{
    chart::{Chart, ChartContainer},
    choice::{self, ChosenKeys, NamedKey, key_option},
    installation::{FollowedImage, Installation},
    key::Key,
    slot::WantedValue,
};
use crate::Error;

/// The values that the healthy targets need.
pub(super) struct WantedValues {
    /// The values, with each key only once.
    pub values: Vec<WantedValue>,
    /// Lines for standard error.
    pub notes: Vec<String>,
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
        let choices = choice::choose(installation, named_keys)?;
        require_sure_keys(&installation.name, &choices)?;

        let notes = installation.notes.iter().map(|note| format!("note: {note}")).collect();
        let mut wanted = Self { values: Vec::new(), notes, is_complete: true };
        let untouched = wanted.skip_unhealthy(&choices, &installation.cluster_flags);
        for choice in &choices {
            wanted.add_container(choice, &installation.chart, in_files, &untouched)?;
        }
        wanted.note_side_effects(&choices);

        let mut seen = BTreeSet::new();
        wanted.notes.retain(|note| seen.insert(note.clone()));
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
            let Some(FollowedImage { target, version: Err(why), .. }) = &choice.image.followed
            else {
                continue;
            };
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
        let Some(FollowedImage { target, version: Ok(version), .. }) = &choice.image.followed
        else {
            return Ok(());
        };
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
            rendered.tag() == version.image.tag() && rendered.digest() == version.image.digest()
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
                self.add(WantedValue { setting, target: target.clone(), is_rendered })?;
            }

            if !chart.has_key(key) && key.value_in(in_files).is_none() {
                self.notes
                    .push(format!("warning: the chart may not read {key}; check its spelling"));
            }
            if slot.drops_digest(version) {
                self.notes.push(format!(
                    "warning: {key} gets the tag without its digest, for which the chart has no key"
                ));
            }
        }
        Ok(())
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

        let message = format!(
            "set {key}: {} needs \"{}\", but {} needs \"{}\"",
            first.target, first.setting.value, wanted.target, wanted.setting.value
        );
        Err(Error::other(message).with_hint(
            "try again when both are healthy at one version, or give each a key with --key",
        ))
    }

    /// Names the workloads that Belay does not update, but that Helm will move along with a key.
    fn note_side_effects(&mut self, choices: &[ChosenKeys<'_>]) {
        for choice in choices {
            if !choice.is_sure || choice.image.followed.is_some() {
                continue;
            }

            let ChartContainer { kind, workload, name, .. } = &choice.image.container;
            for key in choice.slots.iter().map(|slot| &slot.key) {
                // If the chart already renders the wanted version, the key moves no workload.
                if self
                    .values
                    .iter()
                    .any(|wanted| wanted.setting.key == *key && !wanted.is_rendered)
                {
                    self.notes.push(format!(
                        "note: {key} also sets the container {name} of {kind} {workload}, which \
                         Belay does not update"
                    ));
                }
            }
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
