//! The observed state of a target's ScaledObject, its HPA, and pause claims.
//!
//! A *claim* consists of the annotations `pause-owner` and `pause-expires`, with which Belay marks
//! a pause of a ScaledObject as its own.

use belay_api::annotations::PauseMode;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::stored::pause_owner::PauseClaim;

/// The result of a fresh read of a ScaledObject and its HPA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Scaler {
    /// The cluster does not serve ScaledObjects.
    NoKeda,
    Missing,
    Found(Box<ScalerFacts>),
}

/// A ScaledObject and its HPA. The HPA was read after the ScaledObject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScalerFacts {
    pub name: String,
    pub uid: String,
    /// Used as the precondition of a write.
    pub resource_version: String,
    #[serde(default)]
    pub deleting: bool,
    /// `scaleTargetRef.kind`, which defaults to `Deployment`.
    pub scales_kind: String,
    /// `scaleTargetRef.name`, or empty.
    pub scales_name: String,
    /// KEDA's pause annotations on it, whoever set them.
    #[serde(default)]
    pub pauses: Vec<PauseKey>,
    /// The pause claim of this or another operator.
    #[serde(default)]
    pub claim: Option<ClaimFacts>,
    /// Whether its `Paused` condition is True.
    #[serde(default)]
    pub is_paused: bool,
    /// The scale-down policy in the ScaledObject's own spec.
    #[serde(default)]
    pub scale_down: Option<String>,
    /// The HPA that its status names, if it names one and that exists.
    #[serde(default)]
    pub hpa: Option<HpaFacts>,
}

/// One of KEDA's pause annotations on a ScaledObject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseKey {
    pub kind: PauseKind,
    pub value: String,
    /// Whether this operator's pause field manager owns it.
    #[serde(default)]
    pub is_ours: bool,
    /// Whether another manager owns or co-owns it, or it has no owner.
    #[serde(rename = "isOthers", default)]
    pub is_owned_by_others: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PauseKind {
    /// `autoscaling.keda.sh/paused`.
    Paused,
    /// `autoscaling.keda.sh/paused-scale-in`.
    ScaleIn,
    /// `autoscaling.keda.sh/paused-scale-out`.
    ScaleOut,
    /// `autoscaling.keda.sh/paused-replicas`.
    Replicas,
}

impl PauseKind {
    pub fn key(self) -> &'static str {
        match self {
            Self::Paused => "autoscaling.keda.sh/paused",
            Self::ScaleIn => "autoscaling.keda.sh/paused-scale-in",
            Self::ScaleOut => "autoscaling.keda.sh/paused-scale-out",
            Self::Replicas => "autoscaling.keda.sh/paused-replicas",
        }
    }

    /// The annotation that implements a mode. `None` for [`PauseMode::None`].
    pub fn from_mode(mode: PauseMode) -> Option<Self> {
        match mode {
            PauseMode::ScaleIn => Some(Self::ScaleIn),
            PauseMode::Full => Some(Self::Paused),
            PauseMode::None => None,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HpaFacts {
    /// `spec.minReplicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_replicas: Option<i64>,
    /// `spec.behavior.scaleDown.selectPolicy`.
    #[serde(default)]
    pub scale_down: Option<String>,
    /// `metadata.generation`, which API servers before 1.37 do not set for an HPA.
    #[serde(default)]
    pub generation: Option<i64>,
    /// `status.observedGeneration`.
    #[serde(default)]
    pub observed_generation: Option<i64>,
}

/// A pause claim on a ScaledObject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClaimFacts {
    pub scaled_object: String,
    pub uid: String,
    pub resource_version: String,
    /// The parsed `pause-owner` annotation. `None` if it is invalid.
    #[serde(default)]
    pub claim: Option<PauseClaim>,
    /// The parsed `pause-expires` annotation. `None` if it is missing or invalid.
    #[serde(default)]
    pub expires: Option<Timestamp>,
    /// The pause that this operator's field manager owns. `None` if somebody removed it.
    #[serde(default)]
    pub mode: Option<PauseMode>,
    /// The annotations with which a previous operator marked its own pause
    /// (`migrateFrom.pauseMarks`).
    #[serde(default)]
    pub marks: Vec<String>,
}
