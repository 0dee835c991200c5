//! What `approve` and `deploy` say about the Jobs that an update runs or skips, and about the wait
//! of a first update.

use belay_api::annotations::AnnotationKey;
use belay_engine::{history::tag, stored::migration::has_succeeded};
use jiff::Timestamp;

use super::target::Target;
use crate::{
    Error,
    facts::{
        plan::why_first_update_waits,
        skipped_hook::{SkippedHook, Update, ways_through},
    },
    print::plan::{Row, row},
};

impl Target {
    /// Fails if `version` may need a migration that only Helm runs. `attempt` names the command.
    pub(super) fn refuse_skipped_hook(
        &self,
        attempt: &str,
        version: &str,
        updates: &[Update<'_>],
    ) -> Result<(), Error> {
        let Self { snapshot, prefix, .. } = self;
        let Some(skipped) = SkippedHook::by_version(snapshot, version, prefix) else {
            return Ok(());
        };

        let steps = ways_through(snapshot, version, updates, prefix);
        let hints = steps.into_iter().map(|step| self.command(step));
        Err(hints.fold(Error::other(format!("{attempt}: {skipped}")), Error::with_hint))
    }

    /// Names the migration that precedes `version`, a hook that a patch skips, and what a first
    /// update waits for.
    pub(super) fn rows_about_jobs(&self, version: &str, now: Timestamp) -> Vec<Row> {
        let mut rows = Vec::new();

        let mut releases = self.snapshot.members.iter().flat_map(|member| member.releases.values());
        if let Some(template) = self.migration_template()
            && !releases
                .any(|release| tag(release) == version && has_succeeded(release, &self.prefix))
        {
            let text =
                format!("the Job of the CronJob {template} runs first; no rollback undoes it");
            rows.push(row("migration", text));
        }

        if let Some(SkippedHook::Named(names)) = SkippedHook::find(&self.snapshot, &self.prefix) {
            rows.push(row("skips", format!("{}, because this is a patch", names.join(" and "))));
        }
        if let Some(why) = why_first_update_waits(&self.snapshot, &self.prefix, now) {
            rows.push(row("warning", format!("the first update waits: {why}")));
        }
        rows
    }

    /// Returns the CronJob whose Job runs before the update. Any member of the group may name it.
    pub(super) fn migration_template(&self) -> Option<&String> {
        let key = self.prefix.key(AnnotationKey::Before);
        if let Some(template) = self.live.annotations.get(&key) {
            return Some(template);
        }
        let mut members = self.snapshot.group.iter().flat_map(|group| group.members.items());
        members.find_map(|member| member.live()?.annotations.get(&key))
    }
}
