//! The rows of a plan about the Jobs that an update runs, or does not run.

use belay_api::annotations::AnnotationKey;
use belay_engine::{history::tag, stored::migration::has_succeeded};

use super::target::Target;
use crate::{
    facts::helm::review::skipped_hook_of,
    print::plan::{Row, row},
};

impl Target {
    /// Names the migration that precedes `version`, and a hook of Helm that Belay skips.
    pub(super) fn rows_about_jobs(&self, version: &str) -> Vec<Row> {
        let mut rows = Vec::new();

        let mut releases = self.snapshot.members.iter().flat_map(|member| member.releases.values());
        if let Some(template) = migration_template(self)
            && !releases
                .any(|release| tag(release) == version && has_succeeded(release, &self.prefix))
        {
            let text =
                format!("the Job of the CronJob {template} runs first; no rollback undoes it");
            rows.push(row("migration", text));
        }

        if let Some(hook) = skipped_hook_of(&self.snapshot, &self.prefix) {
            rows.push(row("warning", format!("{}. {}", hook.problem, hook.fix)));
        }
        rows
    }
}

/// Returns the CronJob whose Job runs before the update. Any member of the group may name it.
fn migration_template(target: &Target) -> Option<&String> {
    let key = target.prefix.key(AnnotationKey::Before);
    if let Some(template) = target.live.annotations.get(&key) {
        return Some(template);
    }
    let mut members = target.snapshot.group.iter().flat_map(|group| group.members.items());
    members.find_map(|member| member.live.value()?.as_ref()?.annotations.get(&key))
}
