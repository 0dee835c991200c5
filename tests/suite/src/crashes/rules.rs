//! Invariants that must hold throughout a run, wherever the operator crashes.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::names::IMAGE_FIELD_MANAGER;
use serde_json::Value;

use super::timeline::{Kind, Seen};

/// The annotation of a rollout's default pause, followed by the one that names its owner.
const PAUSED_SCALE_IN: &str = "autoscaling.keda.sh/paused-scale-in";
const PAUSE_OWNER: &str = "belay.dev/pause-owner";

/// The inputs of the rules besides the objects.
#[derive(Debug, Default)]
pub struct RuleInputs {
    /// Images written by anyone but the operator.
    pub foreign: BTreeSet<String>,
    /// How admission mutates an image.
    pub admission: Option<fn(&str) -> String>,
}

/// Every breach of a rule in the history of a namespace.
pub fn breaches(history: &[Seen], inputs: &RuleInputs) -> Vec<String> {
    let mut checker = Checker::new(inputs);
    for seen in history {
        checker.see(seen);
    }
    checker.breaches
}

/// Follows the objects through a history, and collects the breaches.
struct Checker<'t> {
    inputs: &'t RuleInputs,
    releases: BTreeMap<String, Value>,
    rollbacks: BTreeMap<String, Value>,
    deployment: Option<Value>,
    scaled: Option<Value>,
    /// The name of the automatic Rollback for each Release and activation that was rolled back.
    automatic_rollbacks: BTreeMap<(String, u64), String>,
    breaches: Vec<String>,
}

impl<'t> Checker<'t> {
    fn new(inputs: &'t RuleInputs) -> Self {
        Self {
            inputs,
            releases: BTreeMap::new(),
            rollbacks: BTreeMap::new(),
            deployment: None,
            scaled: None,
            automatic_rollbacks: BTreeMap::new(),
            breaches: Vec::new(),
        }
    }

    fn breach(&mut self, seen: &Seen, what: impl Into<String>) {
        let what = what.into();
        self.breaches.push(format!("at revision {}: {what}", seen.version));
    }

    fn see(&mut self, seen: &Seen) {
        match seen.kind {
            Kind::Deployment => self.see_deployment(seen),
            Kind::Release => {
                keep(&mut self.releases, seen);
                self.see_release(seen);
            }
            Kind::Rollback => {
                keep(&mut self.rollbacks, seen);
                self.see_rollback(seen);
            }
            Kind::ScaledObject => self.see_scaled_object(seen),
            Kind::Target => {}
        }
    }

    /// At most one Release is active.
    fn see_release(&mut self, seen: &Seen) {
        let active = self.releases.iter().filter(|(_, release)| is_active(release));
        let names: Vec<_> = active.map(|(name, _)| name.as_str()).collect();
        if names.len() > 1 {
            let names = names.join(" and ");
            self.breach(seen, format!("{names} are active at once"));
        }
    }

    /// An activation is rolled back automatically at most once.
    fn see_rollback(&mut self, seen: &Seen) {
        if seen.object["spec"]["initiatedBy"]["type"] != "system" {
            return;
        }
        let Some(from) = seen.object["status"]["fromReleaseRef"]["name"].as_str() else { return };

        let activations = self.releases.get(from).map(|release| &release["status"]["activations"]);
        let ordinal = activations
            .and_then(|all| all.as_array()?.last()?["ordinal"].as_u64())
            .unwrap_or_default();
        let key = (from.to_owned(), ordinal);
        let first =
            self.automatic_rollbacks.entry(key).or_insert_with(|| seen.name.clone()).clone();
        if first != seen.name {
            let what = format!("{first} and {} answer activation {ordinal} of {from}", seen.name);
            self.breach(seen, what);
        }
    }

    /// The only write allowed on a ScaledObject is a pause that names its owner.
    fn see_scaled_object(&mut self, seen: &Seen) {
        let before = self.scaled.take();
        let annotations = &seen.object["metadata"]["annotations"];
        let is_claimed = annotations[PAUSE_OWNER].is_string();
        if (annotations[PAUSED_SCALE_IN] == "true") != is_claimed {
            self.breach(seen, format!("a pause and its claim are not one: {annotations}"));
        }
        if let Some(owner) = annotations[PAUSE_OWNER].as_str() {
            let claim: Value = serde_json::from_str(owner).unwrap_or_default();
            let release = claim["release"].as_str().unwrap_or_default();
            if !self.releases.contains_key(release) {
                self.breach(seen, format!("the claim {owner} is for a Release that is not there"));
            }
        }
        if before.is_some_and(|before| before["spec"] != seen.object["spec"]) {
            self.breach(seen, "more of the ScaledObject changed than its pause");
        }

        if !seen.gone {
            self.scaled = Some(seen.object.clone());
        }
    }

    /// The operator changes only the image, and only to that of a Release. It pauses KEDA first,
    /// and goes to a lower version only for a Rollback.
    fn see_deployment(&mut self, seen: &Seen) {
        let before = self.deployment.take();
        if !seen.gone {
            self.deployment = Some(seen.object.clone());
        }

        let image = image(&seen.object).to_owned();
        let is_ours = is_ours(&seen.object);
        let is_named = if is_ours {
            self.is_of_a_release(&image)
        } else {
            self.inputs.foreign.contains(&image)
        };
        if !is_named {
            let who = if is_ours { "Release" } else { "person" };
            self.breach(seen, format!("{image} runs, which no {who} names"));
        }
        let annotated = &seen.object["metadata"]["annotations"]["belay.dev/release"];
        if let Some(name) = annotated.as_str().filter(|name| !self.releases.contains_key(*name)) {
            self.breach(seen, format!("the workload names the Release {name}, which is not there"));
        }

        let Some(before) = before else { return };
        let is_moved = self::image(&before) != image && is_ours;
        if is_moved
            && let Some(scaled) = &self.scaled
            && !scaled["metadata"]["annotations"][PAUSE_OWNER].is_string()
        {
            self.breach(seen, format!("{image} was applied without a pause"));
        }
        if without_image(&before) != without_image(&seen.object) {
            self.breach(seen, "more of the workload changed than its image");
        }
        let is_lower = match (version_of(self::image(&before)), version_of(&image)) {
            (Some(before), Some(after)) => after < before,
            _ => false,
        };
        if is_lower && is_ours && self.rollbacks.is_empty() {
            self.breach(seen, format!("{image} is lower, and there is no Rollback"));
        }
    }

    fn is_of_a_release(&self, image: &str) -> bool {
        let admitted = |asked: &str| self.inputs.admission.is_some_and(|rule| rule(asked) == image);
        let images =
            self.releases.values().filter_map(|release| release["status"]["images"].as_array());
        images.flatten().any(|entry| {
            let asked = entry["asked"].as_str().unwrap_or_default();
            asked == image || entry["stored"] == image || admitted(asked)
        })
    }
}

fn keep(objects: &mut BTreeMap<String, Value>, seen: &Seen) {
    if seen.gone {
        objects.remove(&seen.name);
    } else {
        objects.insert(seen.name.clone(), seen.object.clone());
    }
}

fn is_active(release: &Value) -> bool {
    let mut conditions = release["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Active" && condition["status"] == "True")
}

/// Whether the operator owns the image.
fn is_ours(deployment: &Value) -> bool {
    let entries = deployment["metadata"]["managedFields"].as_array().into_iter().flatten();
    let mut ours = entries
        .filter(|entry| entry["manager"] == IMAGE_FIELD_MANAGER && entry["operation"] == "Apply");
    ours.any(|entry| entry["fieldsV1"].to_string().contains("f:image"))
}

fn image(deployment: &Value) -> &str {
    deployment["spec"]["template"]["spec"]["containers"][0]["image"].as_str().unwrap_or_default()
}

fn without_image(deployment: &Value) -> Value {
    let mut spec = deployment["spec"].clone();
    spec["template"]["spec"]["containers"][0]["image"] = Value::Null;
    spec
}

/// The numbers of a tag such as `1.1.0_no-pull`.
fn version_of(image: &str) -> Option<Vec<u64>> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    let numbers = tag.split(|letter: char| !letter.is_ascii_digit() && letter != '.').next()?;
    numbers.split('.').map(|number| number.parse().ok()).collect()
}
