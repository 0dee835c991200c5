//! Parses all annotations of one workload.
//!
//! The parser goes on after an invalid annotation, so that users see all problems at once. It also
//! checks the combinations that cannot work, such as a mutable tag with a `range`.

use std::{collections::BTreeMap, fmt, str::FromStr};

use belay_api::{
    AnnotationPrefix, Duration, NamedValue as _, TargetName,
    annotations::{AnnotationKey, Approval, DefaultValue, Hooks, ImageCheck, Mode, PostRenderer},
    limits,
    names::is_dns1123_subdomain,
};

use super::{
    AnnotationProblem, Hold, MayDiffer, Migrator, Source, TargetSettings, Windows, managers,
    unknown_annotations,
};
use crate::{
    AppliedContainers, ContainerChoice, ContainerName, LiveContainer, WorkloadKind,
    image::{Repository, digest_of},
    text::{has_space_or_control, is_dns_label},
    version::{InvalidRule, Range, TagPattern, TagTemplate, VersionId},
};

/// Kubernetes' default for `progressDeadlineSeconds`, also used for kinds without that field.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(600);
const EXPECTED_DURATION: &str = "expected a duration such as 90s, 30m or 1h30m";

/// The parts of a workload that its annotations refer to.
#[derive(Debug, Clone, Copy)]
pub struct AnnotatedWorkload<'a> {
    pub kind: &'a str,
    pub name: &'a str,
    pub annotations: &'a BTreeMap<String, String>,
    /// The containers of the pod template.
    pub containers: &'a [LiveContainer],
    pub applied: &'a AppliedContainers,
    /// `progressDeadlineSeconds`.
    pub progress_deadline: Option<i32>,
}

/// The optional features that this operator has enabled.
#[derive(Debug, Clone, Copy, Default)]
pub struct EnabledFeatures {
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
    },
    /// The workload has `repo`, but some annotations are invalid. The list is never empty, and has
    /// the same order as the reference of annotations. Unknown names come last.
    Problems(Vec<AnnotationProblem>),
}

impl fmt::Display for ParsedAnnotations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFollowed => f.write_str("not followed"),
            Self::Followed { settings } => write!(f, "follows {}", settings.repo),
            Self::Problems(problems) => {
                let texts: Vec<_> = problems.iter().map(ToString::to_string).collect();
                f.write_str(&texts.join("; "))
            }
        }
    }
}

/// Parses a workload's annotations under `prefix`, and applies the defaults.
pub fn parse_annotations(
    prefix: &AnnotationPrefix,
    workload: AnnotatedWorkload<'_>,
    features: EnabledFeatures,
) -> ParsedAnnotations {
    let annotations = workload
        .annotations
        .iter()
        .filter_map(|(key, value)| Some((prefix.strip(key)?, value.as_str())))
        .collect();
    let mut reader = AnnotationReader { prefix, annotations, problems: Vec::new() };
    if !reader.has(AnnotationKey::Repo) {
        return ParsedAnnotations::NotFollowed;
    }

    match reader.parse_settings(workload, features) {
        Some(mut settings) if reader.problems.is_empty() => {
            if settings.is_manual {
                settings.drop_selection();
            }
            ParsedAnnotations::Followed { settings: Box::new(settings) }
        }
        _ => {
            // A misspelt name may be the cause, for example of a missing `range`.
            let unknown = reader.unknown();
            ParsedAnnotations::Problems([reader.problems, unknown].concat())
        }
    }
}

/// Returns a followed workload's target name, even if its other annotations are invalid.
pub fn target_name(
    prefix: &AnnotationPrefix,
    kind: &str,
    name: &str,
    annotations: &BTreeMap<String, String>,
) -> Option<TargetName> {
    if !annotations.contains_key(&prefix.key(AnnotationKey::Repo)) {
        return None;
    }

    let annotation = annotations.get(&prefix.key(AnnotationKey::Target));
    parse_target_name(annotation.map(String::as_str), kind, name).ok()
}

/// Why a workload has no target name. Each message is printed after the annotation's name.
#[derive(Debug, thiserror::Error)]
enum TargetNameError {
    #[error("expected a DNS name of at most 245 characters")]
    InvalidAnnotation,
    #[error("it is needed, because the workload's own name is too long for it")]
    WorkloadNameTooLong,
}

/// Parses the `target` annotation, or derives the default from the workload's name.
fn parse_target_name(
    annotation: Option<&str>,
    kind: &str,
    name: &str,
) -> Result<TargetName, TargetNameError> {
    match annotation {
        Some(text) => text.parse().map_err(|_| TargetNameError::InvalidAnnotation),
        None => {
            TargetName::default_for(kind, name).map_err(|_| TargetNameError::WorkloadNameTooLong)
        }
    }
}

/// Parses annotations one by one, and collects their problems. Each method records a problem for
/// an invalid annotation, and then returns `None` or the default.
struct AnnotationReader<'a> {
    prefix: &'a AnnotationPrefix,
    /// The names of Belay's annotations, without the prefix, and their values.
    annotations: Vec<(&'a str, &'a str)>,
    problems: Vec<AnnotationProblem>,
}

struct ChosenContainers {
    /// The containers that Belay updates, with the one that gives the running version first.
    followed: Vec<ContainerName>,
    /// The containers that use the same image repository, but are not updated.
    left_out: Vec<ContainerName>,
}

/// The annotations that decide whether an update may start.
struct GateSettings {
    approval: Option<Approval>,
    window: Option<Windows>,
    has_no_post_renderer: bool,
    /// These are kept apart from all other problems, because they must not stop a rollback.
    problems: Vec<AnnotationProblem>,
}

impl<'a> AnnotationReader<'a> {
    /// Parses every setting. Problems are reported in the order of these steps.
    fn parse_settings(
        &mut self,
        workload: AnnotatedWorkload<'_>,
        features: EnabledFeatures,
    ) -> Option<TargetSettings> {
        use AnnotationKey as Key;

        // What Belay follows.
        let repo = self.parse(Key::Repo, str::parse::<Source>);
        let image = self
            .parse(Key::Image, |text| text.parse::<Repository>().map_err(|error| error.problem()));
        let containers = self.choose_containers(workload);
        let target = self.parse_target(workload);
        let scaled_object = self.parse_scaled_object();
        let mutable_tag = repo.as_ref().and_then(Source::mutable_tag);
        let is_registry = repo.as_ref().is_some_and(Source::is_registry);

        // Which versions count.
        let has_tag_pattern = self.has(Key::TagPattern);
        let mut tag_pattern = self.parse_rule::<TagPattern>(Key::TagPattern).unwrap_or_default();
        let tag_template = self.parse_rule::<TagTemplate>(Key::TagTemplate);
        let range = self.parse_rule::<Range>(Key::Range);
        let prereleases = self.parse_flag(Key::Prereleases).unwrap_or(false);
        let min_age = self.parse_duration(Key::MinAge);
        if mutable_tag.is_some() {
            self.check_for_mutable_tag();
        } else if is_registry {
            self.check_for_registry(tag_template.as_ref());
            // A registry lists image tags, so `tag-template` also serves as the pattern that
            // selects them.
            if !has_tag_pattern && let Some(template) = &tag_template {
                tag_pattern = template.to_string().parse().unwrap_or_default();
            }
        }

        // How the image is checked.
        let mut digest = self.parse_flag(Key::Digest);
        let wants_digest = digest == Some(true);
        let image_check = self.parse_image_check(features, wants_digest);
        let needs_digest = mutable_tag.is_some() || (is_registry && min_age.as_secs() > 0);
        if needs_digest && image_check == ImageCheck::Skip {
            let problem = "a mutable tag, and min-age for a registry, need the registry's digests";
            self.reject(Key::ImageCheck, problem);
        }

        // When an update may start. Pinning ensures that the approved image is the one that runs.
        let gates = self.parse_gates(mutable_tag.is_some());
        let pins_approved_image = gates.approval.is_some() && image_check == ImageCheck::Required;
        if digest.is_none() && (needs_digest || pins_approved_image) {
            digest = Some(true);
        }

        // How the rollout runs.
        let pause = self.parse_choice(Key::Pause);
        let deadline = self.deadline(workload.progress_deadline);
        let bake = self.parse_duration(Key::Bake);
        let on_failure = self.parse_choice(Key::OnFailure).unwrap_or_default();
        let mode = self.parse_mode();

        // What a person has stopped or allowed.
        let hold = self.parse_hold(mutable_tag);
        let allow = self.parse_tag(Key::Allow).map(|tag| normalize_version(tag, mutable_tag));
        let take_over = self.parse(Key::TakeOver, managers::parse_take_over).unwrap_or_default();
        let adopt = self.parse(Key::Adopt, managers::parse_adopt);

        // How a failure is noticed, and what moves together with the workload.
        let fail_fast = self.parse_flag(Key::FailFast).unwrap_or(false);
        let group = self.parse_group(workload);
        let before = self.parse_migration();

        // Only now may the function give up, because all problems have been recorded.
        let containers = containers?;
        Some(TargetSettings {
            repo: repo?,
            image,
            containers: containers.followed,
            left_out: containers.left_out,
            target: target?,
            scaled_object,
            tag_pattern,
            has_tag_pattern,
            tag_template,
            range,
            prereleases,
            min_age,
            digest,
            // A freeze is an annotation on the namespace, so the engine fills this in later.
            is_frozen: false,
            image_check,
            pause,
            deadline,
            bake,
            fail_fast,
            on_failure,
            mode,
            is_manual: self.is_manual(),
            hold,
            approval: gates.approval,
            window: gates.window,
            gate_problems: gates.problems,
            allow,
            take_over,
            adopt,
            group,
            before,
            migrator: Migrator::from_annotations(|key| self.value(key)),
            has_no_post_renderer: gates.has_no_post_renderer,
        })
    }

    fn value(&self, key: AnnotationKey) -> Option<&'a str> {
        let wanted = key.as_str();
        self.annotations.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value)
    }

    fn has(&self, key: AnnotationKey) -> bool {
        self.value(key).is_some()
    }

    fn unknown(&self) -> Vec<AnnotationProblem> {
        unknown_annotations(self.prefix, self.annotations.iter().map(|(name, _)| *name))
    }

    /// Records a problem with an annotation.
    fn reject(&mut self, key: AnnotationKey, problem: impl fmt::Display) {
        let problem =
            AnnotationProblem::new(self.prefix.key(key), self.value(key), problem.to_string());
        self.problems.push(problem);
    }

    /// Parses an annotation with `parser` if it is present, and records any problem.
    fn parse<T, E: fmt::Display>(
        &mut self,
        key: AnnotationKey,
        parser: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        match parser(self.value(key)?) {
            Ok(value) => Some(value),
            Err(problem) => {
                self.reject(key, problem);
                None
            }
        }
    }

    /// Parses a pattern, a template or a range.
    fn parse_rule<T: FromStr<Err = InvalidRule>>(&mut self, key: AnnotationKey) -> Option<T> {
        self.parse(key, |text| text.parse::<T>().map_err(|error| error.problem().to_owned()))
    }

    /// Parses an annotation whose values are an enum.
    fn parse_choice<T: belay_api::NamedValue>(&mut self, key: AnnotationKey) -> Option<T> {
        self.parse(key, |text| {
            let choices: Vec<_> = T::ALL.iter().map(|choice| choice.as_str()).collect();
            text.parse().map_err(|_| format!("expected {}", choices.join(" or ")))
        })
    }

    fn is_manual(&self) -> bool {
        self.value(AnnotationKey::Mode) == Some(Mode::MANUAL)
    }

    fn parse_mode(&mut self) -> Mode {
        if self.is_manual() {
            return Mode::Apply;
        }
        let parse = |text: &str| text.parse().map_err(|_| "expected apply, observe or manual");
        self.parse(AnnotationKey::Mode, parse).unwrap_or_default()
    }

    fn parse_flag(&mut self, key: AnnotationKey) -> Option<bool> {
        self.parse(key, |text| text.parse().map_err(|_| "expected true or false"))
    }

    /// Parses a duration. If it is absent or invalid, returns the annotation's default.
    fn parse_duration(&mut self, key: AnnotationKey) -> Duration {
        let default = match key.default_value() {
            DefaultValue::Value(text) => text.parse().unwrap_or_default(),
            DefaultValue::Required | DefaultValue::Absent | DefaultValue::Derived(_) => {
                Duration::default()
            }
        };
        self.parse(key, |text| text.parse().map_err(|_| EXPECTED_DURATION)).unwrap_or(default)
    }

    fn parse_tag(&mut self, key: AnnotationKey) -> Option<String> {
        let text = self.value(key)?;
        let is_valid =
            !text.is_empty() && text.chars().count() <= limits::TAG && !has_space_or_control(text);
        if !is_valid {
            let length = limits::TAG;
            let problem = format!("expected a tag of at most {length} characters without spaces");
            self.reject(key, problem);
            return None;
        }

        Some(text.to_owned())
    }

    fn parse_hold(&mut self, mutable_tag: Option<&str>) -> Option<Hold> {
        let text = self.parse_tag(AnnotationKey::Hold)?;
        match text.as_str() {
            "true" => Some(Hold::Running),
            // `false` means "not held". No release would have that tag.
            "false" => None,
            _ => Some(Hold::Tag(normalize_version(text, mutable_tag))),
        }
    }

    fn choose_containers(&mut self, workload: AnnotatedWorkload<'_>) -> Option<ChosenContainers> {
        let choice = ContainerChoice::from_annotations(|key| self.value(key));
        match choice.followed(workload.containers, workload.applied) {
            Ok(followed) => {
                let left_out = choice.left_out(workload.containers, &followed);
                Some(ChosenContainers { followed, left_out })
            }
            Err(problem) => {
                self.reject(AnnotationKey::Container, problem);
                None
            }
        }
    }

    fn parse_target(&mut self, workload: AnnotatedWorkload<'_>) -> Option<TargetName> {
        let annotation = self.value(AnnotationKey::Target);
        match parse_target_name(annotation, workload.kind, workload.name) {
            Ok(name) => Some(name),
            Err(problem) => {
                self.reject(AnnotationKey::Target, problem);
                None
            }
        }
    }

    fn parse_scaled_object(&mut self) -> Option<String> {
        self.parse(AnnotationKey::ScaledObject, |text| {
            if !is_dns1123_subdomain(text) {
                return Err("expected the name of a ScaledObject");
            }
            Ok(text.to_owned())
        })
    }

    fn parse_group(&mut self, workload: AnnotatedWorkload<'_>) -> Option<String> {
        if workload.kind == WorkloadKind::CronJob.as_str() && !self.has(AnnotationKey::Group) {
            let problem = "a CronJob needs it: the group of a workload that has the same image, \
                or else a group of its own, in which no pod tries a version";
            self.reject(AnnotationKey::Group, problem);
        }

        self.parse(AnnotationKey::Group, |text| {
            if !is_dns_label(text) {
                return Err("expected at most 63 lower-case letters, digits and '-'");
            }
            Ok(text.to_owned())
        })
    }

    /// Parses `before`, which names the CronJob that is the template of the migration.
    fn parse_migration(&mut self) -> Option<String> {
        self.parse(AnnotationKey::Before, |text| {
            if !is_dns1123_subdomain(text) {
                return Err("expected the name of a CronJob in the same namespace");
            }
            Ok(text.to_owned())
        })
    }

    /// Rejects the annotations that make no sense if `repo` names a mutable tag.
    fn check_for_mutable_tag(&mut self) {
        use AnnotationKey as Key;

        for key in [Key::TagPattern, Key::TagTemplate, Key::Range] {
            if self.has(key) {
                let repo = self.prefix.key(Key::Repo);
                let problem = format!("{repo} names one tag; remove that tag, or this annotation");
                self.reject(key, problem);
            }
        }

        if self.value(Key::Digest) == Some("false") {
            self.reject(Key::Digest, "a mutable tag cannot be rolled back without its digest");
        }
    }

    /// Checks the annotations of a target whose versions are the tags in a registry.
    fn check_for_registry(&mut self, template: Option<&TagTemplate>) {
        use AnnotationKey as Key;

        if !self.has(Key::Range) && !self.has(Key::TagPattern) && !self.is_manual() {
            let problem = format!(
                "a registry has stray tags too, so set {} or {} to say which count",
                self.prefix.key(Key::Range),
                self.prefix.key(Key::TagPattern)
            );
            self.reject(Key::Repo, problem);
        }

        if template.is_some_and(TagTemplate::needs_commit) {
            let problem = "a registry's tags have no commits; remove the placeholder";
            self.reject(Key::TagTemplate, problem);
        }
    }

    fn parse_image_check(&mut self, features: EnabledFeatures, wants_digest: bool) -> ImageCheck {
        let check = self.parse_choice(AnnotationKey::ImageCheck).unwrap_or_default();
        if check == ImageCheck::Skip && !features.image_check_skip {
            let problem = "this operator is not configured to permit skip";
            self.reject(AnnotationKey::ImageCheck, problem);
        } else if check == ImageCheck::Skip && wants_digest {
            let problem = "the digest comes from the registry, but image-check is skip";
            self.reject(AnnotationKey::Digest, problem);
        }
        check
    }

    /// Parses `deadline`. Its default is the workload's own `progressDeadlineSeconds`.
    fn deadline(&mut self, progress_deadline: Option<i32>) -> Duration {
        let annotated = self.parse(AnnotationKey::Deadline, parse_deadline);
        annotated.unwrap_or(default_deadline(progress_deadline))
    }

    fn parse_gates(&mut self, is_mutable_tag: bool) -> GateSettings {
        // The parsers below record their problems with all the others. Remember where they will
        // begin, so that they can be split off again.
        let earlier_problem_count = self.problems.len();

        let approval = self.parse_choice(AnnotationKey::Approval);
        if is_mutable_tag && approval.is_some_and(|approval| approval != Approval::All) {
            self.reject(AnnotationKey::Approval, "digests are neither minor nor major; use all");
        }
        let window = self.parse(AnnotationKey::Window, str::parse::<Windows>);
        let post_renderer = self.parse_choice::<PostRenderer>(AnnotationKey::PostRenderer);
        // These two are parsed only for their problems.
        self.parse_choice::<Hooks>(AnnotationKey::Hooks);
        self.parse(AnnotationKey::MayDiffer, str::parse::<MayDiffer>);

        let mut problems = self.problems.split_off(earlier_problem_count);
        problems.extend(self.unknown());

        GateSettings { approval, window, has_no_post_renderer: post_renderer.is_some(), problems }
    }
}

/// Rewrites a digest of the mutable tag in the form that Releases store. Other text stays as it is.
fn normalize_version(text: String, mutable_tag: Option<&str>) -> String {
    let Some(tag) = mutable_tag else { return text };

    // Users may write the digest alone, or after a tag or an image and `@`.
    let digest = digest_of(&text).unwrap_or(&text);
    match VersionId::pinned(tag, digest) {
        Some(version) => version.to_string(),
        None => text,
    }
}

/// Parses the value of `deadline`. The error says what is wrong with the value.
pub fn parse_deadline(text: &str) -> Result<Duration, &'static str> {
    match text.parse::<Duration>() {
        Ok(deadline) if deadline.as_secs() > 0 => Ok(deadline),
        Ok(_) => Err("it must be at least 1s"),
        Err(_) => Err(EXPECTED_DURATION),
    }
}

/// The deadline of a workload that sets none, from its `progressDeadlineSeconds`.
pub fn default_deadline(progress_deadline: Option<i32>) -> Duration {
    match progress_deadline {
        // Kubernetes treats `i32::MAX` as "no deadline".
        None | Some(..=0 | i32::MAX) => DEFAULT_DEADLINE,
        Some(seconds) => Duration::from_secs(seconds.unsigned_abs().into()),
    }
}
