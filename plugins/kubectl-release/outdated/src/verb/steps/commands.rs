//! The steps that are commands of kubectl.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};

use super::{Steps, step::Step, values::name_scaled_object};
use crate::facts::ImageUse;

impl Steps<'_> {
    /// The step for the ScaledObjects, unless an upgrade of the Helm release follows. The steps
    /// for its values then name them.
    pub(super) fn name_scaled_objects(&self) -> Option<Step> {
        let has_upgrade = self.used.setup.helm_release.is_some() && self.changes_settings();
        if has_upgrade || self.pauses.missing.is_empty() {
            return None;
        }

        let commands = self.pauses.missing.iter().map(|(workload, name)| {
            self.cluster.kubectl(name_scaled_object(workload, name, self.prefix))
        });
        let text = "Name the ScaledObject that Belay pauses. Add the annotation to the workload's \
            file or chart too:";
        Some(Step::new(text, commands))
    }

    /// The step with `adopt`, if one of the chosen members needs it.
    pub(super) fn adoption(&self, is_chosen: impl Fn(&ImageUse) -> bool) -> Option<Step> {
        let mut commands = Vec::new();
        for member in &self.members.all {
            if !member.setup.needs_adoption || !is_chosen(member) {
                continue;
            }
            let target = quote(&member.setup.target);
            commands.push(format!("wait --for=create releasetarget/{target} --timeout=1m"));
            commands.push(format!("release adopt {target} --yes"));
        }
        if commands.is_empty() {
            return None;
        }

        let text = "Allow Belay to take the image over from the tool that has set it:";
        Some(Step::new(text, commands.into_iter().map(|command| self.cluster.kubectl(command))))
    }

    pub(super) fn check(&self, member: &ImageUse) -> String {
        let mut check = format!("release outdated {} --check", member.workload());
        if *self.prefix != AnnotationPrefix::default() {
            check = format!("{check} --annotation-prefix={}", self.prefix);
        }
        self.cluster.kubectl(check)
    }

    pub(super) fn annotate<'s>(
        &self,
        settings: impl Iterator<Item = &'s (AnnotationKey, String)>,
    ) -> String {
        let mut words = vec!["annotate".to_owned(), self.used.workload()];
        let mut overwrites = false;
        // A CronJob that has a group keeps it, so that is no reason for `--overwrite`.
        let has_group = self.used.setup.setting(AnnotationKey::Group).is_some();
        for (key, value) in settings.filter(|(key, _)| *key != AnnotationKey::Group || !has_group) {
            words.push(format!("{}={}", self.prefix.key(*key), quote(value)));
            overwrites |= self.used.setup.setting(*key).is_some();
        }
        if overwrites {
            words.push("--overwrite".to_owned());
        }
        self.cluster.kubectl(words.join(" "))
    }

    pub(super) fn remove(&self, keys: impl IntoIterator<Item = AnnotationKey>) -> String {
        let words: Vec<_> =
            keys.into_iter().map(|key| format!("{}-", self.prefix.key(key))).collect();
        let members: Vec<_> = self.members.all.iter().map(|member| member.workload()).collect();
        self.cluster.kubectl(format!("annotate {} {}", members.join(" "), words.join(" ")))
    }
}
