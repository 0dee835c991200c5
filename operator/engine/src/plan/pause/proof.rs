//! Confirms a pause or a resume from one read of the ScaledObject and its HPA.
//!
//! KEDA's condition `Paused` is not enough: it appears before the HPA is gone, can be left over
//! from an earlier pause, and flaps afterwards. It is the HPA that scales the workload, so Belay
//! checks the HPA.

use belay_api::annotations::PauseMode;
use jiff::{SignedDuration, Timestamp};

use crate::{
    observed::{HpaFacts, PauseKey, PauseKind, ScalerFacts},
    support::time,
};

/// The spellings that Go parses as false. KEDA treats every other value as true.
const FALSE_SPELLINGS: [&str; 6] = ["0", "f", "F", "false", "False", "FALSE"];
/// Time for a running sync of the HPA controller to end, on servers whose HPAs have no
/// `generation`.
const HPA_SYNC_GRACE: SignedDuration = SignedDuration::from_secs(2);
/// An HPA's `behavior.scaleDown.selectPolicy`, if it is not set.
const DEFAULT_POLICY: &str = "Max";
/// The `selectPolicy` with which KEDA stops the HPA from scaling in.
const DISABLED_POLICY: &str = "Disabled";

/// What is still missing before a pause counts as confirmed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unconfirmed {
    #[error("KEDA has not created an HPA for it")]
    NoHpa,
    #[error("KEDA has not disabled scale-in of its HPA")]
    ScaleInEnabled,
    #[error("the HPA controller has not seen that scale-in is disabled")]
    NotObserved,
    #[error("KEDA does not report it as paused")]
    NotPaused,
    #[error("KEDA has not removed its HPA")]
    HpaRemains,
}

impl PauseKey {
    /// Whether the annotation is in effect. The value of `paused-replicas` is a number, so there
    /// even `0` pauses.
    fn pauses(&self) -> bool {
        self.kind == PauseKind::Replicas || !FALSE_SPELLINGS.contains(&self.value.as_str())
    }

    /// Whether it keeps KEDA from scaling in.
    fn stops_scale_in(&self) -> bool {
        self.kind != PauseKind::ScaleOut && self.pauses()
    }
}

impl ScalerFacts {
    /// Another manager's pause that stops scale-in.
    pub(super) fn foreign_pause(&self) -> Option<&PauseKey> {
        self.pauses.iter().find(|key| key.stops_scale_in() && !key.is_ours)
    }

    /// A pause that Belay's field manager owns, alone or with others.
    pub(super) fn our_pause(&self, mode: PauseMode) -> Option<&PauseKey> {
        let kind = PauseKind::from_mode(mode)?;
        self.pauses.iter().find(|key| key.kind == kind && key.is_ours && key.stops_scale_in())
    }

    pub(super) fn has_our_pause(&self) -> bool {
        self.pauses.iter().any(|key| key.is_ours)
    }

    /// This mode's annotation, if another manager has set it to false.
    pub(super) fn foreign_opt_out(&self, mode: PauseMode) -> Option<&PauseKey> {
        let kind = PauseKind::from_mode(mode)?;
        self.pauses.iter().find(|key| key.kind == kind && !key.is_ours && !key.stops_scale_in())
    }

    /// Checks that the pause, which Belay wrote at `claim_time`, had stopped scale-in when the
    /// ScaledObject was read at `read_time`. The caller has checked that its annotation is there.
    pub(super) fn check_paused(
        &self,
        mode: PauseMode,
        replicas: i32,
        claim_time: Timestamp,
        read_time: Timestamp,
    ) -> Result<(), Unconfirmed> {
        match (mode, &self.hpa) {
            (PauseMode::ScaleIn, None) => Err(Unconfirmed::NoHpa),
            (PauseMode::ScaleIn, Some(hpa)) if hpa.policy() != DISABLED_POLICY => {
                Err(Unconfirmed::ScaleInEnabled)
            }
            (PauseMode::ScaleIn, Some(hpa)) => match hpa.is_observed() {
                Some(true) => Ok(()),
                // A sync that is still running cannot scale in below the minimum.
                None if hpa.min_replicas.is_some_and(|min| i64::from(replicas) <= min) => Ok(()),
                None if read_time >= time::after_signed(claim_time, HPA_SYNC_GRACE) => Ok(()),
                Some(false) | None => Err(Unconfirmed::NotObserved),
            },
            (PauseMode::Full, _) if !self.is_paused => Err(Unconfirmed::NotPaused),
            (PauseMode::Full, Some(_)) => Err(Unconfirmed::HpaRemains),
            (PauseMode::Full, None) | (PauseMode::None, _) => Ok(()),
        }
    }

    /// Whether the HPA follows the ScaledObject's own spec again.
    pub(super) fn is_resumed(&self) -> bool {
        let Some(hpa) = &self.hpa else { return false };
        let wanted_policy = self.scale_down.as_deref().unwrap_or(DEFAULT_POLICY);
        // No grace is needed here: a sync that is still running can at worst leave replicas in
        // place.
        !self.has_our_pause() && hpa.policy() == wanted_policy && hpa.is_observed() != Some(false)
    }
}

impl HpaFacts {
    fn policy(&self) -> &str {
        self.scale_down.as_deref().unwrap_or(DEFAULT_POLICY)
    }

    /// Whether the HPA controller has seen the current spec; `None` if the server has no
    /// `generation`.
    fn is_observed(&self) -> Option<bool> {
        let generation = self.generation?;
        Some(self.observed_generation.is_some_and(|observed| observed >= generation))
    }
}
