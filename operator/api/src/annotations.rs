//! Annotation keys under a configurable prefix, and the enumerated values of some annotations. The
//! engine parses the values.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    limits,
    names::is_dns1123_subdomain,
    values::{NamedValue, named_values},
};

/// The default annotation prefix.
pub const DEFAULT_PREFIX: &str = "belay.dev";

/// Domains that are reserved for Kubernetes.
const RESERVED_DOMAINS: [&str; 2] = ["kubernetes.io", "k8s.io"];

/// The prefix of all annotation keys: a DNS-1123 subdomain, such as `belay.dev`, without the slash.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AnnotationPrefix(String);

/// An invalid annotation prefix.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("use {text:?} as annotation prefix: {problem}")]
pub struct InvalidPrefix {
    text: String,
    problem: &'static str,
}

impl AnnotationPrefix {
    /// The prefix as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns an annotation's full key, such as `belay.dev/repo`.
    pub fn key(&self, annotation: impl Annotation) -> String {
        format!("{}/{annotation}", self.0)
    }

    /// Returns the name in `key`, or `None` if the key has another prefix. A name that matches none
    /// of this module's enums is a typo, or comes from a newer version.
    pub fn strip<'a>(&self, key: &'a str) -> Option<&'a str> {
        key.strip_prefix(self.0.as_str())?.strip_prefix('/')
    }
}

impl Default for AnnotationPrefix {
    fn default() -> Self {
        Self(DEFAULT_PREFIX.to_owned())
    }
}

impl FromStr for AnnotationPrefix {
    type Err = InvalidPrefix;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |problem| Err(InvalidPrefix { text: limits::clip(text, 100), problem });
        if !is_dns1123_subdomain(text) {
            return invalid("it must be a DNS subdomain such as belay.dev, without a slash");
        }
        let within = |domain: &str| {
            text.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        if RESERVED_DOMAINS.into_iter().any(within) {
            return invalid("kubernetes.io and k8s.io belong to Kubernetes itself");
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for AnnotationPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl Serialize for AnnotationPrefix {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for AnnotationPrefix {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::values::deserialize_str(deserializer)
    }
}

/// An annotation's name, without the prefix.
pub trait Annotation: NamedValue {}

impl Annotation for TargetAnnotation {}
impl Annotation for ReleaseAnnotation {}
impl Annotation for NamespaceAnnotation {}
impl Annotation for ApplicationAnnotation {}
impl Annotation for OwnAnnotation {}
impl Annotation for RolloutAnnotation {}
impl Annotation for BackupAnnotation {}
impl Annotation for ProgressAnnotation {}
impl Annotation for GroupAnnotation {}
impl Annotation for MigrationAnnotation {}

named_values! {
    "annotation of a workload";
    /// Annotations that users set on a workload to have Belay follow it.
    pub enum TargetAnnotation {
        /// What to follow: `owner/name` for a GitHub repository's releases, or `oci://HOST/PATH` for
        /// an image repository's tags, which needs `range` or `tag-pattern`.
        Repo = "repo",
        /// The image repository that tags are appended to.
        Image = "image",
        /// The containers to update: a comma-separated list of `NAME` or `init:NAME`. Each keeps its
        /// image repository, and all are updated in one write. On a migration's template, it names the
        /// containers that get the release's tag.
        Container = "container",
        /// The `targetName` of the workload's Releases and Rollbacks.
        Target = "target",
        /// The KEDA ScaledObject to pause around a rollout.
        ScaledObject = "scaledobject",
        /// Which release tags are considered, and where the version is in them. Use
        /// `web/v{version}` in a repository with several products. `{commit}` stands for any commit,
        /// and `{build}` at the end for a number that counts builds.
        TagPattern = "tag-pattern",
        /// The image tag of a release: `{version}`, or `{tag}` for the release's tag
        /// as it is. A `+` becomes `_`. `{dashed}` is the version with `-` for `+`, and `{release}` is
        /// the version up to the `+`. `{base}` also drops a build's suffix such as `-r10`. `{commit}`
        /// is the release's commit, and `{short-commit}` its first seven characters.
        TagTemplate = "tag-template",
        /// A range of semantic versions; the highest release in it is followed. Without it, GitHub's
        /// latest release, unless that is a backport, too young or of another product.
        Range = "range",
        /// `true`: also consider prereleases in `range`.
        Prereleases = "prereleases",
        /// Minimum time since the release was published. Not for a registry's tags.
        MinAge = "min-age",
        /// `true`: write `tag@sha256:…`. `false`: write the tag alone.
        Digest = "digest",
        /// `required`: check that the image exists first. `skip`: don't, if only nodes can pull; needs
        /// `allowImageCheckSkip`.
        ImageCheck = "image-check",
        /// How the ScaledObject is paused: `scale-in`, `full` or `none`.
        Pause = "pause",
        /// A rollout fails after this long without progress.
        Deadline = "deadline",
        /// How long the new pods must stay available before a Release counts as healthy.
        Bake = "bake",
        /// What to do after a failed rollout: `rollback` or `stop`.
        OnFailure = "on-failure",
        /// `apply`, or `observe`: report the selected release without changing the workload.
        Mode = "mode",
        /// `true` or a tag: stop updates. Rollbacks still work.
        Hold = "hold",
        /// The tag of a blocked Release that may be tried once more.
        Allow = "allow",
        /// Field managers whose images Belay may overwrite, by exact name.
        TakeOver = "take-over",
        /// Takes over once: `MANAGER=VALUE` for an image, `instance=NAMESPACE/NAME` for a target of
        /// another operator.
        Adopt = "adopt",
    }
}

/// The behaviour if a workload lacks an annotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultValue {
    /// The workload is not followed without the annotation.
    Required,
    /// There is no default.
    Absent,
    /// The default is this value.
    Value(&'static str),
    /// The default is computed, as this text describes.
    Derived(&'static str),
}

impl TargetAnnotation {
    /// Returns the annotation's default. Defaults are defined only here.
    pub fn default_value(self) -> DefaultValue {
        use DefaultValue::{Absent, Derived, Required, Value};
        match self {
            Self::Repo => Required,
            Self::Image => Derived("the last one that Belay applied, or the running image's"),
            Self::Container => Derived("the only container; required if there are several"),
            Self::Target => Derived("a Deployment's name, or `statefulset.NAME` or `cronjob.NAME`"),
            Self::ScaledObject
            | Self::Range
            | Self::Hold
            | Self::Allow
            | Self::TakeOver
            | Self::Adopt => Absent,
            Self::TagPattern => Value("v?{version}"),
            Self::TagTemplate => {
                Derived("the form of the running tag, such as `v{version}-alpine`")
            }
            Self::Prereleases => Value("false"),
            Self::Digest => Derived("`true` if the running image has a digest"),
            Self::MinAge => Value("0s"),
            Self::ImageCheck => Value("required"),
            Self::Pause => Derived("`scale-in` where `scaledobject` is set"),
            Self::Deadline => {
                Derived("`progressDeadlineSeconds`, or 600 seconds if that is 2147483647")
            }
            Self::Bake => Value("1m"),
            Self::OnFailure => Value("rollback"),
            Self::Mode => Value("apply"),
        }
    }
}

named_values! {
    "annotation about rollouts";
    /// Annotations that users set on a followed workload to change how its rollouts are judged.
    pub enum RolloutAnnotation {
        /// `true`: a missing image, a missing Secret or a crash loop fails the release after 30 seconds
        /// and blocks it for good, even while the old pods keep the workload available.
        FailFast = "fail-fast",
    }
}

named_values! {
    "annotation about groups";
    /// What users write on the workloads of one application.
    #[non_exhaustive]
    pub enum GroupAnnotation {
        /// A DNS label. Workloads of a namespace with the same value move to a release together, and
        /// are rolled back together.
        Group = "group",
        /// The name of a suspended CronJob in the same namespace. Belay runs its Job once for each
        /// release, with the new image, and updates the workload and its group only after it succeeds.
        Before = "before",
    }
}

named_values! {
    "annotation about migrations";
    /// What Belay writes on a Release whose workload has `before`.
    #[non_exhaustive]
    pub enum MigrationAnnotation {
        /// On a Release: the Job of its migration, and the result.
        Migration = "migration",
    }
}

named_values! {
    "annotation for backups";
    /// Annotations that Belay sets on Releases and Rollbacks, because restoring a backup drops
    /// `status`.
    pub enum BackupAnnotation {
        /// A copy of the status. Belay reads it only if the object has no status.
        SavedStatus = "saved-status",
    }
}

named_values! {
    "annotation about work in progress";
    /// Annotations that Belay sets on Releases and Rollbacks, so that work survives a restart.
    pub enum ProgressAnnotation {
        /// On a Release: the analysis templates that apply to its last activation, and their runs.
        Checks = "checks",
        /// On a Rollback: what its driver changes, and how to undo that.
        Journal = "journal",
    }
}

named_values! {
    "annotation of a Release";
    /// Annotations that pipelines and users set on a Release. If Belay follows no workload for its
    /// target, the first four are copied to its status.
    pub enum ReleaseAnnotation {
        /// Exactly `true`: the Release is active.
        Active = "active",
        /// When its deployment began (RFC 3339).
        DeploymentStartTime = "deployment-start-time",
        /// When its deployment ended (RFC 3339).
        DeploymentEndTime = "deployment-end-time",
        /// The name of the Release that was active before.
        PreviousRelease = "previous-release",
        /// A label selector of analysis templates for this Release.
        AnalysisSelector = "analysis-selector",
        /// `true`: cluster-wide analysis templates labelled `global=true` do not apply.
        NoGlobalAnalysis = "no-global-analysis",
    }
}

named_values! {
    "annotation of a Namespace";
    /// Annotations that administrators set on a Namespace.
    pub enum NamespaceAnnotation {
        /// How many Releases are kept for each target (30 unless set).
        ReleaseLimit = "release-limit",
    }
}

named_values! {
    "annotation of an Application";
    /// Annotations that the owner of an Argo CD Application sets on it.
    pub enum ApplicationAnnotation {
        /// `NAMESPACE/TARGET`: the Rollbacks of this target may change and sync the Application.
        MovedBy = "moved-by",
    }
}

named_values! {
    "annotation written by Belay";
    /// Annotations that only Belay sets.
    pub enum OwnAnnotation {
        /// On a workload, in the same write as the image: the name of the Release that runs.
        Release = "release",
        /// On a Release: the range of versions that it blocks, the expiry, and a count.
        Blocked = "blocked",
        /// On a ScaledObject: who claims the pause.
        PauseOwner = "pause-owner",
        /// On a ScaledObject: when the pause expires (RFC 3339).
        PauseExpires = "pause-expires",
        /// On Belay's CRDs: the version of their schema.
        Schema = "schema",
    }
}

named_values! {
    "pause mode";
    /// How a ScaledObject is paused.
    pub enum PauseMode [default ScaleIn] {
        /// Scaling in is paused; scaling out still works.
        ScaleIn = "scale-in",
        /// Scaling is paused in both directions.
        Full = "full",
        /// Nothing is paused.
        None = "none",
    }
}

named_values! {
    "answer to failure";
    /// What to do after a failed rollout.
    pub enum OnFailure [default Rollback] {
        /// Roll back to the last healthy Release.
        Rollback = "rollback",
        /// Leave the failed rollout in place.
        Stop = "stop",
    }
}

named_values! {
    "mode";
    /// Whether Belay changes the workload.
    pub enum Mode [default Apply] {
        /// Select a release, report it and apply it.
        Apply = "apply",
        /// Select a release and report it, but do not change the workload.
        Observe = "observe",
    }
}

named_values! {
    "image check";
    /// Whether Belay checks the registry before it applies an image.
    pub enum ImageCheck [default Required] {
        /// The registry must have the image.
        Required = "required",
        /// The registry is not checked.
        Skip = "skip",
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("belay.dev")]
    #[case("release.example.com")]
    #[case("x")]
    #[case("mykubernetes.io")]
    #[case("k8s.io.example.com")]
    #[case(&"a".repeat(253))]
    fn a_dns_subdomain_is_a_prefix(#[case] text: &str) {
        let prefix: AnnotationPrefix = text.parse().unwrap();
        assert_eq!(prefix.key(TargetAnnotation::Repo), format!("{text}/repo"));
    }

    #[rstest]
    #[case("")]
    #[case("belay.dev/")]
    #[case("/")]
    #[case("Belay.dev")]
    #[case("belay..dev")]
    #[case(".belay.dev")]
    #[case("belay.dev.")]
    #[case("-belay.dev")]
    #[case("belay dev")]
    #[case("belay.dev\n")]
    #[case("belay.dev/x: y")]
    #[case("../../etc")]
    #[case("{{ .Values.x }}")]
    #[case("bélay.dev")]
    #[case("kubernetes.io")]
    #[case("app.kubernetes.io")]
    #[case("k8s.io")]
    #[case("x-k8s.k8s.io")]
    #[case(&"a".repeat(254))]
    fn anything_else_is_no_prefix(#[case] text: &str) {
        text.parse::<AnnotationPrefix>().unwrap_err();
    }

    #[test]
    fn a_long_hostile_prefix_does_not_fill_the_error() {
        let error = "/".repeat(1_000_000).parse::<AnnotationPrefix>().unwrap_err();
        assert!(error.to_string().len() < 300);
    }

    #[rstest]
    #[case("belay.dev/repo", Some("repo"))]
    #[case("belay.dev/no-such", Some("no-such"))]
    #[case("belay.dev", None)]
    #[case("belay.device/repo", None)]
    #[case("x.belay.dev/repo", None)]
    fn only_keys_under_the_prefix_are_ours(#[case] key: &str, #[case] name: Option<&str>) {
        assert_eq!(AnnotationPrefix::default().strip(key), name);
    }

    #[test]
    fn no_name_means_two_things_and_every_key_is_valid() {
        let names: Vec<&str> = TargetAnnotation::ALL
            .iter()
            .map(|name| name.as_str())
            .chain(ReleaseAnnotation::ALL.iter().map(|name| name.as_str()))
            .chain(NamespaceAnnotation::ALL.iter().map(|name| name.as_str()))
            .chain(OwnAnnotation::ALL.iter().map(|name| name.as_str()))
            .collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        for name in names {
            assert!(name.len() <= 63 && is_dns1123_subdomain(name), "{name}");
        }
    }

    #[test]
    fn the_four_annotations_of_the_older_operator_keep_their_names() {
        let prefix: AnnotationPrefix = "release.example.com".parse().unwrap();
        let keys = [
            TargetAnnotation::Repo,
            TargetAnnotation::Image,
            TargetAnnotation::Container,
            TargetAnnotation::ScaledObject,
        ]
        .map(|annotation| prefix.key(annotation));
        assert_eq!(
            keys,
            [
                "release.example.com/repo",
                "release.example.com/image",
                "release.example.com/container",
                "release.example.com/scaledobject"
            ]
        );
    }

    #[test]
    fn defaults_of_closed_sets_are_the_documented_ones() {
        let value = |annotation: TargetAnnotation| annotation.default_value();
        assert_eq!(
            value(TargetAnnotation::OnFailure),
            DefaultValue::Value(OnFailure::default().as_str())
        );
        assert_eq!(value(TargetAnnotation::Mode), DefaultValue::Value(Mode::default().as_str()));
        assert_eq!(
            value(TargetAnnotation::ImageCheck),
            DefaultValue::Value(ImageCheck::default().as_str())
        );
    }

    #[test]
    fn default_durations_are_durations() {
        for annotation in [TargetAnnotation::MinAge, TargetAnnotation::Bake] {
            let DefaultValue::Value(text) = annotation.default_value() else {
                panic!("{annotation} has no default value");
            };
            text.parse::<crate::Duration>().unwrap();
        }
    }
}
