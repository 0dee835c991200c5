//! Works out how values files must change so that plain Helm renders the versions that run.
//!
//! Belay updates the cluster and never Git, so a rebuilt cluster would start old versions. A wrong
//! edit is worse than none: it is merged unread, and takes effect only when the cluster is lost.
//! Therefore any doubt about a key is an error, and then no file changes.
//!
//! `healthy` chooses each target's version, `search` and `choice` find its keys, `slot` spells the
//! values, `wanted` collects them, and `edit` puts them into the files.

pub mod chart;
mod choice;
mod edit;
mod file;
mod healthy;
mod installation;
mod key;
mod search;
mod slot;
mod templates;
mod wanted;

pub use self::{choice::NamedKey, file::ValuesFile, installation::Installation};
use self::{
    slot::{Setting, WantedValue},
    wanted::WantedValues,
};
use crate::Error;

/// The result of editing values files in memory.
#[derive(Debug)]
pub struct ValuesPlan {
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
    pub fn update(
        &self,
        files: &[ValuesFile],
        named_keys: &[NamedKey],
    ) -> Result<ValuesPlan, Error> {
        let WantedValues { values: all_wanted, notes, is_complete } =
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

            let is_in_a_file = files.iter().any(|file| file.sets(key));
            if !is_in_a_file && key.value_in(&self.chart.supplied).is_some() {
                plan.notes.push(format!(
                    "warning: Helm last got {key} from --set or from another file; remove it \
                     there, or it may override this value"
                ));
            }
            edit::apply(&self.chart, &mut plan.files, wanted, &all_wanted)?;
            plan.changes.push(format!("{} needs {key}: \"{value}\"", wanted.target));
        }
        Ok(plan)
    }

    /// Makes a file that has nothing but the versions.
    pub fn new_file(&self, named_keys: &[NamedKey]) -> Result<ValuesPlan, Error> {
        let heading = format!(
            "# The versions of the Helm release {}. Give Helm this file last.\n",
            self.name
        );
        let file = ValuesFile::parse("a new file", heading.as_bytes())
            .map_err(|why| Error::other(why.to_string()))?;
        let files = vec![file];

        let WantedValues { values: all_wanted, notes, is_complete } =
            WantedValues::collect(self, named_keys, &edit::merged_values(&files))?;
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
