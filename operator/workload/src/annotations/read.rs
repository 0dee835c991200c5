//! Parses all annotations of one workload.

use std::{collections::BTreeMap, fmt, str::FromStr};

use belay_api::{
    AnnotationPrefix, Duration, NamedValue as _, TargetName,
    annotations::{AnnotationKey, Approval, DefaultValue, ImageCheck},
    limits,
    names::is_dns1123_subdomain,
};

use super::{
    Hold, OWN_ANNOTATIONS, Problem, Source, TargetSettings, Windows, managers,
    nearest::nearest_gate,
};
use crate::{
    Applied, ContainerChoice, ContainerName, LiveContainer, WorkloadKind,
    image::Repository,
    version::{Range, TagPattern, TagTemplate, VersionId},
};

/// Kubernetes' default for `progressDeadlineSeconds`, also used for kinds without that field.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(600);

/// The parts of a workload that its annotations refer to.
#[derive(Debug, Clone, Copy)]
pub struct Subject<'a> {
    pub kind: &'a str,
    pub name: &'a str,
    pub annotations: &'a BTreeMap<String, String>,
    /// The containers of the pod template.
    pub containers: &'a [LiveContainer],
    pub applied: &'a Applied,
    /// `progressDeadlineSeconds`.
    pub progress_deadline: Option<i32>,
}

/// The optional features that this operator has enabled.
#[derive(Debug, Clone, Copy, Default)]
pub struct Support {
    /// Whether ScaledObjects can be paused.
    pub scaled_objects: bool,
    /// Whether targets may set `image-check: skip`.
    pub image_check_skip: bool,
}

/// The result of parsing a workload's annotations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedAnnotations {
    /// The workload has no `repo` annotation.
    NotFollowed,
    Followed {
        settings: Box<TargetSettings>,
        /// Unknown names under the prefix, sorted. They are typos or belong to another version.
        unknown: Vec<String>,
    },
    /// The workload has `repo`, but some annotations are invalid. Never empty, and in the
    /// reference's order.
    Problems(Vec<Problem>),
}

pub fn read(
    prefix: &AnnotationPrefix,
    subject: Subject<'_>,
    support: Support,
) -> ParsedAnnotations {
    let ours = subject.annotations.iter();
    let ours = ours.filter_map(|(key, value)| Some((prefix.strip(key)?, value.as_str())));
    let mut reader = Reader { prefix, ours: ours.collect(), problems: Vec::new() };
    if reader.value(AnnotationKey::Repo).is_none() {
        return ParsedAnnotations::NotFollowed;
    }
    let settings = reader.settings(subject, support);
    match settings {
        Some(settings) if reader.problems.is_empty() => {
            ParsedAnnotations::Followed { settings: Box::new(settings), unknown: reader.unknown() }
        }
        _ => ParsedAnnotations::Problems(reader.problems),
    }
}

/// Returns a followed workload's target name, even if its other annotations are invalid.
pub fn target_name(
    prefix: &AnnotationPrefix,
    kind: &str,
    name: &str,
    annotations: &BTreeMap<String, String>,
) -> Option<TargetName> {
    annotations.get(&prefix.key(AnnotationKey::Repo))?;
    let written = annotations.get(&prefix.key(AnnotationKey::Target));
    named(written.map(String::as_str), kind, name).ok()
}

/// Parses the `target` annotation, or derives the default from the workload's name.
fn named(written: Option<&str>, kind: &str, name: &str) -> Result<TargetName, &'static str> {
    match written {
        Some(text) => text.parse().map_err(|_| "expected a DNS name of at most 245 characters"),
        None => TargetName::default_for(kind, name)
            .map_err(|_| "it is needed, because the workload's own name is too long for it"),
    }
}

struct Reader<'a> {
    prefix: &'a AnnotationPrefix,
    /// The names, without the prefix, and their values.
    ours: Vec<(&'a str, &'a str)>,
    problems: Vec<Problem>,
}

impl<'a> Reader<'a> {
    fn value(&self, annotation: AnnotationKey) -> Option<&'a str> {
        let name = annotation.as_str();
        self.ours.iter().find(|(key, _)| *key == name).map(|(_, value)| *value)
    }

    fn refuse(&mut self, annotation: AnnotationKey, problem: impl Into<String>) {
        let key = self.prefix.key(annotation);
        self.problems.push(Problem::new(key, self.value(annotation), problem));
    }

    /// Parses an annotation with `read` if it is present, and records any problem.
    fn with<T>(
        &mut self,
        annotation: AnnotationKey,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        match read(self.value(annotation)?) {
            Ok(value) => Some(value),
            Err(problem) => {
                self.refuse(annotation, problem);
                None
            }
        }
    }

    fn parsed<T>(
        &mut self,
        annotation: AnnotationKey,
        problem: impl FnOnce(T::Err) -> String,
    ) -> Option<T>
    where
        T: FromStr,
    {
        self.with(annotation, |text| text.parse().map_err(problem))
    }

    /// Parses an annotation whose values are an enum.
    fn word<T>(&mut self, annotation: AnnotationKey) -> Option<T>
    where
        T: belay_api::NamedValue,
    {
        self.with(annotation, |text| {
            let words: Vec<_> = T::ALL.iter().map(|word| word.as_str()).collect();
            text.parse().map_err(|_| format!("expected {}", words.join(" or ")))
        })
    }

    fn bool(&mut self, annotation: AnnotationKey) -> bool {
        self.with(annotation, |text| match text {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err("expected true or false".to_owned()),
        })
        .unwrap_or_default()
    }

    fn duration(&mut self, annotation: AnnotationKey) -> Duration {
        let default = match annotation.default_value() {
            DefaultValue::Value(text) => text.parse().unwrap_or_default(),
            DefaultValue::Required | DefaultValue::Absent | DefaultValue::Derived(_) => {
                Duration::default()
            }
        };
        self.parsed(annotation, |_| duration_problem()).unwrap_or(default)
    }

    fn tag(&mut self, annotation: AnnotationKey) -> Option<String> {
        self.with(annotation, |text| {
            let is_valid = !text.is_empty()
                && text.chars().count() <= limits::TAG
                && !text.chars().any(|c| c.is_control() || c.is_whitespace());
            if is_valid {
                Ok(text.to_owned())
            } else {
                let length = limits::TAG;
                Err(format!("expected a tag of at most {length} characters without spaces"))
            }
        })
    }

    fn settings(&mut self, subject: Subject<'_>, support: Support) -> Option<TargetSettings> {
        use AnnotationKey as Key;

        let repo = self.parsed::<Source>(Key::Repo, |error| error.to_string());
        let image = self.parsed::<Repository>(Key::Image, |error| error.problem().to_owned());
        let followed = self.containers(subject);
        let target = self.target(subject);
        let scaled_object = self.scaled_object(support);
        let lists_releases = self.value(Key::TagPattern).is_some();
        let mut tag_pattern = self
            .parsed::<TagPattern>(Key::TagPattern, |error| error.problem().to_owned())
            .unwrap_or_default();
        let tag_template =
            self.parsed::<TagTemplate>(Key::TagTemplate, |error| error.problem().to_owned());
        let range = self.parsed::<Range>(Key::Range, |error| error.problem().to_owned());
        let prereleases = self.bool(Key::Prereleases);
        let min_age = self.duration(Key::MinAge);
        let fixed_tag = repo.as_ref().and_then(Source::fixed_tag);
        if fixed_tag.is_some() {
            self.check_for_fixed_tag();
        } else if repo.as_ref().is_some_and(Source::is_registry) {
            self.check_for_registry(tag_template.as_ref());
            // A registry lists image tags, so `tag-template` also serves as the pattern that selects them.
            if let Some(template) = tag_template.as_ref().filter(|_| !lists_releases) {
                tag_pattern = template.to_string().parse().unwrap_or_default();
            }
        }
        let digest = self.value(Key::Digest).map(|_| self.bool(Key::Digest));
        let image_check = self.image_check(support, digest == Some(true));
        let ages = min_age.as_secs() > 0 && repo.as_ref().is_some_and(Source::is_registry);
        let needs_digest = ages || fixed_tag.is_some();
        if needs_digest && image_check == ImageCheck::Skip {
            let problem = "a fixed tag, and min-age for a registry, need the registry's digests";
            self.refuse(Key::ImageCheck, problem);
        }
        let (approval, window, unread_gates) = self.gates(fixed_tag.is_some());
        let pins_approved = approval.is_some() && image_check == ImageCheck::Required;
        let digest = digest.or((needs_digest || pins_approved).then_some(true));
        let version = |text: String| {
            let digest = text.rsplit('@').next().unwrap_or_default();
            let pinned = fixed_tag.and_then(|tag| VersionId::pinned(tag, digest));
            pinned.map(|id| id.to_string()).unwrap_or(text)
        };
        let pause = self.word(Key::Pause);
        let deadline = self.deadline(subject.progress_deadline);
        let bake = self.duration(Key::Bake);
        let on_failure = self.word(Key::OnFailure).unwrap_or_default();
        let mode = self.word(Key::Mode).unwrap_or_default();
        let hold = self.tag(Key::Hold).and_then(|text| match text.as_str() {
            "true" => Some(Hold::Here),
            // `false` means "not held". No release would have that tag.
            "false" => None,
            _ => Some(Hold::Tag(version(text))),
        });
        let allow = self.tag(Key::Allow).map(version);
        let take_over = self.with(Key::TakeOver, managers::take_over).unwrap_or_default();
        let adopt = self.with(Key::Adopt, managers::adopt);
        let fail_fast = self.bool(AnnotationKey::FailFast);
        let group = self.with(AnnotationKey::Group, |text| {
            let is_label = is_dns1123_subdomain(text) && text.len() <= 63 && !text.contains('.');
            let problem = "expected at most 63 lower-case letters, digits and '-'";
            is_label.then(|| text.to_owned()).ok_or_else(|| problem.to_owned())
        });
        if subject.kind == WorkloadKind::CronJob.as_str()
            && self.value(AnnotationKey::Group).is_none()
        {
            let problem = "a CronJob needs it, because only the other members can test a release";
            self.refuse(AnnotationKey::Group, problem);
        }
        let before = self.with(AnnotationKey::Before, |text| {
            let problem = "expected the name of a CronJob in the same namespace";
            is_dns1123_subdomain(text).then(|| text.to_owned()).ok_or_else(|| problem.to_owned())
        });
        let (containers, left_out) = followed?;
        Some(TargetSettings {
            repo: repo?,
            image,
            containers,
            left_out,
            target: target?,
            scaled_object,
            tag_pattern,
            lists_releases,
            tag_template,
            range,
            prereleases,
            min_age,
            digest,
            is_frozen: false,
            image_check,
            pause,
            deadline,
            bake,
            fail_fast,
            on_failure,
            mode,
            hold,
            approval,
            window,
            unread_gates,
            allow,
            take_over,
            adopt,
            group,
            before,
        })
    }

    /// Returns the followed containers, and those that are left out.
    fn containers(
        &mut self,
        subject: Subject<'_>,
    ) -> Option<(Vec<ContainerName>, Vec<ContainerName>)> {
        let choice = ContainerChoice::of(|key| self.value(key));
        match choice.followed(subject.containers, subject.applied) {
            Ok(followed) => {
                let left_out = choice.left_out(subject.containers, &followed);
                Some((followed, left_out))
            }
            Err(problem) => {
                self.refuse(AnnotationKey::Container, problem.to_string());
                None
            }
        }
    }

    fn target(&mut self, subject: Subject<'_>) -> Option<TargetName> {
        let written = self.value(AnnotationKey::Target);
        match named(written, subject.kind, subject.name) {
            Ok(name) => Some(name),
            Err(problem) => {
                self.refuse(AnnotationKey::Target, problem);
                None
            }
        }
    }

    fn scaled_object(&mut self, support: Support) -> Option<String> {
        self.with(AnnotationKey::ScaledObject, |text| {
            if !is_dns1123_subdomain(text) {
                return Err("expected the name of a ScaledObject".to_owned());
            }
            if support.scaled_objects {
                Ok(text.to_owned())
            } else {
                Err("not supported by this version of Belay".to_owned())
            }
        })
    }

    fn check_for_fixed_tag(&mut self) {
        use AnnotationKey as Key;

        for key in [Key::TagPattern, Key::TagTemplate, Key::Range] {
            if self.value(key).is_some() {
                let repo = self.prefix.key(Key::Repo);
                let problem = format!("{repo} names one tag; remove that tag, or this annotation");
                self.refuse(key, problem);
            }
        }
        if self.value(Key::Digest) == Some("false") {
            self.refuse(Key::Digest, "a fixed tag cannot be rolled back without its digest");
        }
    }

    fn check_for_registry(&mut self, template: Option<&TagTemplate>) {
        use AnnotationKey as Key;

        if self.value(Key::Range).or(self.value(Key::TagPattern)).is_none() {
            let problem = format!(
                "a registry has stray tags too, so set {} or {} to say which count",
                self.prefix.key(Key::Range),
                self.prefix.key(Key::TagPattern)
            );
            self.refuse(Key::Repo, problem);
        }
        if template.is_some_and(TagTemplate::needs_commit) {
            self.refuse(
                Key::TagTemplate,
                "a registry's tags have no commits; remove the placeholder",
            );
        }
    }

    fn image_check(&mut self, support: Support, digest: bool) -> ImageCheck {
        let check = self.word(AnnotationKey::ImageCheck).unwrap_or_default();
        if check == ImageCheck::Skip && !support.image_check_skip {
            let problem = "this operator is not configured to permit skip";
            self.refuse(AnnotationKey::ImageCheck, problem);
        } else if check == ImageCheck::Skip && digest {
            self.refuse(
                AnnotationKey::Digest,
                "the digest comes from the registry, but image-check is skip",
            );
        }
        check
    }

    fn deadline(&mut self, progress_deadline: Option<i32>) -> Duration {
        let deadline = self.with(AnnotationKey::Deadline, |text| match text.parse::<Duration>() {
            Ok(deadline) if deadline.as_secs() > 0 => Ok(deadline),
            Ok(_) => Err("it must be at least 1s".to_owned()),
            Err(_) => Err(duration_problem()),
        });
        // Kubernetes treats `i32::MAX` as "no deadline".
        let own = progress_deadline
            .filter(|seconds| *seconds < i32::MAX)
            .and_then(|seconds| u64::try_from(seconds).ok());
        deadline.or(own.filter(|own| *own > 0).map(Duration::from_secs)).unwrap_or(DEFAULT_DEADLINE)
    }

    /// Parses `approval` and `window`. Their problems are returned separately, because they must not stop
    /// rollbacks.
    fn gates(&mut self, is_fixed_tag: bool) -> (Option<Approval>, Option<Windows>, Vec<Problem>) {
        let others = self.problems.len();
        let approval = self.word(AnnotationKey::Approval);
        if is_fixed_tag && approval.is_some_and(|approval| approval != Approval::All) {
            self.refuse(AnnotationKey::Approval, "digests are neither minor nor major; use all");
        }
        let window = self.parsed::<Windows>(AnnotationKey::Window, |error| error.to_string());
        // Other unknown annotations only cause a note. But ignoring a misspelt gate would deploy a version
        // that was meant to wait.
        let unknown = self.ours.iter().filter(|(name, _)| !is_known(name));
        let misspelt = unknown.filter_map(|(name, _)| {
            let problem =
                format!("it is unknown; is {} meant?", self.prefix.key(nearest_gate(name)?));
            Some(Problem::new(
                format!("{}/{}", self.prefix, limits::clip(name, 100)),
                None,
                problem,
            ))
        });
        self.problems.extend(misspelt.take(3));
        (approval, window, self.problems.split_off(others))
    }

    fn unknown(&self) -> Vec<String> {
        self.ours
            .iter()
            .map(|(name, _)| *name)
            .filter(|name| !is_known(name))
            .take(10)
            .map(|name| limits::clip(name, 100))
            .collect()
    }
}

fn is_known(name: &str) -> bool {
    AnnotationKey::of_workloads().chain(OWN_ANNOTATIONS).any(|key| key.as_str() == name)
}

fn duration_problem() -> String {
    "expected a duration such as 90s, 30m or 1h30m".to_owned()
}

impl fmt::Display for ParsedAnnotations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFollowed => f.write_str("not followed"),
            Self::Followed { settings, .. } => write!(f, "follows {}", settings.repo),
            Self::Problems(problems) => {
                let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
                f.write_str(&texts.join("; "))
            }
        }
    }
}
