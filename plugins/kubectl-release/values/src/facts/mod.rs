//! Works out how values files must change so that plain Helm renders the versions that run.
//!
//! Belay updates the cluster and never Git, so a rebuilt cluster would start old versions. A wrong
//! edit is worse than none: it is merged unread, and takes effect only when the cluster is lost.
//! Therefore any doubt about a key is an error, and then no file changes.
//!
//! `healthy` chooses each target's version, and `sharing` passes it on to hooks and CronJobs.
//! `choice` picks among the keys that the core's `chart_values` finds, `wanted` collects the
//! values, and `edit` puts them into the files.

mod blocked;
mod choice;
mod edit;
mod file;
mod healthy;
mod installation;
mod sharing;
mod wanted;

use belay_plugin_core::{
    Error,
    facts::chart_values::{Key, Setting, search, slot::WantedValue},
};

use self::wanted::WantedValues;
pub(crate) use self::{choice::NamedKey, file::ValuesFile, installation::Installation};

/// The result of editing values files in memory.
#[derive(Debug)]
pub(crate) struct ValuesPlan {
    /// The files after the edit, in their order.
    pub files: Vec<ValuesFile>,
    /// One sentence for each value that changes.
    pub changes: Vec<String>,
    /// Lines for standard error.
    pub notes: Vec<String>,
    /// Whether every target has a healthy version.
    pub is_complete: bool,
}

impl Installation {
    /// Edits the files that Helm gets, given in Helm's order.
    pub(crate) fn update(
        &self,
        files: &[ValuesFile],
        named_keys: &[NamedKey],
    ) -> Result<ValuesPlan, Error> {
        let WantedValues { values: all_wanted, notes, side_effects, is_complete } =
            WantedValues::collect(self, named_keys, &edit::merged_values(files))?;
        let mut plan =
            ValuesPlan { files: files.to_vec(), changes: Vec::new(), notes, is_complete };

        let before = edit::effective_values(&self.chart, files);
        for wanted in &all_wanted {
            let Setting { key, value } = &wanted.setting;
            let text = key.text_in(&before);
            // A key need not hold the version to render it: an empty tag may fall back to the
            // chart's `appVersion`. Such a key stays, unless the files have changed it since the
            // release.
            let is_as_in_release = text == key.text_in(&self.chart.values);
            if text == *value || (is_as_in_release && self.keeps_rendering(wanted, &all_wanted)) {
                continue;
            }

            plan.notes.extend(self.describe_override(key, &text, files));
            plan.notes.extend(self.describe_filled_tag(key, &text));
            edit::apply(&self.chart, &mut plan.files, wanted, &all_wanted)?;
            plan.changes.push(format!("{} needs {key}: \"{value}\"", wanted.target));
        }

        if !plan.changes.is_empty() {
            plan.notes.extend(side_effects);
        }
        for (before, after) in files.iter().zip(&plan.files) {
            if before.text != after.text {
                plan.notes.push(format!(
                    "note: if other environments share {}, they get these versions too",
                    after.name
                ));
            }
        }
        Ok(plan)
    }

    /// Warns if the release has its value for a key from somewhere else than the files, which give
    /// the key this `text`.
    fn describe_override(&self, key: &Key, text: &str, files: &[ValuesFile]) -> Option<String> {
        key.value_in(&self.chart.supplied)?;
        if !files.iter().any(|file| file.sets(key)) {
            return Some(format!(
                "warning: Helm last got {key} from --set or from another file; remove it there, or \
                 it may override this value"
            ));
        }
        if key.text_in(&self.chart.supplied) == text {
            return None;
        }
        Some(format!(
            "note: Helm last got another value for {key}. If that came from --set, remove it there, \
             because --set overrides the file"
        ))
    }

    /// Says what it means to fill a tag that has had this `text`.
    fn describe_filled_tag(&self, key: &Key, text: &str) -> Option<String> {
        if !text.is_empty() || search::is_digest(key) || !self.chart.has_key(key) {
            return None;
        }
        Some(format!(
            "note: {key} was empty. Once it is set, a new version of the chart no longer changes \
             the image through its appVersion"
        ))
    }

    /// Makes a file that has nothing but the versions.
    pub(crate) fn new_file(&self, named_keys: &[NamedKey]) -> Result<ValuesPlan, Error> {
        let heading = format!(
            "# The versions of the Helm release {}. Give Helm this file last.\n",
            self.name
        );
        let file = ValuesFile::parse("a new file", heading.as_bytes())
            .map_err(|why| Error::other(why.to_string()))?;
        let files = vec![file];

        let WantedValues { values: all_wanted, mut notes, side_effects, is_complete } =
            WantedValues::collect(self, named_keys, &edit::merged_values(&files))?;
        notes.extend(side_effects);
        let mut plan = ValuesPlan { files, changes: Vec::new(), notes, is_complete };

        for wanted in &all_wanted {
            let Setting { key, value } = &wanted.setting;
            if let Some(list) = key.enclosing_list() {
                let error =
                    Error::other(format!("set {key} in a new file: Helm does not merge lists"));
                return Err(error.with_hint(format!("name the file that has {list} with -f")));
            }
            // An empty value, such as a digest that the image lacks, is needed only to override one
            // that the release has.
            if !value.is_empty() || !key.text_in(&self.chart.values).is_empty() {
                plan.notes.extend(self.describe_filled_tag(key, &key.text_in(&self.chart.values)));
                edit::apply(&self.chart, &mut plan.files, wanted, &all_wanted)?;
            }
        }
        Ok(plan)
    }

    /// Whether the release's own value goes on rendering the version. An empty tag does so until
    /// the key that it falls back to changes.
    fn keeps_rendering(&self, wanted: &WantedValue, all_wanted: &[WantedValue]) -> bool {
        let mut changing = all_wanted.iter().filter(|other| !other.is_rendered);
        wanted.is_rendered
            && !changing.any(|other| self.chart.falls_back(&wanted.setting.key, &other.setting.key))
    }
}

#[cfg(test)]
mod tests;
