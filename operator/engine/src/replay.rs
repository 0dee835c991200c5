//! Replays the output of a target's debug page.
//!
//! A plan is a pure function of the observed state, the settings and the time. A file with these
//! three is therefore a complete bug report.

use serde::{Deserialize, Serialize};

use crate::{
    Timestamp,
    observed::Observed,
    plan::{Plan, plan},
    settings::Settings,
};

/// The response of `GET /debug/targets/NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DebugFile {
    pub observed: Observed,
    /// The part of the configuration that decisions depend on.
    pub settings: Settings,
    pub now: Timestamp,
    /// The plan that the operator computed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Plan>,
}

#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The file is not JSON, or does not have the fields that this version writes.
    #[error("read the debug file")]
    Read(#[source] serde_json::Error),
    #[error("print the plan")]
    Print(#[source] serde_json::Error),
}

/// The result of a replay.
#[derive(Debug, Clone, PartialEq)]
pub struct Replayed {
    /// The plan that this version computes.
    pub computed: serde_json::Value,
    /// Whether it equals the recorded plan.
    pub agreement: Agreement,
}

/// How a computed plan compares to the recorded one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Agreement {
    Same,
    Different,
    NothingRecorded,
}

impl DebugFile {
    /// Records the inputs together with their plan.
    pub fn record(observed: Observed, settings: Settings, now: Timestamp) -> Self {
        let plan = Some(plan(&observed, &settings, now));
        Self { observed, settings, now, plan }
    }
}

/// Recomputes the plan of a debug file. It fails if this version cannot parse the file.
pub fn replay(text: &str) -> Result<Replayed, ReplayError> {
    let file: DebugFile = serde_json::from_str(text).map_err(ReplayError::Read)?;
    let DebugFile { observed, settings, now, plan: recorded } = file;

    // Compare the serialized plans, in which an empty map equals a missing one.
    let to_json = |plan: &Plan| serde_json::to_value(plan).map_err(ReplayError::Print);
    let computed = to_json(&plan(&observed, &settings, now))?;
    let agreement = match recorded.as_ref().map(to_json).transpose()? {
        None => Agreement::NothingRecorded,
        Some(recorded) if recorded == computed => Agreement::Same,
        Some(_) => Agreement::Different,
    };
    Ok(Replayed { computed, agreement })
}
