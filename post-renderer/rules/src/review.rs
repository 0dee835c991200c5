//! Finds what will not work in a chart's settings. `belay` says each hint when it first applies,
//! and `kubectl release doctor` whenever it is asked.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::annotations::AnnotationKey;
use belay_workload::{
    Applied, WorkloadKind,
    annotations::{self, ParsedAnnotations, Subject, Support},
    image::ImageRef,
    version::Version,
};

use super::{
    chart::{Chart, Runs, Workload},
    reference,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    InvalidSetting,
    /// The kind needs a value of Belay's chart, or is never followed.
    Kind,
    /// The settings reach the image of another product, such as a database.
    OtherProduct,
    /// Belay's updates do not run a hook that has the followed image.
    SkippedHook,
    /// Workloads of one image are not in a group.
    Ungrouped,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hint {
    pub topic: Topic,
    /// Such as `Deployment shop/web`.
    pub workload: String,
    pub problem: String,
    pub fix: String,
}

impl Hint {
    fn new(topic: Topic, workload: &Workload, problem: String, fix: String) -> Self {
        Self { topic, workload: workload.to_string(), problem, fix }
    }

    /// What stays the same while the cause does. Images and the names of hooks change with versions.
    fn cause(&self) -> (Topic, &str, Option<&str>) {
        let is_stable = matches!(self.topic, Topic::InvalidSetting | Topic::Ungrouped);
        (self.topic, &self.workload, is_stable.then_some(&self.problem))
    }

    pub fn sentence(&self) -> String {
        format!("{}: {}. {}", self.workload, self.problem, self.fix)
    }
}

/// Why the operator may not follow a kind, or `None` for a Deployment.
pub fn kind_limit(kind: &str) -> Option<String> {
    match kind.parse() {
        Ok(WorkloadKind::Deployment) => None,
        Ok(known) if WorkloadKind::FOLLOWABLE.contains(&known) => {
            Some(format!("Belay follows {kind}s only if its chart's value `kinds` lists {kind}"))
        }
        _ => Some(format!("Belay does not follow {kind}s")),
    }
}

impl<'a> Chart<'a> {
    pub fn hints(self) -> Vec<Hint> {
        let mut hints = Vec::new();
        let mut versions: BTreeMap<_, Vec<&Workload>> = BTreeMap::new();
        let originals = self.originals();
        for workload in self.workloads.iter().filter(|workload| workload.runs == Runs::Always) {
            if workload.setting(AnnotationKey::Repo).is_none() {
                hints.extend(self.missing_repo(workload));
            } else if let Some(hint) = self.other_product(workload, &originals) {
                hints.push(hint);
            } else {
                hints.extend(self.kind(workload));
                hints.extend(self.invalid_settings(workload));
                if let Some(image) = followed_image(workload) {
                    let repo = workload.setting(AnnotationKey::Repo);
                    let version = (repo, image.tag().map(str::to_owned));
                    versions.entry(version).or_default().push(workload);
                }
            }
        }
        let mut by_image: BTreeMap<&str, Vec<&Workload>> = BTreeMap::new();
        for workload in self.workloads.iter().filter(|workload| workload.is_followable()) {
            for container in &workload.containers {
                by_image.entry(&container.image).or_default().push(workload);
            }
        }
        // Helm 3 and Helm 4 order a chart's documents differently.
        for mut followed in versions.into_values() {
            followed.sort_by_key(|workload| {
                (workload.kind == WorkloadKind::CronJob.as_str(), &workload.name)
            });
            hints.extend(followed.iter().find_map(|workload| self.skipped_hook(workload)));
            let images = followed.iter().flat_map(|workload| workload.followed());
            let images: BTreeSet<_> = images.map(|container| container.image.as_str()).collect();
            let same_image = images.into_iter().filter_map(|image| by_image.get(image)).flatten();
            hints.extend(
                followed.first().and_then(|leader| self.ungrouped(leader, same_image.copied())),
            );
        }
        hints
    }

    /// The hints that did not apply to an earlier revision. `earlier` is called only if there are any.
    pub fn new_hints(self, earlier: impl FnOnce() -> Vec<Workload>) -> Vec<Hint> {
        let mut hints = self.hints();
        if !hints.is_empty() {
            let said = Chart { workloads: &earlier(), ..self }.hints();
            let said: BTreeSet<_> = said.iter().map(Hint::cause).collect();
            hints.retain(|hint| !said.contains(&hint.cause()));
        }
        hints
    }

    fn missing_repo(self, workload: &Workload) -> Option<Hint> {
        workload.setting(AnnotationKey::Range)?;
        let [range, repo] =
            [AnnotationKey::Range, AnnotationKey::Repo].map(|key| self.prefix.key(key));
        let problem = format!("it has {range} but no {repo}, so Belay does not follow it");
        Some(Hint::new(Topic::InvalidSetting, workload, problem, format!("Add {repo}")))
    }

    fn kind(self, workload: &Workload) -> Option<Hint> {
        let kind = &workload.kind;
        let problem = kind_limit(kind)?;
        let fix = if workload.is_followable() {
            format!("Unless it does, add {kind} to that list")
        } else {
            format!(
                "It gets only the chart's image, so remove {} from it",
                self.prefix.key(AnnotationKey::Repo)
            )
        };
        Some(Hint::new(Topic::Kind, workload, problem, fix))
    }

    fn invalid_settings(self, workload: &Workload) -> Vec<Hint> {
        if !workload.is_followable() {
            return Vec::new();
        }
        let with_prefix =
            |(name, value): (&String, &String)| (format!("{}/{name}", self.prefix), value.clone());
        let subject = Subject {
            kind: &workload.kind,
            name: &workload.name,
            annotations: &workload.settings.iter().map(with_prefix).collect(),
            containers: &workload.containers,
            applied: &Applied::default(),
            progress_deadline: None,
        };
        // Only the operator knows which of its features are enabled.
        let support = Support { scaled_objects: true, image_check_skip: true };
        let (problems, unknown) = match annotations::read(self.prefix, subject, support) {
            ParsedAnnotations::NotFollowed => return Vec::new(),
            ParsedAnnotations::Problems(problems) => (problems, Vec::new()),
            ParsedAnnotations::Followed { settings, unknown } => (settings.unread_gates, unknown),
        };
        let hint = |problem, fix| Hint::new(Topic::InvalidSetting, workload, problem, fix);
        let container = self.prefix.key(AnnotationKey::Container);
        let mut hints: Vec<_> = problems
            .iter()
            .map(|problem| {
                let mut fix = "Belay does not update it until that is corrected".to_owned();
                if problem.key == container
                    && let Some(likely) = likely_containers(workload)
                {
                    fix = format!(
                        "{fix}, for example with {}",
                        self.line(AnnotationKey::Container, &likely)
                    );
                }
                hint(problem.to_string(), fix)
            })
            .collect();
        for name in unknown {
            let key = format!("{}/{name}", self.prefix);
            if problems.iter().all(|problem| problem.key != key) {
                hints.push(hint(
                    format!("{key} is unknown, and has no effect"),
                    "Correct its name, or remove it".to_owned(),
                ));
            }
        }
        hints
    }

    /// For each source, the followed image that is most likely built from it.
    fn originals(self) -> BTreeMap<&'a str, ImageRef> {
        let mut originals = BTreeMap::new();
        for workload in self.workloads {
            let Some(repo) = workload.setting(AnnotationKey::Repo) else { continue };
            let Some(image) = followed_image(workload) else { continue };
            let is_named = |image: &ImageRef| is_named_like(repo, image);
            if workload
                .choice()
                .repository()
                .is_none_or(|named| named.is_copy_of(image.repository()))
            {
                let known = originals.entry(repo).or_insert_with(|| image.clone());
                if is_named(&image) && !is_named(known) {
                    *known = image;
                }
            }
        }
        originals
    }

    fn other_product(
        self,
        workload: &Workload,
        originals: &BTreeMap<&str, ImageRef>,
    ) -> Option<Hint> {
        let repo = workload.setting(AnnotationKey::Repo)?;
        let original = originals.get(repo);
        let choice = workload.choice();
        let own = choice.repository().or(original.map(ImageRef::repository))?;
        let images = workload.containers.iter().filter_map(|container| reference(&container.image));
        let numbers = |image: &ImageRef| {
            let version = Version::find(image.tag()?)?;
            Some([0, 1, 2].map(|place| version.number(place)))
        };
        // One source may build several images, but then they have the same version.
        let is_of_source = |image: ImageRef| {
            image.repository().is_copy_of(own)
                || original.is_some_and(|original| numbers(original) == numbers(&image))
        };
        if images.clone().any(is_of_source) {
            return None;
        }
        let other = followed_image(workload).or_else(|| images.clone().next())?;
        let problem = format!("its settings follow {repo}, but it runs {other}");
        // Pasted into annotations that all workloads share, a line for this one would break the others.
        let fix = if original.is_some() {
            "It would get the application's tags, or hold up its group. Give the settings only to \
             the application's workloads, each in its own podAnnotations"
                .to_owned()
        } else {
            let line = self.line(AnnotationKey::Image, other.repository().spelled());
            format!(
                "If that is a copy of the same product, set {line}. Otherwise remove the settings"
            )
        };
        Some(Hint::new(Topic::OtherProduct, workload, problem, fix))
    }

    /// `None` if no hook has a followed image, or if the workload or its group has a migration.
    pub fn skipped_hook(self, workload: &'a Workload) -> Option<Hint> {
        let followed = workload.followed();
        let hooks = self.workloads.iter().filter(|hook| {
            hook.runs == Runs::AtUpgrades
                && followed.iter().any(|container| hook.runs_a_version_of(&container.image))
        });
        let hooks: Vec<_> = hooks.map(|hook| format!("{} {}", hook.kind, hook.name)).collect();
        if hooks.is_empty() || self.migration(workload).is_some() {
            return None;
        }
        let (hook, uses, them) =
            if hooks.len() == 1 { ("hook", "uses", "it") } else { ("hooks", "use", "them") };
        let problem = format!(
            "the Helm {hook} {} {uses} the followed image, and Belay does not run hooks: a new \
             version starts without {them}",
            hooks.join(" and "),
        );
        let fix = format!(
            "If a hook migrates data, copy its Job into a suspended CronJob, and name that in the \
             annotation {}. Or deploy only patches by themselves ({}), and the other versions with \
             Helm and --accept-image, which runs the hooks",
            self.prefix.key(AnnotationKey::Before),
            self.line(AnnotationKey::Approval, "minor"),
        );
        Some(Hint::new(Topic::SkippedHook, workload, problem, fix))
    }

    /// `same_image` are the workloads with an image that follows the leader's source and version.
    fn ungrouped(
        self,
        leader: &'a Workload,
        same_image: impl Iterator<Item = &'a Workload>,
    ) -> Option<Hint> {
        let mut same_image: Vec<_> = same_image.collect();
        same_image.sort_by_key(|other| (&other.kind, &other.name));
        same_image.dedup();
        let templates: BTreeSet<_> =
            same_image.iter().filter_map(|other| other.setting(AnnotationKey::Before)).collect();
        let is_outside = |other: &&Workload| {
            *other != leader
                && other.namespace == leader.namespace
                && !leader.is_in_group_with(other)
                && (other.kind != WorkloadKind::CronJob.as_str()
                    || !templates.contains(other.name.as_str()))
        };
        let outside: Vec<_> = same_image.iter().copied().filter(is_outside).collect();
        if outside.is_empty() {
            return None;
        }
        let names: Vec<_> =
            outside.iter().map(|other| format!("{} {}", other.kind, other.name)).collect();
        let problem = format!(
            "the chart gives it the same version as {}, but they are not in a group",
            names.join(", ")
        );
        Some(Hint::new(Topic::Ungrouped, leader, problem, self.how_to_group(leader, &outside)))
    }
}

fn followed_image(workload: &Workload) -> Option<ImageRef> {
    reference(&workload.followed().first()?.image)
}

/// Whether an image has the name of a source in it, as `ghcr.io/acme/web-ui` has that of `acme/web`.
fn is_named_like(repo: &str, image: &ImageRef) -> bool {
    let name = repo.rsplit('/').next().unwrap_or(repo).to_lowercase();
    image.repository().path().contains(&name)
}

/// An example for the annotation `container`: the containers of the image that is named like the
/// source, or else those of the first container's image.
fn likely_containers(workload: &Workload) -> Option<String> {
    let repo = workload.setting(AnnotationKey::Repo)?;
    let likely = workload.containers.iter().min_by_key(|container| {
        let is_named = reference(&container.image).is_some_and(|image| is_named_like(repo, &image));
        (!is_named, container.name.is_init)
    })?;
    let same = workload.containers.iter().filter(|container| container.image == likely.image);
    Some(same.map(|container| container.name.to_string()).collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use belay_api::AnnotationPrefix;
    use rstest::rstest;

    use super::*;
    use crate::chart::tests::workloads;

    /// See [`workloads`] for the notation. Each expected hint has its topic and some of its words.
    #[rstest]
    #[case::five_lines("Deployment web FOLLOW app=:4.0 init:copy=:4.0 stats=stats:1.0", &[])]
    #[case::not_followed("Deployment web app=:4.0; Deployment worker app=:4.0; hook schema run=:4.0", &[])]
    #[case::invalid("Deployment web FOLLOW @bake=soon app=:4.0", &[(Topic::InvalidSetting, "belay.dev/bake: \"soon\"")])]
    #[case::a_misspelt_gate("Deployment web FOLLOW @aproval=all app=:4.0", &[(Topic::InvalidSetting, "is belay.dev/approval meant")])]
    #[case::unknown("Deployment web FOLLOW @colour=red app=:4.0", &[(Topic::InvalidSetting, "belay.dev/colour is unknown")])]
    #[case::no_repo("Deployment web @range=^4 app=:4.0", &[(Topic::InvalidSetting, "no belay.dev/repo")])]
    #[case::ambiguous(
        "Deployment web @repo=acme/till stats=stats:1.0 app=:4.0 init:copy=:4.0",
        &[(Topic::InvalidSetting, "`belay.dev/container: app,init:copy`")],
    )]
    #[case::needs_a_value("StatefulSet web FOLLOW app=:4.0", &[(Topic::Kind, "`kinds` lists StatefulSet")])]
    #[case::never("ScaledJob web FOLLOW app=:4.0", &[(Topic::Kind, "does not follow ScaledJobs")])]
    #[case::a_database(
        "Deployment web FOLLOW app=:4.0; StatefulSet db FOLLOW db=postgres:17",
        &[(Topic::OtherProduct, "StatefulSet shop/db: its settings follow oci://r.example/till, but it runs postgres:17")],
    )]
    #[case::a_renamed_copy("Deployment web FOLLOW app=m.example/pos:4.0", &[(Topic::OtherProduct, "`belay.dev/image: m.example/pos`")])]
    #[case::a_database_and_github(
        "Deployment cache @repo=acme/till c=redis:8.2; Deployment web @repo=acme/till app=:4.0",
        &[(Topic::OtherProduct, "but it runs redis:8.2")],
    )]
    #[case::two_images_of_one_release("Deployment ui @repo=acme/till c=ui:v4.0; Deployment web @repo=acme/till app=:4.0", &[])]
    #[case::a_companion_image(
        "Deployment web FOLLOW app=:4.0; Deployment stream FOLLOW app=till-stream:4.0",
        &[(Topic::Ungrouped, "give each the annotation `belay.dev/group: till`")],
    )]
    #[case::a_hook("Deployment web FOLLOW app=:4.0; hook schema run=:4.0", &[(Topic::SkippedHook, "hook Job schema")])]
    #[case::a_hook_of_another_image("Deployment web FOLLOW app=:4.0; hook wait run=:tools", &[])]
    #[case::a_migration("Deployment web FOLLOW @before=schema app=:4.0; CronJob schema run=:4.0; hook schema run=:4.0", &[])]
    #[case::a_worker(
        "Deployment web FOLLOW app=:4.0; Deployment worker app=:4.0",
        &[(Topic::Ungrouped, "`belay.dev/group: till`, and worker also `belay.dev/repo: oci://r.example/till`, `belay.dev/range: ^4`")],
    )]
    #[case::followed_apart("Deployment web FOLLOW app=:4.0; Deployment worker FOLLOW app=:4.0", &[(Topic::Ungrouped, "Deployment worker")])]
    #[case::a_group("Deployment web FOLLOW @group=g app=:4.0; Deployment worker FOLLOW @group=g app=:4.0", &[])]
    fn what_will_not_work_is_said_once(#[case] chart: &str, #[case] expected: &[(Topic, &str)]) {
        let now = workloads(chart);
        let prefix = AnnotationPrefix::default();
        let review = Chart { workloads: &now, prefix: &prefix, release: Some("till") };
        let hints = review.new_hints(Vec::new);
        assert_eq!(hints.len(), expected.len(), "{hints:#?}");
        for (hint, (topic, words)) in hints.iter().zip(expected) {
            assert!(hint.topic == *topic && hint.sentence().contains(words), "{}", hint.sentence());
        }
        let earlier = chart.replace("4.0", "3.9").replace("hook schema", "hook schema-39");
        assert_eq!(review.new_hints(|| workloads(&earlier)), []);
    }
}
