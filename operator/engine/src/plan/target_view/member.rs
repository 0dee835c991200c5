//! Answers questions about another member of the group, from that member's stored objects.

use belay_api::{
    Release,
    target::{CandidateStatus, Gate, StalledReason, WaitReason, Wanted},
};

use crate::{
    annotations::{Source, TargetSettings},
    group::{MemberSummary, Peer},
    history::{
        has_ended, has_finished_rollout, is_refused, is_same, is_same_tag, last_activation, name,
        open_activation, previous_release, tag,
    },
    observed::DryRun,
    plan::target_view::{StoredConditions, Target},
    stored::{
        allowed::block_id,
        blocked::{Block, MIGRATION_ORDINAL},
        deploy::DeployRequest,
        migration::MigrationRecord,
    },
};

/// Another member of the target's group.
pub(crate) struct Member<'a> {
    pub(crate) name: &'a str,
    /// Its settings, or `None` if its annotations are invalid.
    pub(crate) settings: Option<&'a TargetSettings>,
    pub(crate) active: Option<&'a Release>,
    /// The version of its live image, if it has no active Release.
    pub(crate) unrecorded_version: Option<String>,
    /// The blocks in force, each with the Release that carries it. One that `allow` has since
    /// overridden on the active Release is left out.
    pub(crate) blocks: Vec<(&'a Release, &'a Block)>,
    /// Its objects, as the operator has read them.
    pub(crate) observed: &'a Peer,
    /// What has been worked out from those objects, once for the whole group.
    pub(crate) summary: &'a MemberSummary,
    /// The conditions of its ReleaseTarget.
    pub(crate) conditions: StoredConditions<'a>,
    /// The request of `deploy` that it has accepted, unless that has expired.
    request: Option<&'a DeployRequest>,
}

impl<'a> Member<'a> {
    pub(crate) fn new(target: &Target<'a>, observed: &'a Peer) -> Self {
        let summary = observed.summary(target.operator);
        let settings = summary.settings.as_deref();
        let active = summary.active.as_deref();

        let mut blocks = Vec::new();
        for (release, block) in &summary.blocks {
            let is_retried = active.is_some_and(|active| is_same(active, release))
                && open_activation(release).is_some_and(|run| run.ordinal != block.ordinal);
            if block.is_in_effect_at(target.now) && !is_retried {
                blocks.push((&**release, block));
            }
        }

        let unrecorded_version = if active.is_none()
            && let Some(settings) = settings
            && let Some(container) = settings.containers.first()
            && let Some(live) = observed.workload.image(container)
        {
            Some(target.version_of_image(live).tag)
        } else {
            None
        };

        let request = summary.request.as_deref().filter(|request| {
            request.acceptance().is_some_and(|accepted| {
                target.now < request.expires()
                    || target.group.update_starts.contains_key(accepted.version.as_str())
            })
        });

        // All members share that stall. It must neither keep them from the update that ends it, nor
        // make them quote each other without end.
        let mut conditions = StoredConditions::new(observed.status.as_ref());
        conditions.stall.take_if(|stall| stall.reason == Some(StalledReason::GroupSplit));

        Self {
            name: &summary.name,
            settings,
            active,
            unrecorded_version,
            blocks,
            observed,
            summary,
            conditions,
            request,
        }
    }

    pub(crate) fn follows(&self, repo: &Source) -> bool {
        self.settings.is_some_and(|settings| settings.repo == *repo)
    }

    /// Its active Release. If its workload now names the mutable tag without a digest, this is the
    /// Release that ran last.
    pub(crate) fn active_or_replaced(&self) -> Option<&'a Release> {
        if self.active.is_some() {
            return self.active;
        }

        let settings = self.settings?;
        let live = self.observed.workload.image(settings.containers.first()?)?;
        if !settings.repo.is_unpinned(live) {
            return None;
        }

        self.releases()
            .filter_map(|release| Some((release, last_activation(release)?)))
            .max_by_key(|(_, run)| run.start_time.0)
            .map(|(release, _)| release)
    }

    /// The version that it runs, whether or not that has a Release.
    pub(crate) fn version(&self) -> Option<&str> {
        self.active.map(tag).or(self.unrecorded_version.as_deref())
    }

    /// Whether it has ever run this version. A member that has rolled back to the version has run
    /// it too, even if the other members no longer see its Release.
    pub(super) fn has_run(&self, version: &str) -> bool {
        let mut destinations =
            self.summary.blocks.iter().filter_map(|(_, block)| block.to.as_ref());
        self.release(version).and_then(last_activation).is_some()
            || destinations.any(|destination| destination.tag == version)
    }

    /// Whether any Release has been active on its workload.
    pub(crate) fn has_history(&self) -> bool {
        let mut workloads =
            self.releases().filter_map(|release| last_activation(release)?.workload.as_ref());
        self.active.is_some()
            || workloads.any(|workload| workload.uid == self.observed.workload.uid)
    }

    /// Its Releases that have a record of a migration, each with that record.
    pub(crate) fn migrations(
        &self,
    ) -> impl Iterator<Item = (&'a Release, &'a MigrationRecord)> + use<'a> {
        self.summary.migrations.iter().map(|(release, record)| (&**release, record))
    }

    /// The other operator that follows this member, if there is one. This operator cannot see that
    /// one's dry runs.
    pub(crate) fn other_operator(&self, this_instance: &str) -> Option<&'a str> {
        let instance = self.observed.status.as_ref()?.instance.as_deref()?;
        if instance == this_instance { None } else { Some(instance) }
    }

    pub(crate) fn is_cron_job(&self) -> bool {
        self.observed.workload.is_cron_job()
    }

    pub(crate) fn has_pods(&self) -> bool {
        self.observed.workload.has_pods()
    }

    /// A Release from before GitHub listed the version may lack the `v` of its name.
    pub(crate) fn runs(&self, version: &str) -> bool {
        self.active.is_some_and(|active| is_same_tag(tag(active), version))
    }

    /// Whether its rollback from `left` went further back than to the version that it ran before,
    /// for example because that image is gone.
    pub(crate) fn has_skipped(&self, left: &Release, block: &Block) -> bool {
        let Some(to) = &block.to else { return false };
        let Some(settings) = self.settings else { return false };
        let Some(previous) = previous_release(left) else { return false };
        // The block of a failed migration has an ordinal of its own, because a migration comes
        // before any activation.
        block.ordinal != MIGRATION_ORDINAL && to.tag.release_name(&settings.target) != previous
    }

    /// Whether it runs `version`, or is going back to it.
    pub(crate) fn runs_or_returns_to(&self, version: &str) -> bool {
        self.runs(version) || self.blocks.iter().any(|(_, block)| block.went_back_to(version))
    }

    /// Whether it still has to move to `tag`, or to record that it has. A version that Helm or a
    /// person has set may have no Release, and such a member is not behind. But one whose status
    /// wants `tag` is in the middle of that update, even if its workload has the image already.
    pub(crate) fn is_behind(&self, tag: &str) -> bool {
        !self.runs(tag) && (self.unrecorded_version.as_deref() != Some(tag) || self.wants(tag))
    }

    /// Whether it runs `tag` and is healthy. A version without a Release gets no verdict, so
    /// its finished rollout counts.
    pub(crate) fn has_finished_rollout_of(&self, tag: &str) -> bool {
        let Some(active) = self.active else {
            return !self.is_behind(tag) && self.observed.workload.rollout.is_settled();
        };
        self.runs(tag) && has_finished_rollout(active)
    }

    /// The member's Releases for which [`Peer::is_release_needed`] holds, and the one that its
    /// status names as `wanted`.
    pub(crate) fn releases(&self) -> impl Iterator<Item = &'a Release> + use<'a> {
        self.observed.releases.iter().map(|release| &**release)
    }

    pub(crate) fn release(&self, version: &str) -> Option<&'a Release> {
        self.releases().find(|release| tag(release) == version)
    }

    /// The accepted dry run of its update to `tag`, unless its workload has changed since.
    pub(crate) fn dry_run(&self, target: &Target<'a>, tag: &str) -> Option<&'a DryRun> {
        let release = self.release(tag)?;
        let dry_run = target.observed.automation.dry_runs.get(self.name)?;
        let is_current =
            dry_run.is_for(&self.observed.workload) && dry_run.intent.release == name(release);
        is_current.then_some(dry_run)
    }

    /// Whether it has blocked `tag`, but its annotation `allow` lets it try that version once more.
    pub(crate) fn may_retry(&self, tag: &str) -> bool {
        self.blocks
            .iter()
            .any(|(_, block)| block.from.tag == tag && self.allow_overrides(block, tag))
    }

    pub(crate) fn waits_for_migration(&self) -> bool {
        let mut candidates = self.observed.status.iter().flat_map(|status| &status.candidates);
        candidates.any(|candidate| candidate.known_gate() == Some(Gate::WaitingForMigration))
    }

    pub(crate) fn is_rollback_refused(&self) -> bool {
        self.observed.rollback.as_deref().is_some_and(is_refused)
    }

    pub(crate) fn is_rolling_back(&self) -> bool {
        self.observed.rollback.as_ref().is_some_and(|rollback| !has_ended(rollback))
    }

    /// Its accepted request of `deploy`, if that is for this version.
    pub(crate) fn request_for(&self, tag: &str) -> Option<&'a DeployRequest> {
        self.request
            .filter(|request| request.acceptance().is_some_and(|accepted| accepted.version == tag))
    }

    /// Whether its annotation `allow`, or `deploy --force`, lets it try `tag` in spite of this
    /// block.
    pub(crate) fn allow_overrides(&self, block: &Block, tag: &str) -> bool {
        if self.request_for(tag).is_some_and(|request| request.overrides(block)) {
            return true;
        }
        let Some(allow) = self.unused_allow() else { return false };

        // The member may have written a new block, and not yet recorded that this ends `allow`.
        let is_later = self.summary.allow_record.as_ref().is_some_and(|record| {
            record.value == allow && !record.blocks.contains(&block_id(self.name, block))
        });
        // `allow` may name the version by its image tag, which the member's status shows.
        let names_image_tag = self.wants(tag)
            && self.wanted().and_then(|wanted| wanted.tag.as_deref()) == Some(allow);
        (allow == tag || names_image_tag) && !is_later
    }

    /// The value of its annotation `allow`, until that is used up.
    pub(crate) fn unused_allow(&self) -> Option<&'a str> {
        let allow = self.settings?.allow.as_deref()?;
        let record = self.summary.allow_record.as_ref();
        (!record.is_some_and(|record| record.has_used_up(allow))).then_some(allow)
    }

    fn wanted(&self) -> Option<&'a Wanted> {
        self.observed.status.as_ref()?.wanted.as_ref()
    }

    /// Whether its status names the Release of `tag` as wanted, which it does only after it has
    /// checked the image.
    pub(crate) fn wants(&self, tag: &str) -> bool {
        let wanted = self.wanted().and_then(|wanted| wanted.release.as_deref());
        self.release(tag).is_some_and(|release| wanted == Some(name(release)))
    }

    /// Whether its status says that its image for `tag` exists, and that it waits only for the
    /// group, the migration or the limit on concurrent rollouts.
    pub(crate) fn is_ready_for(&self, tag: &str) -> bool {
        let Some(candidate) = self.candidate(tag) else { return false };
        if !self.wants(tag) {
            return false;
        }

        match &candidate.gate {
            // A failed migration of an earlier release does not keep the member from taking this
            // release.
            None => {
                // A version that a person has named needs neither the source nor a healthy start.
                let is_named = self.request_for(tag).is_some();
                let is_stalled = self.conditions.stall.is_some_and(|stall| match stall.reason {
                    Some(StalledReason::MigrationFailed) => false,
                    Some(StalledReason::SourceUnavailable | StalledReason::Broken) => !is_named,
                    _ => true,
                });
                !is_stalled && self.failed_write().is_none()
            }
            Some(gate) => gate.known().is_some_and(|gate| !gate.holds_group()),
        }
    }

    /// Why the member does not run `tag`, as `: CAUSE` for the end of a message. It is empty if the
    /// member's status does not say.
    pub(crate) fn cause_suffix(&self, tag: &str) -> String {
        self.cause(tag).map(|cause| format!(": {cause}")).unwrap_or_default()
    }

    /// Why the member does not run `tag`. Its messages about waiting for the group are left out,
    /// because members would otherwise quote each other without end.
    fn cause(&self, tag: &str) -> Option<&'a str> {
        if let Some(candidate) = self.candidate(tag)
            && !matches!(candidate.known_gate(), None | Some(Gate::WaitingForGroup | Gate::Lower))
            && let Some(message) = &candidate.message
        {
            return Some(message);
        }
        self.failed_write().or(self.conditions.stall.map(|stall| stall.message))
    }

    /// The error of an apply that the member is waiting to retry.
    fn failed_write(&self) -> Option<&'a str> {
        let waiting = self.observed.status.as_ref()?.waiting.as_ref()?;
        let progress = self.conditions.progress?;
        (waiting.reason.known() == Some(WaitReason::ApiBackoff)).then_some(progress.message)
    }

    fn candidate(&self, tag: &str) -> Option<&'a CandidateStatus> {
        self.observed.status.as_ref()?.candidates.iter().find(|candidate| candidate.tag == tag)
    }
}
