//! The lines of `status` for one target: the running and desired images, their owners, and what to
//! do next.

use belay_api::{
    AnnotationPrefix, Duration, Release,
    annotations::AnnotationKey,
    gates::WaitReason,
    reasons::{HealthyReason, TargetReadyReason},
    target::{ProgressingReason, TargetStatus},
};
use belay_engine::{
    annotations::Source,
    history::{has_ended, is_system, last_activation, reason},
    version::VersionId,
};
use jiff::{SignedDuration, Timestamp};

use crate::{
    facts::{
        age,
        diagnosis::{Diagnosis, Origin},
        history,
        live::{self, Live, LiveContainer, short_digest},
        obstacle::Reverted,
        pause,
        summary::Summary,
    },
    print::{Icon, Line, Paint, Style, width},
    read::{Fact, Snapshot, lease::Operators},
};

/// The column of a line's second part, if the first part leaves room.
const SECOND_COLUMN: usize = 44;
/// The column of the value after a label.
const VALUE_COLUMN: usize = 13;

/// Display options for a target.
#[derive(Debug, Clone)]
pub struct Options {
    pub now: Timestamp,
    /// Show timestamps instead of ages.
    pub absolute_time: bool,
    pub all_revisions: bool,
    /// Do not shorten anything.
    pub wide: bool,
    /// Set if suggested commands need `-n`.
    pub namespace: Option<String>,
    /// The value of `--annotation-prefix`.
    pub prefix: Option<AnnotationPrefix>,
    pub style: Style,
    /// The terminal's width, if the output goes to one.
    pub columns: Option<usize>,
}

impl Options {
    /// Formats a time as an age or a timestamp.
    pub fn age(&self, time: Timestamp) -> String {
        if self.absolute_time { seconds(time) } else { age::between(time, self.now) }
    }

    /// Like `age`, for use in a sentence: `3d ago`.
    pub fn ago(&self, time: Timestamp) -> String {
        if self.absolute_time { seconds(time) } else { format!("{} ago", self.age(time)) }
    }

    pub(super) fn line(&self, label: &str, first: Line, second: Line) -> Line {
        // A line without a label continues the previous one.
        let label = if label.is_empty() { String::new() } else { format!("{label}:") };
        let missing = VALUE_COLUMN.saturating_sub(width(&label)).max(1);
        let mut line = Line::new().dim(label).plain(" ".repeat(missing)).and(first);
        if !second.is_empty() {
            let used_columns = width(&line.plain_text(self.style));
            line = line
                .plain(" ".repeat(SECOND_COLUMN.saturating_sub(used_columns).max(3)))
                .and(second);
        }
        line.hanging(VALUE_COLUMN)
    }

    /// The lines about operators that do not run.
    pub(super) fn outages(&self, operators: &Operators) -> Vec<Line> {
        let lines = operators.outages().flat_map(|outage| {
            [
                ("Operator", Line::from((Paint::Warn, &*outage.fact))),
                ("See", outage.command.clone().into()),
            ]
        });
        lines.map(|(label, text)| self.line(label, text, Line::new())).collect()
    }
}

/// Formats a time as RFC 3339 in UTC, with whole seconds.
pub fn seconds(time: Timestamp) -> String {
    Timestamp::from_second(time.as_second()).unwrap_or(time).to_string()
}

/// A snapshot, with the derived values that all lines share.
pub struct TargetView<'s> {
    pub(super) snapshot: &'s Snapshot,
    pub(super) summary: Summary,
    pub(super) live: Option<Live>,
    pub(super) status: TargetStatus,
    pub(super) prefix: AnnotationPrefix,
}

impl<'s> TargetView<'s> {
    /// The snapshot should contain a ReleaseTarget.
    pub fn of(snapshot: &'s Snapshot, prefix: Option<&AnnotationPrefix>) -> Self {
        let status = snapshot.status().cloned();
        let prefix = snapshot.prefix(prefix);
        Self {
            summary: Summary::of(status.as_ref()),
            live: snapshot.workload().map(|workload| Live::of(workload, &prefix)),
            status: status.unwrap_or_default(),
            snapshot,
            prefix,
        }
    }

    pub(super) fn followed(&self) -> Vec<&LiveContainer> {
        let live = self.live.as_ref();
        live.map(|live| live.followed(&self.status.containers, &self.prefix)).unwrap_or_default()
    }

    fn releases(&self) -> Vec<&Release> {
        self.snapshot.releases.values().collect()
    }

    /// Returns the line about the KEDA pause, if there is one.
    pub(super) fn pause(&self, options: &Options) -> Option<Line> {
        let claim = self.status.pause.as_ref()?;
        let (end, is_over) = pause::end(claim, options.now);
        let paint = if is_over { Paint::Bad } else { Paint::Plain };
        let end = match (is_over, options.absolute_time) {
            (false, true) => format!("expires at {}", seconds(claim.expires.0)),
            _ => end,
        };
        Some(options.line("Pause", Line::from(pause::held(claim)), Line::new().with(paint, end)))
    }

    pub(super) fn header(&self, options: &Options) -> Line {
        let summary = &self.summary;
        let first = Line::from(format!("{}/{}", self.snapshot.namespace, self.snapshot.name));
        if self.snapshot.outage().is_some() {
            let word = Line::from((Paint::Warn, "Unknown ⚠"));
            return options.line("Target", first, word.plain(format!("  it was {}", summary.word)));
        }

        let reverted = self.reverted();
        let icon =
            if reverted.is_some() && summary.is_ready() { Icon::Warn } else { summary.icon() };
        let word = Line::new().with(icon.paint(), format!("{} {}", summary.word, icon.as_str()));
        let detail = match reverted {
            Some(reverted) if summary.is_ready() => reverted.line,
            Some(reverted) => format!("{}  {}", self.detail(options), reverted.line),
            None => self.detail(options),
        };

        let second = if detail.is_empty() { word } else { word.plain(format!("  {detail}")) };
        options.line("Target", first, second)
    }

    pub(super) fn reverted(&self) -> Option<Reverted> {
        Reverted::of(&self.snapshot.name, &self.status)
    }

    fn detail(&self, options: &Options) -> String {
        let summary = &self.summary;
        let age = summary.since.map(|since| options.age(since));
        let since = |words: &str| match &age {
            Some(since) if options.absolute_time => format!("{words}(since {since})"),
            Some(since) => format!("{words}({since})"),
            None => words.trim_end().to_owned(),
        };

        match summary.reason {
            Some(TargetReadyReason::Ready) => match summary.since {
                Some(time) => format!("(since {})", options.age(time)),
                None => String::new(),
            },
            Some(TargetReadyReason::Progressing) => self.progress(options),
            Some(TargetReadyReason::Stalled) => {
                let word = summary.stalled.as_ref().map(|cause| cause.word.as_str());
                since(&format!("{}  ", word.unwrap_or_default()))
            }
            Some(TargetReadyReason::Held) => {
                let at = match self.status.hold.as_deref() {
                    None | Some("true") => String::new(),
                    Some(tag) => format!("at {tag}  "),
                };
                let progress = if summary.progressing.is_some() {
                    format!(", {}", self.progress(options))
                } else {
                    String::new()
                };
                format!("{}{progress}", since(&at))
            }
            _ => since(""),
        }
    }

    /// Describes a rollout's progress: `2 of 4 updated, 41s of 10m`.
    pub fn progress(&self, options: &Options) -> String {
        let updated = self.live.as_ref().map(|live| {
            let replicas = live.replicas;
            let updated = if replicas.is_observed { replicas.updated } else { 0 };
            format!("{updated} of {} updated", replicas.wanted)
        });

        let cause = self.summary.progressing.as_ref();
        let word = cause.map(|cause| cause.word.clone());
        let first = match cause.and_then(|cause| cause.reason) {
            Some(ProgressingReason::Rolling) => updated.or(word),
            Some(ProgressingReason::FirstSight) => Some("new to Belay".to_owned()),
            // The Rollback's timeout would look like the time that is left to bake.
            Some(ProgressingReason::RollingBack) if self.is_baking() => {
                return "RollingBack, baking".to_owned();
            }
            Some(
                ProgressingReason::ImagePullFailed
                | ProgressingReason::Unschedulable
                | ProgressingReason::QuotaExceeded
                | ProgressingReason::AdmissionDenied
                | ProgressingReason::RollingBack,
            ) => {
                let parts: Vec<String> = word.into_iter().chain(updated).collect();
                Some(parts.join(", "))
            }
            _ => word,
        };

        let parts: Vec<String> = first.into_iter().chain(self.waiting(options)).collect();
        parts.join(", ")
    }

    /// Whether the wanted Release runs, and only its bake is left.
    fn is_baking(&self) -> bool {
        let wanted = self.status.wanted.as_ref().and_then(|wanted| wanted.release.as_ref());
        let healthy = self.active().and_then(|active| reason(active, "Healthy"));
        wanted == self.status.active.as_ref() && healthy == Some(HealthyReason::Baking)
    }

    fn waiting(&self, options: &Options) -> Option<String> {
        let waiting = self.status.waiting.as_ref()?;
        let until = waiting.until.as_ref()?.0;
        if options.absolute_time {
            return Some(format!("{} until {}", waiting.reason, seconds(until)));
        }
        if let Some(WaitReason::Deadline) = waiting.reason.known() {
            let deadline = self.deadline();
            let started = until.saturating_sub(deadline).unwrap_or(until);
            let elapsed = age::human(options.now.duration_since(started).max(SignedDuration::ZERO));
            return Some(format!("{elapsed} of {}", age::human(deadline)));
        }
        let left = until.duration_since(options.now).max(SignedDuration::ZERO);
        if waiting.reason.known() == Some(WaitReason::RollbackTimeout) {
            return Some(format!("times out in {}", age::human(left)));
        }
        Some(format!("{} left", age::human(left)))
    }

    /// Returns the progress deadline, by the same rule as the operator.
    fn deadline(&self) -> SignedDuration {
        let live = self.live.as_ref();
        let annotated = live
            .and_then(|live| live.annotation(&self.prefix, AnnotationKey::Deadline))
            .and_then(|text| text.parse::<Duration>().ok())
            .and_then(|duration| i64::try_from(duration.as_secs()).ok());
        let of_workload = live
            .and_then(|live| live.progress_deadline)
            .filter(|seconds| *seconds < i32::MAX.into());
        SignedDuration::from_secs(annotated.or(of_workload).unwrap_or(600))
    }

    pub(super) fn target(&self, options: &Options) -> Line {
        let recorded = self.status.workload.as_ref();
        let name = recorded.map(|recorded| {
            crate::print::object::name(&recorded.api_version, &recorded.kind, &recorded.name)
        });
        match (&self.live, &self.snapshot.workload) {
            (Some(live), _) if !live.has_replicas() => {
                options.line("Workload", live.resource.clone().into(), Line::new())
            }
            (Some(live), _) => {
                let replicas = live.replicas;
                let mut numbers = format!("{}/{} available", replicas.available, replicas.wanted);
                if let Some(revision) = &live.revision {
                    numbers.push_str(", revision ");
                    numbers.push_str(revision);
                }
                options.line("Workload", live.resource.clone().into(), numbers.into())
            }
            (None, workload) => {
                let gone = Line::from((Paint::Bad, "does not exist"));
                let state = workload.why().map_or(gone, |why| unknown(why.describe()));
                options.line("Workload", name.unwrap_or_default().into(), state)
            }
        }
    }

    pub(super) fn images(&self, options: &Options) -> Vec<Line> {
        let Some(live) = &self.live else {
            return self.status_image(options).into_iter().collect();
        };
        let followed = self.followed();
        if followed.is_empty() {
            let text = "no container is named to follow";
            return vec![options.line("Image", Line::new().with(Paint::Warn, text), Line::new())];
        }

        let mut lines = Vec::new();
        for (index, container) in followed.into_iter().enumerate() {
            let label = if index == 0 { "Image" } else { "" };
            let first = self.image(container, options);
            lines.push(options.line(label, first, owners(live, container)));
        }
        lines
    }

    /// Shows the image from the ReleaseTarget's status, if the workload cannot be read.
    fn status_image(&self, options: &Options) -> Option<Line> {
        if matches!(self.snapshot.workload, Fact::Known(_)) {
            return None;
        }
        let current = self.status.current.as_ref()?;
        let image = current.image.clone()?;
        let digest = current.digest.as_deref().filter(|_| !image.contains('@'));
        let digest = digest.map(|digest| format!(" @{}", short_digest(digest)));
        let first = format!("{image}{}", digest.unwrap_or_default());
        let second = Line::new().plain("owner: ").with(Paint::Warn, "unknown");
        Some(options.line("Image", first.into(), second))
    }

    /// Formats the image as `app  ghcr.io/acme/web:1.9.2 @sha256:4f1c…a9`, or as a change of tags.
    fn image(&self, container: &LiveContainer, options: &Options) -> Line {
        let name = format!("{}  ", container.name);
        let running = container.tag();

        if let Some((from, to)) = self.version_change(container) {
            let [from, to] = [&from, &to].map(|version| self.labelled(version, version));
            return Line::from(format!("{name}{from} → {to}"));
        }
        if self.summary.progressing.is_none()
            && let Some(wanted) = self.wanted_instead(container)
        {
            let [running, wanted] =
                [running.as_str(), wanted].map(|version| self.labelled(version, version));
            return Line::from(format!("{name}wanted {wanted}, live {running}"));
        }

        let digest = self.status.current.as_ref().and_then(|current| current.digest.clone());
        let digest = digest.filter(|_| !container.image.contains('@')).map(|digest| {
            format!(" @{}", if options.wide { digest } else { short_digest(&digest) })
        });

        let image = match container.image.split_once('@') {
            Some((image, _)) if VersionId::from(running.as_str()).is_digest() => {
                let digest = running.split_once('@').map_or("", |(_, digest)| digest);
                let short = format!("{image}@{digest}");
                self.labelled(&running, if options.wide { &container.image } else { &short })
            }
            Some((image, digest)) if !options.wide => {
                format!("{image} @{}", short_digest(digest))
            }
            _ => container.image.clone(),
        };
        Line::from(format!("{name}{image}{}", digest.unwrap_or_default()))
    }

    /// `text`, followed by the label of `version` if it has one.
    fn labelled(&self, version: &str, text: &str) -> String {
        let mut releases = self.snapshot.releases.values();
        match releases.find(|release| belay_engine::history::tag(release) == version) {
            Some(release) => history::Entry::of(release, [].into_iter()).labelled(text),
            None => text.to_owned(),
        }
    }

    /// Formats the first container's change of tags, for logs: `1.9.2 -> 2.0.0`.
    pub(super) fn change(&self) -> Option<String> {
        let (from, to) = self.version_change(self.first_followed()?)?;
        Some(format!("{from} -> {to}"))
    }

    fn wanted_instead(&self, container: &LiveContainer) -> Option<&str> {
        self.status.wanted.as_ref()?.tag.as_deref().filter(|wanted| *wanted != container.tag())
    }

    /// The old and the new version of the rollout in progress. It is `None` if there is no rollout,
    /// or if it is unclear which version is the new one.
    fn version_change(&self, container: &LiveContainer) -> Option<(String, String)> {
        let progress = self.summary.progressing.as_ref()?.reason;
        let Some(wanted) = self.wanted_instead(container) else {
            return Some((self.tag_before(container)?, container.tag()));
        };

        // The operator changes the image before the status. For a moment, the status therefore
        // still wants the Release that is being left.
        let release = self.status.wanted.as_ref()?.release.as_ref();
        let is_repair = matches!(
            progress,
            Some(ProgressingReason::ImageReverted | ProgressingReason::Restoring)
        );
        let is_status_behind =
            release.is_some() && release == self.status.active.as_ref() && !is_repair;
        if is_status_behind || self.stale_note().is_some() {
            return None;
        }
        Some((container.tag(), wanted.to_owned()))
    }

    fn active(&self) -> Option<&Release> {
        self.snapshot.active_release()
    }

    /// Who asked for the Rollback that is under way or brought the active Release back, and why.
    pub(super) fn rollback(&self, diagnosis: &Diagnosis, options: &Options) -> Option<Line> {
        let origin = diagnosis.cause.as_ref().map(|cause| &cause.origin);
        if let Some(why) = &diagnosis.rolled_back
            && origin != Some(&Origin::Rollback)
        {
            return Some(options.line("Rollback", why.as_str().into(), Line::new()));
        }

        let rollbacks = &self.snapshot.rollbacks;
        let pending = rollbacks.values().find(|rollback| !has_ended(rollback));
        let rollback = pending.or_else(|| {
            let active = self.active()?;
            history::rollback_to(active, last_activation(active)?, rollbacks.values().rev())
        })?;
        let signature = history::signature(rollback);
        // Leave the line out if the line with the cause already says the same.
        if let Some(cause) = &diagnosis.rolled_back
            && (is_system(rollback) || cause.ends_with(&signature))
        {
            return None;
        }
        Some(options.line("Rollback", signature.into(), Line::new()))
    }

    /// Returns the container's tag before the rollout. That is the tag of the active Release until
    /// the operator has recorded the rollout, and of the previous Release afterwards.
    fn tag_before(&self, container: &LiveContainer) -> Option<String> {
        let name = container.name.to_string();
        let source = self.live.as_ref()?.source(&self.prefix);
        let other_tag = |release: &Release| {
            let image =
                release.status.as_ref()?.images.iter().find(|image| image.container == name)?;
            Some(live::version(image.stored.as_deref().unwrap_or(&image.asked), source.as_ref()))
                .filter(|before| *before != container.tag())
        };
        let active = self.active()?;
        other_tag(active).or_else(|| other_tag(history::before(&self.releases(), active)?))
    }

    pub(super) fn source(&self, options: &Options) -> Option<Line> {
        let live = self.live.as_ref()?;
        let repo = live.annotation(&self.prefix, AnnotationKey::Repo);
        let text = match (repo, live.annotation(&self.prefix, AnnotationKey::Range)) {
            (Some(repo), Some(range)) => format!("{}, range {range}", Source::describe(repo)),
            (Some(repo), None) if repo.starts_with("oci://") => Source::describe(repo),
            (Some(repo), None) => format!("GitHub {repo}, latest release"),
            (None, _) => format!("none: the annotation {}/repo is gone", self.prefix),
        };
        let mode = if live.is_observed(&self.prefix) { " (observe mode: no updates)" } else { "" };
        Some(options.line("Source", (text + mode).into(), Line::new()))
    }

    pub(super) fn first_followed(&self) -> Option<&LiveContainer> {
        self.followed().into_iter().next()
    }

    pub(super) fn last_change(&self, options: &Options) -> Vec<Line> {
        let Some(active) = self.active() else { return Vec::new() };
        let Some(last) = last_activation(active) else { return Vec::new() };
        let name = active.metadata.name.clone().unwrap_or_default();
        let entry = history::Entry::of(active, [].into_iter());
        let before = history::before(&self.releases(), active)
            .map(|before| history::Entry::of(before, [].into_iter()).tag);
        let change = match before.filter(|before| *before != entry.tag) {
            Some(before) => format!("{before} → {}", entry.tag),
            None => format!("{} found running", entry.tag),
        };

        let took = entry.took.map(|took| format!("   took {}", age::human(took)));
        let text = format!(
            "{change}   {}{}   by release {name}",
            options.ago(last.start_time.0),
            took.unwrap_or_default()
        );
        vec![Line::new(), options.line("Last change", text.into(), Line::new())]
    }
}

fn owners(live: &Live, container: &LiveContainer) -> Line {
    if !live.has_owners {
        return Line::new().plain("owner: ").and(unknown("the object has no managedFields"));
    }
    let mut line = Line::new().plain("owner: ");
    if container.owners.is_empty() {
        line = line.with(Paint::Warn, "nobody");
    }
    for (index, manager) in container.managers().into_iter().enumerate() {
        if index > 0 {
            line = line.plain(", ");
        }
        line = line.with(Paint::manager(manager), manager);
    }
    if container.owners.is_empty() || container.is_owned_by(&live.operator) {
        return line;
    }
    line.plain(format!(", not {}", live.operator))
}

pub(super) fn unknown(why: &str) -> Line {
    Line::new().with(Paint::Warn, format!("unknown: {why}"))
}
