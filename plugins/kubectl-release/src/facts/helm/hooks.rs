//! Hooks that `helm upgrade` runs with a followed image, and that Belay's updates skip.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::image::ImageRef;
use belay_render_rules::jobs;
use serde_json::Value;

use super::{Source, chart};
use crate::facts::live::{Live, LiveContainer};

/// A warning about such a hook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedHook {
    pub message: String,
    pub fix: String,
}

impl SkippedHook {
    /// `None` if there is no such hook, or if the workload or its group has a migration.
    pub fn of(
        source: &Source,
        live: &Live,
        followed: &[&LiveContainer],
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        let Source::Release(record) = source else { return None };
        let [before, group] =
            [AnnotationKey::Before, AnnotationKey::Group].map(|key| prefix.key(key));
        let followed: Vec<ImageRef> =
            followed.iter().filter_map(|container| container.image.parse().ok()).collect();
        let is_followed = |image: &jobs::Image<'_>| {
            image.image.parse::<ImageRef>().is_ok_and(|image| {
                followed.iter().any(|one| one.repository().is_copy_of(image.repository()))
            })
        };
        let mut hooks = record.upgrade_hooks.iter().flat_map(|hook| chart::objects(hook).0);
        let hook = hooks.find(|hook| jobs::images(hook).iter().any(is_followed))?;
        let migrates_the_group = |object: &Value| {
            let annotations = &object["metadata"]["annotations"];
            annotations[&before].is_string()
                && live.annotations.get(&group).is_some_and(|name| annotations[&group] == *name)
        };
        if live.annotations.contains_key(&before)
            || chart::objects(&record.manifest).0.iter().any(migrates_the_group)
        {
            return None;
        }
        let text = |at| hook.pointer(at).and_then(Value::as_str).unwrap_or_default();
        Some(Self {
            message: format!(
                "the Helm hook {} {} uses the followed image, and Belay does not run hooks: a new \
                 version starts without it",
                text("/kind"),
                text("/metadata/name"),
            ),
            fix: format!(
                "if the hook migrates data, copy its Job into a suspended CronJob, and name that in \
                 the annotation {before}"
            ),
        })
    }
}
