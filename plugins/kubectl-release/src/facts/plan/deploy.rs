//! Previews a request of `deploy`, and tells how far an accepted one has come.

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    target::{Gate, StalledReason},
};
use belay_engine::{
    annotations::annotation,
    deploy::{Chosen, DeployRequest, Refusal},
    history::{self, has_finished_rollout, must_roll_back},
    observed::{Fact, Observed, SourceAnswer},
    plan::{DeployForecast, foresee_deploy, why_request_is_closed},
    selection::{ListedVersion, Pin, Versions},
    settings::Settings,
    version::VersionId,
};
use jiff::Timestamp;

use super::engine_input;
use crate::{
    facts::{live::LiveWorkload, summary::TargetSummary},
    read::Snapshot,
};

/// How far one member has come with a chosen version.
#[derive(Debug, PartialEq, Eq)]
pub enum DeployProgress {
    UnderWay,
    Healthy,
    Failed(String),
}

/// The targets that a request is for: one, or all members of a group.
#[derive(Clone, Copy)]
pub struct Members<'a> {
    pub all: &'a [Snapshot],
    pub is_frozen: bool,
    pub prefix: &'a AnnotationPrefix,
    pub now: Timestamp,
}

impl Members<'_> {
    /// Predicts what the operator will make of the tag `typed` for one member.
    pub fn preview(self, member: &Snapshot, typed: &str) -> Result<DeployForecast, Refusal> {
        let (observed, settings) = self.engine_input(member)?;
        foresee_deploy(&observed, &settings, self.now, typed)
    }

    pub fn request_on(self, member: &Snapshot) -> Option<DeployRequest> {
        DeployRequest::parse(annotation(
            &member.workload()?.metadata,
            self.prefix,
            AnnotationKey::Deploy,
        )?)
    }

    /// Why the request with this `id` will not begin an update on the member.
    pub fn why_closed(self, member: &Snapshot, id: &str) -> Option<&'static str> {
        let (observed, settings) = self.engine_input(member).ok()?;
        why_request_is_closed(&observed, &settings, self.now, id)
    }

    /// How far the member has come with `version`, for which the request `id` has asked.
    pub fn progress(self, member: &Snapshot, version: &str, id: &str) -> DeployProgress {
        let summary = TargetSummary::from_status(member.status());
        let Some(release) =
            member.releases.values().find(|release| history::tag(release) == version)
        else {
            return DeployProgress::UnderWay;
        };

        // A member that ran the version before the request has no record of that request.
        let run = match Chosen::from_release(release, self.prefix)
            .filter(|chosen| chosen.request == id)
        {
            Some(chosen) => chosen.run(release),
            None => history::last_activation(release),
        };
        if let Some(run) = run {
            return if must_roll_back(release) || run.end_time.is_some() {
                let cause = history::analysis_failure(release).or(run.message.as_deref());
                DeployProgress::Failed(
                    cause.unwrap_or("it was replaced before it was healthy").to_owned(),
                )
            } else if has_finished_rollout(release) {
                DeployProgress::Healthy
            } else {
                DeployProgress::UnderWay
            };
        }

        if let Some(why) = self.why_closed(member, id) {
            return DeployProgress::Failed(why.to_owned());
        }
        let wanted = member.status().and_then(|status| status.wanted.as_ref()?.release.as_deref());
        match summary.stalled {
            Some(stall)
                if wanted == Some(history::name(release))
                    && stall.reason.is_some_and(stops_the_update) =>
            {
                DeployProgress::Failed(format!("{}; Belay keeps trying for an hour", stall.message))
            }
            _ => DeployProgress::UnderWay,
        }
    }

    fn engine_input(self, member: &Snapshot) -> Result<(Observed, Settings), Refusal> {
        let unreadable =
            || Refusal::other(format!("the workload of {} cannot be read", member.name));
        let live =
            LiveWorkload::from_object(member.workload().ok_or_else(unreadable)?, self.prefix);
        let mut observed = engine_input::to_observed(member, self.all, self.prefix, self.now)
            .map_err(|_| unreadable())?;

        observed.rollbacks = Fact::known(member.rollbacks.values().cloned().collect(), self.now);
        observed.source =
            Fact::known(SourceAnswer::from_tags(known_versions(member, self.now)), self.now);
        if let Fact::Known { value: neighbours, .. } = &mut observed.neighbours {
            let candidates = member.status().into_iter().flat_map(|status| &status.candidates);
            let failed = candidates
                .filter(|candidate| candidate.known_gate() == Some(Gate::FailedElsewhere));
            neighbours.failed_elsewhere = failed.map(|candidate| candidate.tag.clone()).collect();
            neighbours.is_frozen = self.is_frozen;
        }
        Ok((observed, engine_input::assumed_settings(&live, self.prefix)))
    }
}

fn stops_the_update(stall: StalledReason) -> bool {
    use StalledReason::{ApplyRefused, FieldConflict, MigrationCannotStart};

    matches!(stall, ApplyRefused | FieldConflict | MigrationCannotStart)
}

/// The published versions, as far as the status shows them. The plugin does not read the source.
fn known_versions(member: &Snapshot, now: Timestamp) -> Versions {
    let mut items = Vec::new();
    for candidate in member.status().into_iter().flat_map(|status| &status.candidates) {
        let tag = VersionId::from(candidate.tag.as_str());
        let digest = tag.split_once('@').filter(|_| tag.is_digest());
        let gate = candidate.known_gate();
        items.push(ListedVersion {
            pin: digest.map(|(_, digest)| Pin { digest: digest.to_owned(), since: now }.into()),
            draft: gate == Some(Gate::Draft),
            prerelease: gate == Some(Gate::Prerelease),
            tag,
            ..ListedVersion::default()
        });
    }

    let latest = items.iter().find(|listed| !listed.draft && !listed.prerelease);
    Versions { latest: latest.map(|listed| listed.tag.to_string()), items, truncated: false }
}
