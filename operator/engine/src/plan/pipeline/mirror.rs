//! The status of a Release follows the annotations that a pipeline writes.
//!
//! When a Release turns active, Belay removes the annotation `active` from the previous one. So a
//! pipeline never has to remove it, and Belay notices when a pipeline sets it on an older Release again.

use belay_api::{
    Release,
    annotations::AnnotationKey::{
        self, Active, DeploymentEndTime, DeploymentStartTime, PreviousRelease,
    },
    conditions::{
        ConditionStatus::{False, True, Unknown},
        ReleaseState, find,
    },
    gates::Verdict,
    limits::clip,
    reasons::{
        ActiveReason, AnnotationsValidReason, HealthyReason, ReleaseReadyReason,
        RollbackRequiredReason,
    },
    release::{Progress, ReleaseStatus},
    target::EventReason,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{Pipeline, by_age};
use crate::{
    history::{analysis_failure, created, is_same, last_activation, name, open_activation, tag},
    plan::{
        Precondition, Step,
        common::{
            analysis::analysis_started,
            objects::{put, update_release},
        },
        findings::Findings,
        record::activate,
    },
    stored,
    time::whole_second,
};

pub(super) fn mark_active(release: &Release, active: bool) -> Step {
    Step::MarkActive {
        name: name(release).to_owned(),
        from: Precondition::of(&release.metadata),
        active,
    }
}

impl Pipeline<'_> {
    /// Ends an activation before it begins the next, so that at most one Release is ever active.
    pub(super) fn mirror(&self, findings: &mut Findings) -> Option<Step> {
        let all = || self.history.releases.iter().copied();
        let claims = |one: &Release| self.history.annotation(one, Active) == Some("true");
        // Releases that turned active while the operator was down are activated in order.
        let next =
            all().filter(|one| claims(one) && open_activation(one).is_none()).min_by_key(|one| {
                let created = created(&one.metadata);
                (self.ended(one).or(created), created, name(one))
            });
        let stays = |one: &Release| claims(one) && next.is_none() && self.history.is_active(one);
        if let Some(old) = all().find(|one| open_activation(one).is_some() && !stays(one)) {
            if claims(old) {
                return Some(mark_active(old, false));
            }
            return update_release(old, |status| self.end(old, next, status));
        }
        if let Some(next) = next {
            findings.event(EventReason::Active, format!("{} is active", tag(next)));
            return update_release(next, |status| {
                self.begin(next, status);
                self.copy_annotations(next, status);
            });
        }
        all().find_map(|release| {
            update_release(release, |status| self.copy_annotations(release, status))
        })
    }

    /// Whether the pipeline has announced a deployment and not its end.
    pub(super) fn is_deploying(&self, release: &Release) -> bool {
        let has = |key| self.history.annotation(release, key).is_some();
        has(DeploymentStartTime) && !has(DeploymentEndTime)
    }

    /// When its deployment last ended, as the pipeline says.
    pub(super) fn ended(&self, release: &Release) -> Option<Timestamp> {
        self.time(release, DeploymentEndTime).ok().flatten()
    }

    pub(super) fn time(
        &self,
        release: &Release,
        key: AnnotationKey,
    ) -> Result<Option<Timestamp>, String> {
        let Some(text) = self.history.annotation(release, key) else { return Ok(None) };
        let time = text.parse().ok().filter(|time: &Timestamp| time.as_second() >= 5);
        time.map(Some).ok_or_else(|| {
            let key = self.history.settings.prefix.key(key);
            format!("{key}: {:?}: expected a time such as 2026-01-31T12:00:00Z", clip(text, 100))
        })
    }

    fn begin(&self, release: &Release, status: &mut ReleaseStatus) {
        let (history, now) = (&self.history, self.history.now);
        let named =
            history.annotation(release, PreviousRelease).and_then(|one| history.release(one));
        // Times are whole seconds and may tie, so prefer the Release whose last activation says that
        // this one replaced it.
        let is_predecessor = |one: &Release| {
            last_activation(one)
                .map(|last| last.message == Some(stored::replaced_by(name(release))))
        };
        let ran = history.releases.iter().copied().filter(|one| last_activation(one).is_some());
        let last = ran.max_by(|one, other| {
            is_predecessor(one).cmp(&is_predecessor(other)).then_with(|| by_age(one, other))
        });
        let previous = named.filter(|one| !is_same(one, release)).or(last);
        let to = Some(history.reference(release));
        let rollback = history
            .pending()
            .find(|one| one.status.as_ref().is_some_and(|one| one.to_release_ref == to));
        let initiator = rollback.map_or("pipeline", |one| &one.spec.initiated_by.principal);
        let is_first = status.activations.is_empty();
        activate(status, now, initiator, None, previous.map(|one| history.reference(one)));
        let conditions = &mut status.conditions;
        conditions.retain(|one| one.type_ != "Ready");
        put(conditions, ReleaseState::from(ActiveReason::Annotated), True, "", now);
        let (healthy, required) = match self.facts.automation.analysis {
            Some(_) => {
                (HealthyReason::AnalysisInProgress, RollbackRequiredReason::AnalysisInProgress)
            }
            None => (HealthyReason::AnalysisMissing, RollbackRequiredReason::AnalysisMissing),
        };
        for (kind, state) in
            [("Healthy", ReleaseState::from(healthy)), ("RollbackRequired", required.into())]
        {
            // Keep a condition that a test has set on the Release before its first activation.
            if !is_first || find(conditions, kind).is_none() {
                put(conditions, state, Unknown, "", now);
            }
        }
    }

    fn end(&self, release: &Release, next: Option<&Release>, status: &mut ReleaseStatus) {
        let (from, now) = (Some(self.history.reference(release)), self.history.now);
        let mut rollbacks = self.history.pending().filter_map(|one| one.status.as_ref());
        let (active, ready, verdict) = if rollbacks.any(|one| one.from_release_ref == from) {
            (ActiveReason::RolledBack, ReleaseReadyReason::RolledBack, Verdict::RolledBack)
        } else {
            let verdict =
                if self.is_good(release) { Verdict::Healthy } else { Verdict::Superseded };
            (ActiveReason::Superseded, ReleaseReadyReason::Superseded, verdict)
        };
        let (message, has_failed) =
            (next.map(|next| stored::replaced_by(name(next))), analysis_failure(release).is_some());
        put(
            &mut status.conditions,
            ReleaseState::from(active),
            False,
            message.as_deref().unwrap_or_default(),
            now,
        );
        if !has_failed {
            put(&mut status.conditions, ReleaseState::from(ready), False, "", now);
        }
        if let Some(last) = status.activations.last_mut() {
            (last.end_time, last.message) = (Some(Time(now)), message);
            last.verdict.get_or_insert(if has_failed { Verdict::Failed } else { verdict }.into());
        }
    }

    fn copy_annotations(&self, release: &Release, status: &mut ReleaseStatus) {
        let now = self.history.now;
        status.signature.get_or_insert_with(|| release.config().signature().as_str().to_owned());
        if status.activations.is_empty() {
            put(
                &mut status.conditions,
                ReleaseState::from(ActiveReason::NotActivated),
                Unknown,
                "",
                now,
            );
        }
        // Analysis was switched off before it began.
        if self.facts.automation.analysis.is_none() && !analysis_started(release) {
            self.history.no_analysis(status);
        }
        // Times that are left over from an earlier activation do not count.
        let earlier = status.activations.iter().nth_back(1).and_then(|one| one.end_time.clone());
        let [start, end] = [DeploymentStartTime, DeploymentEndTime].map(|key| {
            let time = self.time(release, key)?.map(|time| Time(whole_second(time)));
            Ok::<_, String>(time.filter(|time| Some(time) > earlier.as_ref()))
        });
        let open = status.activations.last_mut().filter(|last| last.end_time.is_none());
        if let (Ok(Some(start)), Some(open)) = (&start, open) {
            open.start_time = start.clone();
        }
        if let Ok(end) = &end {
            status.progress = end
                .clone()
                .map(|end| Progress { succeeded_time: Some(end), ..Progress::default() });
        }
        // The message begins with the prefix: `is_from_pipeline` recognises the operator by it.
        let prefix = &self.history.settings.prefix;
        let active = match self.history.annotation(release, Active) {
            None | Some("true" | "false") => Ok(()),
            Some(text) => Err(format!(
                "{}: {:?}: expected true or false",
                prefix.key(Active),
                clip(text, 100)
            )),
        };
        let (reason, holds, message) = match start.and(end).and(active) {
            Ok(()) => (AnnotationsValidReason::Valid, True, stored::annotations_read(prefix)),
            Err(why) => (AnnotationsValidReason::Unparsable, False, why),
        };
        put(&mut status.conditions, ReleaseState::from(reason), holds, &message, now);
    }
}
