//! The table of annotations.
//!
//! Each row has an annotation's name and its usage, which for a workload's annotation includes the
//! default. A row's doc comment is the text that users read in the reference.

use self::{
    DefaultValue::{Absent, Derived, Required, Value},
    Usage::{OnApplication, OnNamespace, OnRelease, OnReleaseTarget, OnWorkload, WrittenByBelay},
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

/// Who sets an annotation, and on which kind of object. The reference has one section for each.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    OnWorkload(DefaultValue),
    OnRelease,
    OnReleaseTarget,
    OnApplication,
    OnNamespace,
    WrittenByBelay,
}

table! {
    "annotation";
    /// An annotation's name, without the prefix.
    pub enum AnnotationKey: Usage {
        /// Where Belay looks for new versions. Use `owner/name` for the releases of a GitHub
        /// repository, `oci://HOST/PATH` for the tags of an image, or `oci://HOST/PATH:TAG` for
        /// every push to one tag. The second form also needs `range` or `tag-pattern`.
        Repo = "repo", OnWorkload(Required),
        /// The image's repository, without a tag. Belay appends the tag of each version.
        Image = "image",
            OnWorkload(Derived("the last one that Belay applied, or the running image's")),
        /// The containers to update, as a comma-separated list of `NAME` or `init:NAME`. Belay
        /// updates them all at once, and each keeps its image repository. On a migration's CronJob,
        /// the annotation names the containers that get the new tag.
        Container = "container",
            OnWorkload(Derived(
                "every container that runs the image named in `image` or `repo`; if neither names \
                 one, the image of the only container"
            )),
        /// The target's name, which the plugin's commands take and which Releases have as
        /// `targetName`.
        Target = "target",
            OnWorkload(Derived("a Deployment's name, or `statefulset.NAME` or `cronjob.NAME`")),
        /// The KEDA ScaledObject to pause around a rollout.
        ScaledObject = "scaledobject", OnWorkload(Absent),
        /// Which tags Belay considers, and where the version is in them. For example, use
        /// `web/v{version}` in a repository with several products. `{commit}` matches any commit,
        /// and `{build}` at the end matches a build number.
        TagPattern = "tag-pattern", OnWorkload(Value("v?{version}")),
        /// How Belay forms the image tag of a release. `{tag}` is the release's whole tag, and
        /// `{version}` is its version. A `+` becomes `_` in both, or `-` if you use `{dashed}` for
        /// the version. `{release}` is the version up to the `+`, and `{base}` also drops a build
        /// suffix such as `-r10`. `{commit}` is the release's commit, and `{short-commit}` is its
        /// first seven characters.
        TagTemplate = "tag-template",
            OnWorkload(Derived("the form of the running tag, such as `v{version}-alpine`")),
        /// A range of semantic versions, such as `^1`. Belay deploys the highest version in it.
        /// Without a range, it takes the release that GitHub marks as the latest, unless that is a
        /// backport, is younger than `min-age`, or belongs to another product.
        Range = "range", OnWorkload(Absent),
        /// If `true`, Belay also considers the prereleases in `range`.
        Prereleases = "prereleases", OnWorkload(Value("false")),
        /// How old a version must be before Belay deploys it. The time counts from when GitHub
        /// published the release, or from when Belay first saw the registry's tag with its current
        /// digest.
        MinAge = "min-age", OnWorkload(Value("0s")),
        /// If `true`, Belay pins the image to its digest, as `tag@sha256:…`. If `false`, it writes
        /// only the tag.
        Digest = "digest",
            OnWorkload(Derived(
                "`true` if the running image has a digest, or if you use `approval`, a mutable \
                 tag, or `min-age` with a registry"
            )),
        /// With `required`, Belay checks that the image exists before it deploys it. Use `skip` if
        /// only the nodes have credentials for the registry. That needs the chart value
        /// `allowImageCheckSkip`.
        ImageCheck = "image-check", OnWorkload(Value("required")),
        /// How the ScaledObject is paused: `scale-in`, `full` or `none`.
        Pause = "pause",
            OnWorkload(Derived("`scale-in` where `scaledobject` is set")),
        /// A rollout fails after this long without progress.
        Deadline = "deadline",
            OnWorkload(Derived("`progressDeadlineSeconds`, or 600 seconds if that is 2147483647")),
        /// How long the new pods must stay available before a Release counts as healthy.
        Bake = "bake", OnWorkload(Value("1m")),
        /// What to do after a failed rollout: `rollback` or `stop`.
        OnFailure = "on-failure", OnWorkload(Value("rollback")),
        /// With `apply`, Belay updates the workload. With `observe`, it only reports which version
        /// it would deploy. With `manual`, it looks for no versions, and deploys only those that
        /// `kubectl release deploy` names.
        Mode = "mode", OnWorkload(Value("apply")),
        /// Set it to `true` or a tag to stop updates. Rollbacks still work. On a Namespace, `true`
        /// holds all its targets.
        Hold = "hold", OnWorkload(Absent),
        /// Which updates wait for `kubectl release approve`: `major` ones, `minor` and major ones,
        /// or `all`.
        Approval = "approval", OnWorkload(Absent),
        /// When updates may start, such as `Mon-Thu 02:00-05:00 Europe/Berlin`. Separate several
        /// windows with `;`.
        Window = "window", OnWorkload(Absent),
        /// The tag of a blocked version that Belay may try once more. It is used up when that run
        /// ends, or when the version is blocked again. In the mode `manual`, it only lets the next
        /// job deploy that version.
        Allow = "allow", OnWorkload(Absent),
        /// The exact names of field managers whose images Belay may always overwrite.
        TakeOver = "take-over", OnWorkload(Absent),
        /// Your consent to take something over once. `MANAGER=VALUE` lets Belay overwrite the image
        /// that this field manager set. `instance=NAMESPACE/NAME` lets Belay take the target from
        /// that other operator.
        Adopt = "adopt", OnWorkload(Absent),
        /// If `true`, a missing image, a missing Secret or a crash loop fails the update after 30
        /// seconds, even while the old pods keep the workload available. The version is then
        /// blocked, and Belay does not try it again by itself.
        FailFast = "fail-fast", OnWorkload(Value("false")),
        /// The name of a group, which must be a DNS label. Belay updates the workloads of a
        /// namespace that have the same value together, and rolls them back together.
        Group = "group",
            OnWorkload(Derived("the post-renderer makes a group of the workloads with one image")),
        /// The migration: a Job of the chart, a hook under Helm 4, or a suspended CronJob in the
        /// same namespace. Belay runs it once for each version, with the new image, and updates the
        /// workload and its group only after it succeeds.
        Before = "before", OnWorkload(Absent),
        /// Belay's updates change only the image, and run none of the chart's hooks and Jobs but
        /// the one in `before`. With `skip`, you say that no update needs them. With `none`, you
        /// say that none has the application's image, which Helm 3 does not always show.
        Hooks = "hooks", OnWorkload(Absent),
        /// Set it to `none` if Helm runs without the post-renderer, and `belay-image` or
        /// `helmGuard: keep` keeps the running image instead. The first update then does not wait
        /// for the post-renderer, but it needs `before`, `hooks`, `approval` or `mode` to say what
        /// runs the migration.
        PostRenderer = "post-renderer", OnWorkload(Absent),
        /// The other workloads of the chart that have this workload's image, and that may stay on
        /// the chart's version. It is a comma-separated list, such as
        /// `daemonset/agent,cronjob/tidy`. The post-renderer refuses a chart that leaves any other
        /// such workload behind.
        MayDiffer = "may-differ", OnWorkload(Absent),
        /// A label selector that chooses further analysis templates. You can also set it on a
        /// Release, which then ignores the workload's.
        AnalysisSelector = "analysis-selector", OnWorkload(Absent),
        /// If exactly `true`, cluster-wide analysis templates labelled `global=true` do not apply.
        /// You can also set it on a Release, which then ignores the workload's.
        NoGlobalAnalysis = "no-global-analysis", OnWorkload(Value("false")),
        /// A pipeline sets this to exactly `true` to say that the Release is active.
        Active = "active", OnRelease,
        /// When its deployment began (RFC 3339).
        DeploymentStartTime = "deployment-start-time", OnRelease,
        /// When its deployment ended (RFC 3339).
        DeploymentEndTime = "deployment-end-time", OnRelease,
        /// The name of the Release that was active before.
        PreviousRelease = "previous-release", OnRelease,
        /// Who approved the next deployment of this Release, and which images they approved.
        /// `kubectl release approve` writes it.
        Approved = "approved", OnRelease,
        /// The target's versions that a person has rejected, one on each line.
        /// `kubectl release reject` writes it.
        Rejected = "rejected", OnRelease,
        /// Set it to `off` to let Helm begin upgrades and rollbacks that the guard would refuse.
        /// The guard still protects the workload's image.
        HelmGuard = "helm-guard", OnReleaseTarget,
        /// A target, as `NAMESPACE/TARGET`, whose Rollbacks may change and sync this Application.
        MovedBy = "moved-by", OnApplication,
        /// How many Releases are kept for each target (30 unless set).
        ReleaseLimit = "release-limit", OnNamespace,
        /// On a workload: the name of the Release that is running. Belay writes it together with
        /// the image.
        Release = "release", WrittenByBelay,
        /// On a workload: the containers that Belay follows, which the guard protects. Belay writes
        /// the list together with the image.
        Followed = "followed", WrittenByBelay,
        /// On a workload: `belay` has checked its chart, and has seen `no-hook` that an update
        /// would skip, or such a `hook`. The value is `not-seen` if `belay` could not tell. The
        /// first update of a Helm release waits for this annotation. The value ends with
        /// `,announces` if that `belay` announces its upgrades.
        Checked = "checked", WrittenByBelay,
        /// On a workload: the one whose settings the post-renderer has copied, or the workload
        /// itself if it has got only its group. On a migration's CronJob: the Job that it copies.
        CopiedFrom = "copied-from", WrittenByBelay,
        /// On a ReleaseTarget: the Helm release whose upgrades must be announced, and whether Belay
        /// has changed an image since Helm's last write. The operator writes it for the guard.
        Armed = "armed", WrittenByBelay,
        /// On a ReleaseTarget: the revision that Helm is about to store, and its migration. `belay`
        /// and `kubectl release rollback` write it for the guard.
        Announced = "announced", WrittenByBelay,
        /// On a workload: the images that ran before the last `helm upgrade`, those that a rollback
        /// of that upgrade may bring back, and those that `--accept-image` accepted. The
        /// post-renderer writes it, and the operator saves a copy on a Release.
        HelmUpgrade = "helm-upgrade", WrittenByBelay,
        /// On a workload: its resourceVersion when the admission policy of `helmGuard=keep` last
        /// kept Helm from changing an image.
        Kept = "kept", WrittenByBelay,
        /// On a Release, and on a workload whose settings have changed: a copy of the settings,
        /// from which Belay puts them back after `kubectl rollout undo`.
        Held = "held", WrittenByBelay,
        /// On a workload or a Namespace that has `hold`: who set the hold with `kubectl release`,
        /// when and why.
        HeldBy = "held-by", WrittenByBelay,
        /// On a workload whose settings the post-renderer copied from its pod template: why the
        /// copies are gone. It is `lost` after an upgrade without the post-renderer, and `left`
        /// after `kubectl release leave`.
        Copies = "copies", WrittenByBelay,
        /// On a Release: which versions are blocked, when a temporary block ends, and how often the
        /// version has failed or been rolled back.
        Blocked = "blocked", WrittenByBelay,
        /// On a Release: which attempt the workload's `allow` permits, and whether that is used up.
        Allowed = "allowed", WrittenByBelay,
        /// On a Release that has failed: how its pods did compared with the previous version's, and
        /// whether it is to blame.
        Comparison = "comparison", WrittenByBelay,
        /// On a Release: for each time that it was active, why it became active and which field
        /// manager replaced it.
        RunCauses = "run-causes", WrittenByBelay,
        /// On a ScaledObject: who has paused it.
        PauseOwner = "pause-owner", WrittenByBelay,
        /// On a ScaledObject: when the pause expires (RFC 3339).
        PauseExpires = "pause-expires", WrittenByBelay,
        /// On Belay's CRDs: the version of their schema.
        Schema = "schema", WrittenByBelay,
        /// On a Release or Rollback: a copy of its status, because restoring a backup drops the
        /// status. Belay reads the copy only if the object has no status.
        SavedStatus = "saved-status", WrittenByBelay,
        /// On a Release: the analysis templates that apply to its last activation, and their runs.
        Checks = "checks", WrittenByBelay,
        /// On a Rollback: what its driver changes, and how to undo that.
        Journal = "journal", WrittenByBelay,
        /// On a Release: the Job of its migration, and the result.
        Migration = "migration", WrittenByBelay,
        /// On a Release: the last ten holds and freezes that began while it was active.
        HoldLog = "hold-log", WrittenByBelay,
        /// On a Release: the last ten outages that began while it was active.
        OutageLog = "outage-log", WrittenByBelay,
        /// On a Release: who has rejected or allowed a version, or resumed the target, while it was
        /// active. It keeps the last twenty entries.
        Decisions = "decisions", WrittenByBelay,
        /// On a Release that Belay found running: the digests that its pods ran. On a Release of a
        /// mutable tag: the manifests of its image and the platforms that it lacks. It also lists
        /// later pushes of the same image, and the digest of the migration's image if that is a
        /// different one.
        Digests = "digests", WrittenByBelay,
        /// On a ReleaseTarget: when Belay first saw each tag that waits for `min-age`.
        Sightings = "sightings", WrittenByBelay,
        /// On the operator's Lease: how often the operator looks for new versions.
        /// `kubectl release status --for` uses it to know when the operator must have seen a push.
        PollInterval = "poll-interval", WrittenByBelay,
        /// On the operator's Lease: the version and the commit of the operator that holds it.
        Build = "build", WrittenByBelay,
        /// On the operator's Lease: the settings with which `kubectl release` predicts what the
        /// operator will do. They name no host, namespace or Secret.
        Settings = "settings", WrittenByBelay,
        /// On a workload: the last request of `kubectl release deploy`, and the operator's answer.
        Deploy = "deploy", WrittenByBelay,
        /// On a Release: who has chosen it with `kubectl release deploy` or `--accept-image`, and
        /// which kind of tags Belay follows while it runs.
        Chosen = "chosen", WrittenByBelay,
        /// On a ReleaseTarget: the last lines of the log of a version that has failed, in base64.
        FailureLog = "failure-log", WrittenByBelay,
        /// On a Release: a hash of the pod template with which it was last healthy.
        HealthyTemplate = "healthy-template", WrittenByBelay,
        /// On a workload: the images and replicas that its file had in the last pipe through
        /// `belay`, and the images that this run accepted. An apply without `belay` removes it, so
        /// a Release has a copy of the images.
        Piped = "piped", WrittenByBelay,
    }
}

impl AnnotationKey {
    /// The annotations that users set on a workload.
    pub fn of_workloads() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|key| key.is_set_on_workloads())
    }

    /// Whether users set this annotation on a workload.
    pub fn is_set_on_workloads(self) -> bool {
        matches!(self.row(), OnWorkload(_))
    }

    /// Whether only Belay's programs write this annotation.
    pub fn is_written_by_belay(self) -> bool {
        self.row() == WrittenByBelay
    }

    /// The annotations of one usage. For those of a workload, use [`Self::of_workloads`].
    pub(crate) fn with_usage(usage: Usage) -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(move |key| key.row() == usage)
    }

    /// Returns the annotation's default. Defaults are defined only here.
    pub fn default_value(self) -> DefaultValue {
        match self.row() {
            OnWorkload(default) => default,
            OnRelease | OnReleaseTarget | OnApplication | OnNamespace | WrittenByBelay => Absent,
        }
    }
}
