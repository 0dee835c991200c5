//! Models ScaledObjects, the HPA controller, and KEDA with the real one's steps.

use belay_api::annotations::PauseMode;
use belay_engine::{
    observed::{
        ClaimFacts, Fact, HpaFacts, PauseKey, PauseKind, RefusalCause, Scaler, ScalerFacts,
    },
    stored::pause_owner::PauseClaim,
};

use crate::world::{World, at};

/// An HPA that KEDA created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hpa {
    pub(crate) is_disabled: bool,
    generation: i64,
    observed: i64,
}

impl Hpa {
    /// Whether the HPA controller has stopped scaling in.
    pub(crate) fn holds(self) -> bool {
        self.is_disabled && self.observed >= self.generation
    }
}

/// A ScaledObject, with the status and the HPA that KEDA maintains for it.
#[derive(Debug, Clone)]
pub(crate) struct ScaledObject {
    pub(crate) name: &'static str,
    pub(crate) uid: u32,
    pub(crate) version: u64,
    /// Counts changes of its annotations.
    pub(crate) changes: u64,
    pub(crate) keys: Vec<PauseKey>,
    pub(crate) claim: Option<(PauseClaim, i64)>,
    pub(crate) scales: &'static str,
    /// KEDA's `Paused` condition.
    is_paused: bool,
    pub(crate) loop_runs: bool,
    pub(crate) hpa: Option<Hpa>,
    /// How many more times the condition flips after a pause.
    flaps: u8,
}

impl ScaledObject {
    pub(crate) fn new(name: &'static str, uid: u32) -> Self {
        Self {
            name,
            uid,
            version: 1,
            changes: 1,
            keys: Vec::new(),
            claim: None,
            scales: "web",
            is_paused: false,
            loop_runs: true,
            hpa: Some(Hpa { is_disabled: false, generation: 1, observed: 1 }),
            flaps: 0,
        }
    }

    fn has(&self, kinds: &[PauseKind]) -> bool {
        self.keys.iter().any(|key| kinds.contains(&key.kind) && key.value != "false")
    }

    /// Runs KEDA's next step, which depends only on the current annotations.
    fn keda_acts(&mut self) -> bool {
        if self.has(&[PauseKind::Paused, PauseKind::Replicas]) {
            // KEDA sets Paused=True first, and deletes the HPA last.
            if !self.is_paused {
                self.is_paused = true;
            } else if self.loop_runs {
                self.loop_runs = false;
            } else if self.hpa.is_some() {
                self.hpa = None;
            } else {
                return false;
            }
            return true;
        }

        let pauses_scale_in = self.has(&[PauseKind::ScaleIn]);
        match &mut self.hpa {
            None => {
                self.hpa = Some(Hpa { is_disabled: pauses_scale_in, generation: 1, observed: 0 });
            }
            Some(hpa) if hpa.is_disabled != pauses_scale_in => {
                hpa.is_disabled = pauses_scale_in;
                hpa.generation += 1;
            }
            Some(_) if !self.loop_runs => self.loop_runs = true,
            Some(_) if self.flaps > 0 => {
                self.flaps -= 1;
                self.is_paused = self.flaps == 1 || pauses_scale_in;
            }
            Some(_) if self.is_paused != pauses_scale_in => {
                self.is_paused = pauses_scale_in;
                self.flaps = if pauses_scale_in { 0 } else { 2 };
            }
            Some(_) => return false,
        }
        true
    }

    /// The HPA controller observes the current spec.
    fn hpa_controller_acts(&mut self) -> bool {
        let Some(hpa) = &mut self.hpa else { return false };
        let has_seen = hpa.observed < hpa.generation;
        hpa.observed = hpa.generation;
        has_seen
    }

    /// The mode of the pause that Belay's field manager owns.
    fn mode(&self) -> Option<PauseMode> {
        let ours = |kind| self.keys.iter().any(|key| key.kind == kind && key.is_ours);
        let scale_in = ours(PauseKind::ScaleIn).then_some(PauseMode::ScaleIn);
        scale_in.or_else(|| ours(PauseKind::Paused).then_some(PauseMode::Full))
    }

    pub(crate) fn claim_facts(&self) -> Option<ClaimFacts> {
        let mode = self.mode();
        if self.claim.is_none() && mode.is_none() {
            return None;
        }
        Some(ClaimFacts {
            scaled_object: self.name.to_owned(),
            uid: self.uid.to_string(),
            resource_version: self.version.to_string(),
            claim: self.claim.as_ref().map(|(claim, _)| claim.clone()),
            expires: self.claim.as_ref().map(|(_, expires)| at(*expires)),
            mode,
            marks: Vec::new(),
        })
    }

    fn facts(&self, is_old: bool) -> ScalerFacts {
        let hpa = |hpa: Hpa| HpaFacts {
            min_replicas: None,
            scale_down: hpa.is_disabled.then(|| "Disabled".to_owned()),
            generation: (!is_old).then_some(hpa.generation),
            observed_generation: (!is_old).then_some(hpa.observed),
        };
        ScalerFacts {
            name: self.name.to_owned(),
            uid: self.uid.to_string(),
            resource_version: self.version.to_string(),
            deleting: false,
            scales_kind: "Deployment".to_owned(),
            scales_name: self.scales.to_owned(),
            pauses: self.keys.clone(),
            claim: self.claim_facts(),
            is_paused: self.is_paused,
            scale_down: None,
            hpa: self.hpa.map(hpa),
        }
    }

    /// Records a change of the annotations.
    pub(crate) fn changed(&mut self, version: u64) {
        self.version = version;
        self.changes += 1;
    }
}

/// KEDA's state, and the faults that affect access to it.
#[derive(Clone, Default)]
pub(crate) struct Keda {
    pub(crate) objects: Vec<ScaledObject>,
    pub(crate) is_absent: bool,
    pub(crate) is_down: bool,
    pub(crate) is_unreadable: bool,
    /// The API server does not report an HPA's observed generation.
    pub(crate) is_old: bool,
    /// Errors to return for the next writes of a pause.
    pub(crate) trouble: Vec<RefusalCause>,
    /// The uid and change count of the ScaledObject that was read last.
    pub(crate) read: Option<(u32, u64)>,
    /// Tracks the versions that the watch has delivered.
    shown: u64,
    /// The number of reconciles for which one of Belay's claims has existed without being live.
    pub(crate) stale_reconciles: u32,
}

impl World {
    /// Runs one step of KEDA or of the HPA controller.
    pub(crate) fn keda_acts(&mut self) -> bool {
        let is_down = self.keda.is_down;
        let version = self.version + 1;
        let act = |object: &mut ScaledObject| {
            if object.hpa_controller_acts() {
                return true;
            }
            let acts = !is_down && object.keda_acts();
            if acts {
                object.version = version;
            }
            acts
        };

        let has_acted = self.keda.objects.iter_mut().any(act);
        self.version += u64::from(has_acted);
        has_acted
    }

    /// The HPA scales the workload, as far as pauses allow.
    pub(crate) fn hpa_scales(&mut self) {
        let wanted = self.deployment.wanted;
        let object = self.keda.objects.iter().find(|object| object.scales == "web");
        let Some(hpa) = object.and_then(|object| object.hpa) else { return };

        let new = if self.rng.roll(2) == 0 { wanted + 1 } else { wanted - 1 };
        if wanted == 0 || !(1..=3).contains(&new) || (new < wanted && hpa.holds()) {
            return;
        }
        self.log(|| format!("the HPA scales to {new}"));
        self.deployment.wanted = new;
        self.touch(true);
    }

    pub(crate) fn object_mut(&mut self, name: &str) -> Option<&mut ScaledObject> {
        self.keda.objects.iter_mut().find(|object| object.name == name)
    }

    /// The ScaledObject that the workload names.
    pub(crate) fn object(&self) -> Option<&ScaledObject> {
        let name = self.annotation("scaledobject")?;
        self.keda.objects.iter().find(|object| object.name == name)
    }

    /// Delivers this target's claims, as the watch would.
    pub(crate) fn show_claims(&mut self) {
        let shown = self.keda.objects.iter().map(|object| object.version).sum::<u64>()
            + u64::try_from(self.keda.objects.len()).unwrap();
        if shown == self.keda.shown {
            return;
        }

        self.keda.shown = shown;
        let is_for_web =
            |facts: &ClaimFacts| facts.claim.as_ref().is_none_or(|claim| claim.target == "web");
        let claims = self.keda.objects.iter().filter_map(ScaledObject::claim_facts);
        self.observed.claims = claims.filter(is_for_web).collect();
    }

    /// Reads the ScaledObject that the workload names. Returns whether anything changed.
    pub(crate) fn poll_scaler(&mut self) -> bool {
        let now = at(self.now);
        let fact = if self.keda.is_unreadable {
            Fact::Unknown { reason: "forbidden".to_owned(), read: now }
        } else if self.keda.is_absent {
            Fact::known(Scaler::NoKeda, now)
        } else if let Some(object) = self.object() {
            let read = (object.uid, object.changes);
            let facts = Box::new(object.facts(self.keda.is_old));
            self.keda.read = Some(read);
            Fact::known(Scaler::Found(facts), now)
        } else {
            Fact::known(Scaler::Missing, now)
        };

        let is_new = self.observed.scaler.as_ref() != Some(&fact);
        self.observed.scaler = Some(fact);
        is_new
    }
}
