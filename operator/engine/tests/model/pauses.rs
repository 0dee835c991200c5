//! Changes to pauses by the operator and by users, and the invariants of pauses.

use belay_api::{
    conditions::find,
    release::{ReleaseStatus, Verdict},
    target::Note,
};
use belay_engine::{
    history::{is_refused, is_under_way},
    observed::{PauseKey, PauseKind, PauseRefused, RefusalCause, Scaler, ScalerFacts},
    plan::{Intent, PauseIntent, Precondition},
    stored::pause_owner::PauseClaim,
};

use crate::{
    keda::ScaledObject,
    world::{World, at},
};

/// The limit on reconciles for which a claim may exist without being live.
const MAX_STALE_RECONCILES: u32 = 15;

fn stops_scale_in(key: &PauseKey) -> bool {
    key.value != "false" && key.kind != PauseKind::ScaleOut
}

impl World {
    // --- The operator.

    /// Server-side apply of a claim, unforced.
    pub(crate) fn claim_pause(&mut self, intent: &PauseIntent) -> Result<bool, String> {
        self.observed.scaler = None;
        let version = self.version;
        let kind = PauseKind::from_mode(intent.mode).ok_or("a claim without a mode")?;
        if self.is_stale(&intent.scaled_object, &intent.precondition) {
            // KEDA changed the object after it was read. The next reconcile reads it again.
            return Ok(true);
        }
        let Some(object) = self.object_mut(&intent.scaled_object) else { return Ok(false) };

        // A renewal only extends a pause that exists, whatever others have changed since.
        let is_new = !object.keys.iter().any(|key| key.is_ours && key.kind == kind);
        if is_new && object.keys.iter().any(|key| stops_scale_in(key) && !key.is_ours) {
            return Err(format!("a claim on top of somebody else's pause: {intent:?}"));
        }
        if is_new && object.scales != "web" {
            return Err(format!("a claim on what scales something else: {intent:?}"));
        }

        let is_conflict =
            object.keys.iter().any(|key| key.kind == kind && !key.is_ours && key.value != "true");
        let conflict =
            is_conflict.then(|| RefusalCause::Conflict { managers: vec!["kubectl".to_owned()] });
        if self.is_write_refused(&intent.scaled_object, false, conflict) {
            return Ok(true);
        }

        let Some(object) = self.object_mut(&intent.scaled_object) else { return Ok(false) };
        release_keys(object, Some(kind));
        if !object.keys.iter().any(|key| key.kind == kind) {
            let value = "true".to_owned();
            object.keys.push(PauseKey { kind, value, is_ours: true, is_owned_by_others: false });
        }
        object.claim = Some((intent.claim.clone(), intent.expires.as_second()));
        object.changed(version);
        Ok(true)
    }

    /// Models an empty server-side apply: co-owned fields remain.
    pub(crate) fn drop_pause(&mut self, name: &str, from: &Precondition) -> bool {
        self.observed.scaler = None;
        if self.is_stale(name, from) {
            return false;
        }
        if self.is_write_refused(name, true, None) {
            return true;
        }

        let version = self.version;
        let Some(object) = self.object_mut(name) else { return false };
        release_keys(object, None);
        object.claim = None;
        object.changed(version);
        true
    }

    fn is_stale(&mut self, name: &str, from: &Precondition) -> bool {
        self.object_mut(name).is_none_or(|object| {
            from.uid != object.uid.to_string()
                || from.resource_version != object.version.to_string()
        })
    }

    /// Whether the API server refuses a write of a pause. A refusal is remembered.
    fn is_write_refused(
        &mut self,
        name: &str,
        is_drop: bool,
        conflict: Option<RefusalCause>,
    ) -> bool {
        let Some(cause) = self.keda.trouble.pop().or(conflict) else {
            self.observed.pause_refused = None;
            return false;
        };

        let times = self.observed.pause_refused.as_ref().map_or(1, |old| old.times + 1);
        let scaled_object = name.to_owned();
        self.observed.pause_refused =
            Some(PauseRefused { scaled_object, is_drop, times, at: at(self.now), cause });
        true
    }

    // --- Other actors.

    pub(crate) fn keda_moves(&mut self) {
        if self.annotation("scaledobject").is_none() && self.rng.roll(8) > 0 {
            return;
        }
        match self.rng.roll(12) {
            0..=2 => self.person_pauses(),
            3 => self.object_changes(),
            4 => {
                self.keda.is_down = !self.keda.is_down;
                let is_down = self.keda.is_down;
                self.log(|| format!("KEDA is down: {is_down}"));
            }
            5 => {
                let mode = *self.rng.pick(&[
                    None,
                    None,
                    Some("scale-in"),
                    Some("scale-in"),
                    Some("full"),
                    Some("none"),
                ]);
                self.log(|| format!("pause: {mode:?}"));
                self.annotate("pause", mode);
            }
            6 => {
                let name = *self.rng.pick(&[Some("web"), Some("web"), Some("other"), None]);
                self.log(|| format!("scaledobject: {name:?}"));
                self.annotate("scaledobject", name);
                // The last lookup was for the previous name.
                self.observed.scaler = None;
            }
            7 => self.keda.is_unreadable = !self.keda.is_unreadable,
            8 => self.writes_fail(),
            9 => self.another_operator(),
            _ => self.hpa_scales(),
        }
    }

    fn person_pauses(&mut self) {
        let roll = self.rng.roll(6);
        self.version += 1;
        let version = self.version;
        if self.keda.objects.is_empty() {
            return;
        }
        let index = self.rng.roll(self.keda.objects.len());

        let object = &mut self.keda.objects[index];
        let name = object.name;
        let foreign = |kind, value: &str| PauseKey {
            kind,
            value: value.to_owned(),
            is_ours: false,
            is_owned_by_others: true,
        };
        let set = |object: &mut ScaledObject, kind, value: &str| {
            // On a real API server, an update that writes the existing value gains no ownership.
            if !object.keys.iter().any(|key| key.kind == kind && key.value == value) {
                object.keys.retain(|key| key.kind != kind);
                object.keys.push(foreign(kind, value));
            }
        };

        let what = match roll {
            0 => {
                set(object, PauseKind::Paused, "true");
                "pauses"
            }
            1 => {
                set(object, PauseKind::ScaleIn, "true");
                "pauses scale-in of"
            }
            2 => {
                set(object, PauseKind::ScaleIn, "false");
                "forbids to pause"
            }
            3 => {
                object.keys.clear();
                "strips"
            }
            4 => {
                object.keys.clear();
                object.claim = None;
                "strips all of"
            }
            _ => {
                for key in &mut object.keys {
                    key.is_owned_by_others = true;
                }
                "applies the pauses of"
            }
        };

        object.changed(version);
        self.log(|| format!("a person {what} the ScaledObject {name}"));
    }

    fn object_changes(&mut self) {
        self.version += 1;
        let version = self.version;
        self.next += 1;
        let uid = self.next;
        match self.rng.roll(5) {
            0 => {
                self.log(|| "ScaledObjects are deleted".to_owned());
                self.keda.objects.clear();
            }
            1 => {
                self.keda.is_absent = !self.keda.is_absent;
                let is_absent = self.keda.is_absent;
                self.log(|| format!("KEDA is absent: {is_absent}"));
                self.keda.objects.clear();
                if !is_absent {
                    self.keda.objects.push(ScaledObject::new("web", uid));
                }
            }
            2 => {
                if let Some(object) = self.object_mut("web") {
                    object.scales = if object.scales == "web" { "api" } else { "web" };
                    object.changed(version);
                }
            }
            _ if !self.keda.is_absent => {
                self.log(|| "ScaledObjects are made anew".to_owned());
                self.keda.objects =
                    vec![ScaledObject::new("web", uid), ScaledObject::new("other", uid)];
            }
            _ => {}
        }
    }

    fn writes_fail(&mut self) {
        let message = "because".to_owned();
        let cause = match self.rng.roll(3) {
            0 => RefusalCause::Denied { message },
            _ => RefusalCause::Failed { message },
        };
        let times = 1 + self.rng.roll(3);
        self.keda.trouble = vec![cause; times];
    }

    /// Another operator claims the ScaledObject for another target.
    fn another_operator(&mut self) {
        let now = self.now;
        let version = self.version + 1;
        let lasts = *self.rng.pick(&[-1, 60, 900]);
        let target = *self.rng.pick(&["web", "shop"]);
        let Some(object) = self.object_mut("web").filter(|object| object.keys.is_empty()) else {
            return;
        };

        let value = "true".to_owned();
        object.keys = vec![PauseKey {
            kind: PauseKind::ScaleIn,
            value,
            is_ours: true,
            is_owned_by_others: false,
        }];
        let claim = PauseClaim {
            instance: "ops/other".to_owned(),
            target: target.to_owned(),
            release: "some".to_owned(),
            since: at(now),
        };
        object.claim = Some((claim, now + lasts));
        object.changed(version);
        self.version = version;
    }

    // --- Invariants.

    /// An apply that replaces pods needs proof that scale-in is paused, or a report that it is not.
    pub(crate) fn check_pause(&self, intent: &Intent) -> Result<(), String> {
        let live = |intended: &belay_engine::plan::IntendedImage| {
            self.deployment.containers.iter().find(|container| container.name == intended.container)
        };
        let moves = intent.images.iter().any(|intended| {
            live(intended).is_some_and(|container| container.image != intended.image)
        });
        let mode = self.annotation("pause");
        if self.annotation("scaledobject").is_none()
            || mode == Some("none")
            || self.deployment.wanted == 0
            || !moves
        {
            return Ok(());
        }

        let is_reported = self.target().is_some_and(|record| {
            let wanted = record.status.wanted.as_ref().and_then(|wanted| wanted.release.as_ref());
            let note = belay_api::NamedValue::as_str(Note::RolledUnpaused);
            wanted == Some(&intent.release) && find(&record.status.conditions, note).is_some()
        });
        if is_reported && (mode.is_none() || intent.attempt.is_some()) {
            return Ok(());
        }

        // A refused Rollback gets its pause only after the apply.
        if intent.attempt.is_some() && self.rollbacks().iter().any(is_refused) {
            return Ok(());
        }

        let violation =
            |what: &str| Err(format!("{what}: {intent:?} by {:?}", self.observed.scaler));
        let Some(reading) = &self.observed.scaler else {
            return violation("applied without a reading");
        };
        if reading.read_time().as_second() < self.now - 10 {
            return violation("applied by an old reading");
        }
        let Some(Scaler::Found(facts)) = reading.value() else {
            return violation("applied without a pause");
        };

        if is_held_by_others(facts, self.now) {
            return Ok(());
        }
        if !is_held(facts, mode == Some("full"), self.keda.is_old) {
            return violation("applied without proof");
        }

        let Some(object) = self.object() else { return Ok(()) };
        let is_unchanged = self.keda.read == Some((object.uid, object.changes));
        let is_really_paused = match object.hpa {
            Some(hpa) => hpa.holds(),
            None => !object.loop_runs,
        };
        if is_unchanged && !is_really_paused && !self.keda.is_old {
            return violation("the proof was none");
        }
        Ok(())
    }

    /// The bake must not start during Belay's own pause, unless the wait for autoscaling to resume
    /// has timed out.
    pub(crate) fn check_bake(
        &self,
        new: &ReleaseStatus,
        old: &ReleaseStatus,
    ) -> Result<(), String> {
        let since = |status: &ReleaseStatus| {
            let progress = status.progress.clone()?;
            Some((progress.bake_since?, progress.succeeded_time?))
        };
        let (Some((_, succeeded)), None) = (since(new), since(old)) else { return Ok(()) };

        let is_pausing = self.annotation("pause") != Some("none");
        let is_ours = self.object().is_some_and(|object| self.is_our_claim(object));
        if is_pausing && is_ours && self.now < succeeded.0.as_second() + 30 {
            return Err("the bake begins under a pause".to_owned());
        }
        Ok(())
    }

    fn is_our_claim(&self, object: &ScaledObject) -> bool {
        object.claim.as_ref().is_some_and(|(claim, _)| {
            claim.target == "web" && claim.instance == self.settings.instance
        })
    }

    /// Each of Belay's claims must be live, or be removed within a few reconciles.
    pub(crate) fn check_claims(&mut self) -> Result<(), String> {
        let objects = &self.keda.objects;
        let stale =
            objects.iter().find(|object| self.is_our_claim(object) && !self.may_be_live(object));
        let is_hindered = !self.keda.trouble.is_empty() || self.observed.pause_refused.is_some();

        if stale.is_none() || is_hindered {
            self.keda.stale_reconciles = 0;
            return Ok(());
        }
        if self.keda.stale_reconciles >= MAX_STALE_RECONCILES {
            return Err(format!("a claim that is not live stays: {stale:?}"));
        }
        self.keda.stale_reconciles += 1;
        Ok(())
    }

    fn may_be_live(&self, object: &ScaledObject) -> bool {
        let is_wanted = self.annotation("scaledobject") == Some(object.name)
            && self.annotation("pause") != Some("none")
            && self.deployment.wanted > 0
            && !self.deployment.paused;

        let mut open = self.releases().filter_map(|release| {
            let status = release.status.as_ref()?;
            let last = status.activations.last().filter(|last| last.end_time.is_none())?;
            let has_succeeded =
                status.progress.as_ref().is_some_and(|progress| progress.succeeded_time.is_some());
            Some((last.verdict.as_ref().and_then(belay_api::Open::known), has_succeeded))
        });
        let is_rolling = open.any(|(verdict, has_succeeded)| match verdict {
            None => !has_succeeded,
            Some(verdict) => {
                verdict == Verdict::Failed && self.annotation("on-failure") != Some("stop")
            }
        });

        let goes_back = self.rollbacks().iter().any(is_under_way);
        is_wanted && (is_rolling || goes_back || self.is_about_to_apply(object))
    }

    fn is_about_to_apply(&self, object: &ScaledObject) -> bool {
        let conditions = self.target().map(|record| record.status.conditions.as_slice());
        let progressing = find(conditions.unwrap_or_default(), "Progressing");
        let is_pausing = progressing.is_some_and(|condition| {
            ["Pausing", "CouldNotFreeze"].contains(&condition.reason.as_str())
        });
        let has_failed = self
            .observed
            .refused_apply
            .as_ref()
            .is_some_and(|refused| matches!(refused.cause, RefusalCause::Failed { .. }));
        let is_young =
            object.claim.as_ref().is_some_and(|(claim, _)| claim.since.as_second() + 60 > self.now);
        is_pausing || has_failed || (self.source_is_down && is_young)
    }

    /// After convergence no pause of Belay's may remain, unless a rollout is waiting for its pause.
    pub(crate) fn check_rest(&self) -> Result<(), String> {
        let conditions = self.target().map(|record| record.status.conditions.as_slice());
        let waits = find(conditions.unwrap_or_default(), "Progressing")
            .is_some_and(|condition| condition.reason == "CouldNotFreeze");
        match self.keda.objects.iter().find(|object| self.is_our_claim(object)) {
            Some(object) if !waits => Err(format!("a pause was left behind: {object:?}")),
            _ => Ok(()),
        }
    }
}

/// Removes the keys that only Belay owns, except `kept`, as server-side apply does.
fn release_keys(object: &mut ScaledObject, kept: Option<PauseKind>) {
    object.keys.retain(|key| key.is_owned_by_others || !key.is_ours || Some(key.kind) == kept);
    for key in &mut object.keys {
        key.is_ours &= Some(key.kind) == kept;
    }
}

fn is_held_by_others(facts: &ScalerFacts, now: i64) -> bool {
    let is_others = facts.claim.as_ref().is_some_and(|facts| {
        facts.claim.as_ref().is_some_and(|claim| claim.target != "web")
            && facts.expires.is_some_and(|expires| expires.as_second() > now)
    });
    is_others || facts.pauses.iter().any(|key| stops_scale_in(key) && !key.is_ours)
}

fn is_held(facts: &ScalerFacts, is_full: bool, is_old: bool) -> bool {
    let kind = if is_full { PauseKind::Paused } else { PauseKind::ScaleIn };
    let has_key =
        facts.pauses.iter().any(|key| key.kind == kind && key.is_ours && stops_scale_in(key));
    let has_taken_effect = match &facts.hpa {
        None => is_full && facts.is_paused,
        Some(hpa) => {
            !is_full
                && hpa.scale_down.as_deref() == Some("Disabled")
                && (is_old || hpa.observed_generation >= hpa.generation)
        }
    };
    has_key && has_taken_effect
}
