//! Reads which pods belong to a workload.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{api::DynamicObject, core::Selector};

use super::{UnknownReason, deserialize_object};

/// Returns a workload's pod selector. It fails if the selector is missing or matches every pod.
pub fn selector_of(workload: &DynamicObject) -> Result<Selector, UnknownReason> {
    let Some(json) = workload.data.pointer("/spec/selector") else {
        return Err(bad_selector("it has none"));
    };
    let labels: LabelSelector =
        deserialize_object(json).map_err(|error| bad_selector(&error.message))?;
    let selector = Selector::try_from(labels).map_err(|error| bad_selector(&error.to_string()))?;

    if selector.selects_all() {
        return Err(bad_selector("it is empty"));
    }
    Ok(selector)
}

fn bad_selector(why: &str) -> UnknownReason {
    UnknownReason::Failed(format!("read the workload's selector: {why}"))
}
