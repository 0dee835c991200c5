//! Lists the value that each key needs. Targets can share a key, and must then agree on it.

use std::collections::BTreeSet;

use belay_api::shell::quote;

use super::{
    Installation, NamedKey, ValuesPlan,
    chart::ChartContainer,
    choice::{self, Choice, option},
    edit,
    installation::Followed,
    key::Key,
    slot::Setting,
};
use crate::Error;

/// A value that a target needs.
#[derive(Debug)]
pub(super) struct WantedValue {
    pub(super) setting: Setting,
    pub(super) target: String,
    /// Whether the chart already renders the version from the value that the release has.
    pub(super) is_rendered: bool,
}

impl Installation {
    /// The values that the healthy targets need, each key once.
    pub(super) fn wanted(
        &self,
        named: &[NamedKey],
        plan: &mut ValuesPlan,
    ) -> Result<Vec<WantedValue>, Error> {
        let choices = choice::choose(self, named)?;
        self.require_keys(&choices)?;
        let untouched = keys_of_unhealthy(&choices, plan);
        let in_files = edit::together(&plan.files);

        let mut all = Vec::new();
        for Choice { image, slots, .. } in &choices {
            let (Some(target), Some(version)) = (image.target(), image.version()) else { continue };
            let attempt = format!("write {} for {target}", version.image);
            if let Some(rendered) = &image.container.rendered
                && !rendered.repository().is_copy_of(version.image.repository())
            {
                let repository = rendered.repository();
                return Err(Error::other(format!("{attempt}: the chart renders {repository}"))
                    .hint("change the repository in the values, and run helm upgrade first"));
            }

            let is_rendered = image.container.rendered.as_ref().is_some_and(|rendered| {
                rendered.tag() == version.image.tag() && rendered.digest() == version.image.digest()
            });
            for slot in slots {
                if untouched
                    .iter()
                    .any(|key| *key == slot.key || self.chart.falls_back(key, &slot.key))
                {
                    continue;
                }

                let settings = slot.settings(version, &in_files, &self.chart.values);
                let settings = settings.map_err(|why| {
                    Error::other(format!("{attempt}: {why}"))
                        .hint("check that these are the release's values, or change them by hand")
                })?;
                for setting in settings {
                    add(&mut all, WantedValue { setting, target: target.to_owned(), is_rendered })?;
                }
                if !self.chart.has(&slot.key) && slot.key.value_in(&in_files).is_none() {
                    let key = &slot.key;
                    let warning =
                        format!("warning: the chart may not read {key}; check its spelling");
                    plan.notes.push(warning);
                }
                if slot.drops_digest(version) {
                    plan.notes.push(format!(
                        "warning: {} gets the tag without its digest, for which the chart has no key",
                        slot.key
                    ));
                }
            }
        }

        plan.notes.extend(side_effects(&choices, &all));
        let mut seen = BTreeSet::new();
        plan.notes.retain(|note| seen.insert(note.clone()));
        Ok(all)
    }

    fn require_keys(&self, choices: &[Choice<'_>]) -> Result<(), Error> {
        let mut causes = BTreeSet::new();
        let mut example = None;
        for Choice { image, slots, is_sure } in choices {
            let Some(target) = image.target() else { continue };
            if *is_sure || image.version().is_none() {
                continue;
            }

            let keys: Vec<_> = slots.iter().map(|slot| slot.key.to_string()).collect();
            causes.insert(match slots.first() {
                Some(_) => format!("for {target} it could be {}", keys.join(" or ")),
                None => format!("for {target} no value names the image or its tag"),
            });
            let key = slots.first().map_or_else(|| Key::of(["KEY"]), |slot| slot.key.clone());
            example.get_or_insert_with(|| option(target, &key));
        }

        let Some(example) = example else { return Ok(()) };
        let name = &self.name;
        let mut error = Error::other(format!(
            "cannot tell which value sets an image of the Helm release {name}"
        ));
        error.causes.extend(causes);
        Err(error.hint(format!("name the key that takes the whole tag, such as {example}")))
    }
}

/// The keys that must stay as they are, because a target without a healthy version may use them.
fn keys_of_unhealthy(choices: &[Choice<'_>], plan: &mut ValuesPlan) -> BTreeSet<Key> {
    let mut keys = BTreeSet::new();
    for choice in choices {
        let Some(Followed { target, version: Err(why), .. }) = &choice.image.followed else {
            continue;
        };
        keys.extend(choice.slots.iter().map(|slot| slot.key.clone()));

        let namespace = quote(&choice.image.container.namespace);
        plan.is_complete = false;
        plan.notes.push(format!("warning: the keys of {target} are left as they are: {why}"));
        plan.notes.push(format!("hint: kubectl release why {} -n {namespace}", quote(target)));
    }
    keys
}

fn add(all: &mut Vec<WantedValue>, wanted: WantedValue) -> Result<(), Error> {
    let Some(first) = all.iter_mut().find(|other| other.setting.key == wanted.setting.key) else {
        all.push(wanted);
        return Ok(());
    };
    if first.setting == wanted.setting {
        first.is_rendered &= wanted.is_rendered;
        return Ok(());
    }

    let need =
        |wanted: &WantedValue| format!("{} needs \"{}\"", wanted.target, wanted.setting.value);
    Err(Error::other(format!("set {}: {}, but {}", first.setting.key, need(first), need(&wanted)))
        .hint("try again when both are healthy at one version, or give each a key with --key"))
}

/// Names the workloads that Belay does not update, but that Helm will move along with a key.
fn side_effects(choices: &[Choice<'_>], all: &[WantedValue]) -> Vec<String> {
    let mut notes = Vec::new();
    for choice in choices.iter().filter(|choice| choice.is_sure && choice.image.followed.is_none())
    {
        let ChartContainer { kind, workload, name, .. } = &choice.image.container;
        for slot in &choice.slots {
            if all.iter().any(|wanted| wanted.setting.key == slot.key && !wanted.is_rendered) {
                notes.push(format!(
                    "note: {} also sets the container {name} of {kind} {workload}, which Belay \
                     does not update",
                    slot.key
                ));
            }
        }
    }
    notes
}
