//! Finds workloads that ran the same image as a target, and now run another version than it does.

use std::{
    collections::{HashMap, HashSet},
    fmt,
};

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_engine::{
    annotations::target_name,
    history::{images, last_activation},
    image::ImageRef,
    workload::{WorkloadKind, WorkloadObject},
};
use kube::{ResourceExt as _, api::DynamicObject};

/// A workload of the namespace, followed or not.
#[derive(Debug, Clone)]
pub struct Neighbour {
    /// As kubectl names it: `cronjob/report`.
    name: String,
    /// `None` unless it is followed.
    target: Option<String>,
    repo: Option<String>,
    range: Option<String>,
    group: Option<String>,
    images: Vec<ImageRef>,
}

/// One such workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftBehind {
    /// The targets of both sides.
    targets: Vec<String>,
    /// The other workload's name without its kind.
    pub name: String,
    text: String,
}

impl Neighbour {
    /// `None` for one that runs nothing, such as a migration's template.
    pub fn of(
        kind: WorkloadKind,
        object: DynamicObject,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let spec = &object.data["spec"];
        if spec["suspend"] == true || spec["replicas"] == 0 {
            return None;
        }
        let (name, annotations) = (object.name_any(), object.annotations());
        let value = |key: String| annotations.get(&key).cloned();
        let repo = value(prefix.key(AnnotationKey::Repo));
        let target = target_name(prefix, kind.as_str(), &name, annotations);
        Some(Self {
            name: format!("{}/{name}", kind.as_str().to_lowercase()),
            target: target.filter(|_| repo.is_some()).map(|target| target.to_string()),
            repo,
            range: value(prefix.key(AnnotationKey::Range)),
            group: value(prefix.key(AnnotationKey::Group)),
            images: (WorkloadObject::from_parts(kind, object.metadata, &object.data).containers())
                .into_iter()
                .filter_map(|container| container.image.parse().ok())
                .collect(),
        })
    }

    /// The tag that it runs in place of `image`. `None` if it runs that too, or nothing like it.
    fn instead_of(&self, image: &ImageRef) -> Option<&str> {
        let own =
            self.images.iter().filter(|own| own.repository().is_mirror_of(image.repository()));
        let mut tags = own.filter(|own| !own.is_other_variant(image)).filter_map(ImageRef::tag);
        tags.clone().all(|tag| Some(tag) != image.tag()).then(|| tags.next())?
    }
}

impl LeftBehind {
    pub fn concerns(&self, target: &str) -> bool {
        self.targets.iter().any(|one| one == target)
    }
}

impl fmt::Display for LeftBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Whether any workload runs another version than a target does. Otherwise no Release need be read.
pub fn differ(workloads: &[Neighbour]) -> bool {
    let mut targets = workloads.iter().filter(|one| one.target.is_some());
    let all = || workloads.iter().flat_map(|one| &one.images);
    targets.any(|target| all().any(|image| target.instead_of(image).is_some()))
}

pub fn find(
    workloads: &[Neighbour],
    releases: &[Release],
    prefix: &AnnotationPrefix,
) -> Vec<LeftBehind> {
    // By tag: each target that has run it, with the image.
    let mut ran: HashMap<String, Vec<(&str, ImageRef)>> = HashMap::new();
    for release in releases.iter().filter(|one| last_activation(one).is_some()) {
        for image in images(release).iter().filter_map(|one| one.asked.parse::<ImageRef>().ok()) {
            let Some(tag) = image.tag() else { continue };
            ran.entry(tag.to_owned()).or_default().push((&release.config().target_name, image));
        }
    }
    let by_target: HashMap<_, _> =
        workloads.iter().filter_map(|one| Some((one.target.as_deref()?, one))).collect();
    let mut found = Vec::new();
    // After a rollback, each side runs a version that the other has run. One note is enough.
    let mut named: HashSet<(&str, &str)> = HashSet::new();
    for other in workloads {
        let mut moved: Vec<(&Neighbour, &str, &str)> = Vec::new();
        for (image, tag) in other.images.iter().filter_map(|one| Some((one, one.tag()?))) {
            let same = ran.get(tag).into_iter().flatten();
            let same = same.filter(|(_, old)| old.repository().is_mirror_of(image.repository()));
            let targets = same.filter_map(|(target, _)| by_target.get(target).copied());
            let targets = targets.filter(|target| should_agree(target, other));
            moved.extend(targets.filter_map(|one| Some((one, tag, one.instead_of(image)?))));
        }
        moved.retain(|(target, ..)| !named.contains(&(&target.name, &other.name)));
        named.extend(moved.iter().map(|(target, ..)| (other.name.as_str(), target.name.as_str())));
        let Some(&(first, old, new)) = moved.first() else { continue };
        let targets = moved.iter().map(|(one, ..)| *one).chain([other]);
        found.push(LeftBehind {
            targets: targets.filter_map(|one| one.target.clone()).collect(),
            name: other.name.split_once('/').map(|(_, name)| name.to_owned()).unwrap_or_default(),
            text: format!(
                "{} runs {old}, but {} runs {new}; {}",
                other.name,
                first.name,
                advice(first, other, prefix)
            ),
        });
    }
    found
}

/// A group reports on its own members, and another range is a choice.
fn should_agree(target: &Neighbour, other: &Neighbour) -> bool {
    let is_member = other.target.is_some() && other.group.is_some() && other.group == target.group;
    target.name != other.name
        && !is_member
        && (other.target.is_none() || other.range == target.range)
}

fn advice(target: &Neighbour, other: &Neighbour, prefix: &AnnotationPrefix) -> String {
    let group = target.group.as_ref().or(other.group.as_ref()).map_or("app", String::as_str);
    let mut text = format!(
        "to keep them on one version, give both {}: {group}",
        prefix.key(AnnotationKey::Group)
    );
    if let (None, Some(repo)) = (&other.repo, &target.repo) {
        let range = target.range.as_ref().map(|_| " and the same range").unwrap_or_default();
        text = format!(
            "{text}, and {} {}: {repo}{range}",
            other.name,
            prefix.key(AnnotationKey::Repo)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, from_value, json};

    use super::*;

    fn workload(
        kind: WorkloadKind,
        name: &str,
        image: &str,
        mut spec: Value,
        notes: &Value,
    ) -> Option<Neighbour> {
        let template = json!({ "spec": { "containers": [{ "name": "main", "image": image }] } });
        if kind == WorkloadKind::CronJob {
            spec["jobTemplate"] = json!({ "spec": { "template": template } });
        } else {
            spec["template"] = template;
        }
        let object = json!({ "metadata": { "name": name, "annotations": notes }, "spec": spec });
        Neighbour::of(kind, from_value(object).unwrap(), &AnnotationPrefix::default())
    }

    fn has_run(target: &str, image: &str) -> Release {
        let release = json!({
            "metadata": {}, "config": { "targetName": target, "revisions": [] },
            "status": {
                "images": [{ "container": "main", "asked": image }],
                "activations": [{ "ordinal": 1, "startTime": "2026-01-01T00:00:00Z" }],
            },
        });
        from_value(release).unwrap()
    }

    #[rstest]
    #[case::cron_job("r.io/api:3.0", json!({}), json!({}), &["api"])]
    #[case::followed("r.io/api:3.0", json!({}), json!({ "belay.dev/repo": "acme/api" }), &["api", "cronjob.tidy"])]
    #[case::up_to_date("r.io/api:3.1", json!({}), json!({}), &[])]
    #[case::never_the_same("r.io/api:2.0", json!({}), json!({}), &[])]
    #[case::another_program("r.io/db:3.0", json!({}), json!({}), &[])]
    #[case::template("r.io/api:3.0", json!({ "suspend": true }), json!({}), &[])]
    #[case::member("r.io/api:3.0", json!({}), json!({ "belay.dev/repo": "acme/api", "belay.dev/group": "pay" }), &[])]
    #[case::own_range("r.io/api:3.0", json!({}), json!({ "belay.dev/repo": "acme/api", "belay.dev/range": "~3.0" }), &[])]
    fn a_workload_on_a_target_s_earlier_image_is_named_on_both_sides(
        #[case] image: &str,
        #[case] spec: Value,
        #[case] annotations: Value,
        #[case] told: &[&str],
    ) {
        let followed = json!({ "belay.dev/repo": "acme/api", "belay.dev/group": "pay" });
        let all = [
            workload(WorkloadKind::Deployment, "api", "r.io/api:3.1", json!({}), &followed),
            workload(WorkloadKind::CronJob, "tidy", image, spec, &annotations),
        ];
        let all: Vec<_> = all.into_iter().flatten().collect();
        let found = find(&all, &[has_run("api", "r.io/api:3.0")], &AnnotationPrefix::default());
        assert_eq!(found.iter().flat_map(|one| &one.targets).collect::<Vec<_>>(), told);
        for one in found {
            assert!(differ(&all));
            let expected = "cronjob/tidy runs 3.0, but deployment/api runs 3.1; to keep them on \
                            one version, give both belay.dev/group: pay";
            assert!(one.text.starts_with(expected), "{one}");
        }
    }

    #[test]
    fn two_targets_get_one_note_after_one_of_them_is_rolled_back() {
        let followed = json!({ "belay.dev/repo": "acme/api" });
        let all = [("api", "r.io/api:3.0"), ("worker", "r.io/api:3.1")].map(|(name, image)| {
            workload(WorkloadKind::Deployment, name, image, json!({}), &followed).unwrap()
        });
        let releases = ["api", "worker"]
            .map(|target| [has_run(target, "r.io/api:3.0"), has_run(target, "r.io/api:3.1")]);
        let found = find(&all, releases.as_flattened(), &AnnotationPrefix::default());
        let [note] = &found[..] else { panic!("{found:?}") };
        assert!(note.concerns("api") && note.concerns("worker"), "{note:?}");
        assert!(note.text.starts_with("deployment/api runs 3.0, but deployment/worker runs 3.1;"));
    }
}
