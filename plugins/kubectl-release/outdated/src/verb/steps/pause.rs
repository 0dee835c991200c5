//! Names the members' ScaledObjects. Belay pauses only one that the workload's annotation names.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, PauseMode},
};
use belay_plugin_core::Error;

use crate::{facts::ImageUse, verb::notes::name_some};

#[derive(Default)]
pub(super) struct Pauses {
    /// The ScaledObject of each member that does not name it yet, by `KIND/NAME`.
    pub missing: BTreeMap<String, String>,
    /// The sentence for the introduction of the steps.
    pub remark: Option<String>,
}

impl Pauses {
    /// `found` has each ScaledObject's name, with the member that it scales.
    pub(super) fn new(
        found: Result<Vec<(String, &ImageUse)>, Error>,
        prefix: &AnnotationPrefix,
    ) -> Self {
        let Ok(mut found) = found else {
            let remark = format!(
                "The ScaledObjects could not be read. If KEDA scales a workload, name its \
                 ScaledObject in {}.",
                prefix.key(AnnotationKey::ScaledObject)
            );
            return Self { missing: BTreeMap::new(), remark: Some(remark) };
        };
        found.retain(|(name, ImageUse { setup, .. })| {
            setup.setting(AnnotationKey::Pause) != Some(PauseMode::None.as_str())
                && setup.setting(AnnotationKey::ScaledObject) != Some(name)
        });

        let names: Vec<_> = found.iter().map(|(name, _)| name.clone()).collect();
        let remark = match &found[..] {
            [] => None,
            [(name, member)] => Some(format!(
                "While {} gets a new version, Belay pauses its ScaledObject {name}.",
                member.workload()
            )),
            _ => Some(format!(
                "During an update, Belay pauses the ScaledObjects {}.",
                name_some(&names)
            )),
        };
        let missing = found.into_iter().map(|(name, member)| (member.workload(), name)).collect();
        Self { missing, remark }
    }
}
