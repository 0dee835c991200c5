//! The table of annotations.

use self::{
    DefaultValue::{Absent, Derived, Required, Value},
    Place::Workload,
};
use crate::values::{NamedValue as _, table};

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

/// The kind of object on which users set an annotation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Workload(DefaultValue),
    Release,
    Application,
    Namespace,
    /// Only Belay sets it.
    Own,
}

table! {
    "annotation";
    /// An annotation's name, without the prefix.
    pub enum AnnotationKey: Place {
        /// What to follow: `owner/name` for a GitHub repository's releases, `oci://HOST/PATH` for an
        /// image repository's tags, which needs `range` or `tag-pattern`, or `oci://HOST/PATH:TAG` for
        /// the digest of one tag.
        Repo = "repo", Workload(Required),
        /// The image repository that tags are appended to.
        Image = "image",
            Workload(Derived("the last one that Belay applied, or the running image's")),
        /// The containers to update: a comma-separated list of `NAME` or `init:NAME`. Each keeps its
        /// image repository, and all are updated in one write. On a migration's template, it names the
        /// containers that get the release's tag.
        Container = "container",
            Workload(Derived("all that run the image which `image` or `oci://…` names, or else that of the only container")),
        /// The `targetName` of the workload's Releases and Rollbacks.
        Target = "target",
            Workload(Derived("a Deployment's name, or `statefulset.NAME` or `cronjob.NAME`")),
        /// The KEDA ScaledObject to pause around a rollout.
        ScaledObject = "scaledobject", Workload(Absent),
        /// Which release tags are considered, and where the version is in them. Use
        /// `web/v{version}` in a repository with several products. `{commit}` stands for any commit,
        /// and `{build}` at the end for a number that counts builds.
        TagPattern = "tag-pattern", Workload(Value("v?{version}")),
        /// The image tag of a release: `{version}`, or `{tag}` for the release's tag
        /// as it is. A `+` becomes `_`. `{dashed}` is the version with `-` for `+`, and `{release}` is
        /// the version up to the `+`. `{base}` also drops a build's suffix such as `-r10`. `{commit}`
        /// is the release's commit, and `{short-commit}` its first seven characters.
        TagTemplate = "tag-template",
            Workload(Derived("the form of the running tag, such as `v{version}-alpine`")),
        /// A range of semantic versions; the highest release in it is followed. Without it, GitHub's
        /// latest release, unless that is a backport, too young or of another product.
        Range = "range", Workload(Absent),
        /// `true`: also consider prereleases in `range`.
        Prereleases = "prereleases", Workload(Value("false")),
        /// Minimum time since GitHub published the release, or since Belay first saw a registry's tag
        /// with its digest.
        MinAge = "min-age", Workload(Value("0s")),
        /// `true`: write `tag@sha256:…`. `false`: write the tag alone.
        Digest = "digest",
            Workload(Derived("`true` with `approval`, or if the running image has a digest, and with a fixed tag or a registry's `min-age`")),
        /// `required`: check that the image exists first. `skip`: don't, if only nodes can pull; needs
        /// `allowImageCheckSkip`.
        ImageCheck = "image-check", Workload(Value("required")),
        /// How the ScaledObject is paused: `scale-in`, `full` or `none`.
        Pause = "pause",
            Workload(Derived("`scale-in` where `scaledobject` is set")),
        /// A rollout fails after this long without progress.
        Deadline = "deadline",
            Workload(Derived("`progressDeadlineSeconds`, or 600 seconds if that is 2147483647")),
        /// How long the new pods must stay available before a Release counts as healthy.
        Bake = "bake", Workload(Value("1m")),
        /// What to do after a failed rollout: `rollback` or `stop`.
        OnFailure = "on-failure", Workload(Value("rollback")),
        /// `apply`, or `observe`: report the selected release without changing the workload.
        Mode = "mode", Workload(Value("apply")),
        /// `true` or a tag: stop updates. Rollbacks still work. On a Namespace, `true` holds all its targets.
        Hold = "hold", Workload(Absent),
        /// Which updates wait for `kubectl release approve`: `major` ones, `minor` and major ones, or
        /// `all`.
        Approval = "approval", Workload(Absent),
        /// When updates may start: `Mon-Thu 02:00-05:00 Europe/Berlin`. Separate several with `;`.
        Window = "window", Workload(Absent),
        /// The tag of a blocked Release that may be tried once more.
        Allow = "allow", Workload(Absent),
        /// Field managers whose images Belay may overwrite, by exact name.
        TakeOver = "take-over", Workload(Absent),
        /// Takes over once: `MANAGER=VALUE` for an image, `instance=NAMESPACE/NAME` for a target of
        /// another operator.
        Adopt = "adopt", Workload(Absent),
        /// `true`: a missing image, a missing Secret or a crash loop fails the release after 30 seconds
        /// and blocks it for good, even while the old pods keep the workload available.
        FailFast = "fail-fast", Workload(Value("false")),
        /// A DNS label. Workloads of a namespace with the same value move to a release together, and
        /// are rolled back together.
        Group = "group", Workload(Absent),
        /// The name of a suspended CronJob in the same namespace. Belay runs its Job once for each
        /// release, with the new image, and updates the workload and its group only after it succeeds.
        Before = "before", Workload(Absent),
        /// Exactly `true`: the Release is active.
        Active = "active", Place::Release,
        /// When its deployment began (RFC 3339).
        DeploymentStartTime = "deployment-start-time", Place::Release,
        /// When its deployment ended (RFC 3339).
        DeploymentEndTime = "deployment-end-time", Place::Release,
        /// The name of the Release that was active before.
        PreviousRelease = "previous-release", Place::Release,
        /// Who approved which images for the next activation. `kubectl release approve` writes it.
        Approved = "approved", Place::Release,
        /// The target's versions that a person has rejected, one on each line. `kubectl release reject`
        /// writes it.
        Rejected = "rejected", Place::Release,
        /// A label selector of analysis templates for this Release.
        AnalysisSelector = "analysis-selector", Place::Release,
        /// `true`: cluster-wide analysis templates labelled `global=true` do not apply.
        NoGlobalAnalysis = "no-global-analysis", Place::Release,
        /// `NAMESPACE/TARGET`: the Rollbacks of this target may change and sync the Application.
        MovedBy = "moved-by", Place::Application,
        /// How many Releases are kept for each target (30 unless set).
        ReleaseLimit = "release-limit", Place::Namespace,
        /// On a workload, in the same write as the image: the name of the Release that runs.
        Release = "release", Place::Own,
        /// On a workload, from the post-renderer: the images that ran before the last
        /// `helm upgrade`, those that its rollback may bring back, and those that `--accept-image`
        /// lets in. The operator saves a copy on a Release.
        HelmUpgrade = "helm-upgrade", Place::Own,
        /// On a workload, from `helmGuard=keep`: the resourceVersion at which it last kept an
        /// image.
        Kept = "kept", Place::Own,
        /// On a Release, and on a workload whose settings have changed: a copy of the settings,
        /// from which Belay puts them back after `kubectl rollout undo`.
        Held = "held", Place::Own,
        /// Beside `hold`, on a workload or a Namespace: who set it with `kubectl release`, when and
        /// why.
        HeldBy = "held-by", Place::Own,
        /// On a workload whose settings are only in its pod template: `lost` after an upgrade
        /// without the post-renderer, or `left` after `kubectl release leave`.
        Copies = "copies", Place::Own,
        /// On a Release: the range of versions that it blocks, the expiry, and a count.
        Blocked = "blocked", Place::Own,
        /// On a Release that has failed: how many of its pods failed and in which containers, how
        /// the previous version's did, and what follows from that.
        Comparison = "comparison", Place::Own,
        /// On a Release: why each of its activations began, and which field manager ended it.
        RunCauses = "run-causes", Place::Own,
        /// On a ScaledObject: who claims the pause.
        PauseOwner = "pause-owner", Place::Own,
        /// On a ScaledObject: when the pause expires (RFC 3339).
        PauseExpires = "pause-expires", Place::Own,
        /// On Belay's CRDs: the version of their schema.
        Schema = "schema", Place::Own,
        /// On a Release or Rollback: a copy of the status, which restoring a backup drops. Belay reads it
        /// only if the object has no status.
        SavedStatus = "saved-status", Place::Own,
        /// On a Release: the analysis templates that apply to its last activation, and their runs.
        Checks = "checks", Place::Own,
        /// On a Rollback: what its driver changes, and how to undo that.
        Journal = "journal", Place::Own,
        /// On a Release: the Job of its migration, and the result.
        Migration = "migration", Place::Own,
        /// On a Release: the last ten holds and freezes that began while it was active.
        HoldLog = "hold-log", Place::Own,
        /// On a Release that Belay found running: the digests that its pods ran. On a Release of a
        /// fixed tag: the manifests of its image, the platforms that it lacks, later indexes of
        /// that image, and the digest of its migration's own image.
        Digests = "digests", Place::Own,
        /// On a ReleaseTarget: since when Belay has seen each tag that waits for `min-age`.
        Sightings = "sightings", Place::Own,
        /// On the operator's Lease: how often it polls. `kubectl release status --for` learns from it when
        /// a push must have been seen.
        PollInterval = "poll-interval", Place::Own,
        /// On the operator's Lease: the version and the commit of its holder.
        Build = "build", Place::Own,
    }
}

impl AnnotationKey {
    /// The annotations that users set on a workload.
    pub fn of_workloads() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|key| matches!(key.row(), Workload(_)))
    }

    /// The annotations of a place other than a workload.
    pub(crate) fn of(place: Place) -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(move |key| key.row() == place)
    }

    /// Returns the annotation's default. Defaults are defined only here.
    pub fn default_value(self) -> DefaultValue {
        match self.row() {
            Workload(default) => default,
            Place::Release | Place::Application | Place::Namespace | Place::Own => Absent,
        }
    }
}
