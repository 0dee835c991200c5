//! Finds what the chart rendered last time, from Helm's release records.

use std::collections::BTreeMap;

use belay_ownership::{FieldPath, Identity, Operation};
use serde_json::Value;

use super::{
    Apply, Mode, Settings,
    comparison::with_string_data_as_data,
    memo::{MARK, Memo},
    record::Record,
};

/// Group, kind, namespace and name.
type Key = [String; 4];

/// The objects in some revisions of a release.
#[derive(Debug)]
pub struct History {
    namespace: String,
    revisions: Vec<Revision>,
}

#[derive(Debug)]
struct Revision {
    record: Record,
    has_memos: bool,
    objects: BTreeMap<Key, Stored>,
}

#[derive(Debug)]
struct Stored {
    object: Value,
    memos: BTreeMap<FieldPath, Memo>,
    has_damaged_memo: bool,
}

/// An object as it is stored in a revision.
#[derive(Debug, Clone, Copy)]
pub struct Previous<'h> {
    revision: &'h Revision,
    stored: &'h Stored,
}

/// Why the chart's previous value is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnknownPrevious {
    /// No record can be read, or none contains the object.
    #[error("{0}")]
    NoRecord(String),
    /// One of `belay`'s comments in the document cannot be parsed.
    #[error("a comment in revision {0} was edited, or a newer belay wrote it")]
    Damaged(u64),
    /// Older versions of `belay` edited fields without leaving a comment.
    #[error("an earlier belay may have edited revision {0}")]
    Unmarked(u64),
}

/// A field's current state.
#[derive(Debug, Clone, Copy)]
pub struct CurrentField<'a> {
    pub path: &'a FieldPath,
    /// The value that the chart renders, or null.
    pub chart: &'a Value,
    pub live: &'a Value,
    pub owners: &'a [Identity],
}

impl History {
    /// Each object is taken from the first record that contains it. `read` parses one YAML
    /// document.
    pub fn new(
        namespace: &str,
        records: impl IntoIterator<Item = Record>,
        read: impl Fn(&str) -> Vec<Value>,
    ) -> Self {
        let revision = |record: Record| {
            let (mut objects, mut has_memos) = (BTreeMap::new(), false);
            for document in record.manifest.split("\n---") {
                let comments = document.lines().filter_map(|line| line.strip_prefix(MARK));
                let memos: Vec<_> = comments.map(Memo::parse).collect();
                has_memos |= !memos.is_empty();
                for object in read(document) {
                    let key = key(&object, namespace);
                    let own = |memo: &Memo| Some((memo.path_in(&key[1], &key[3])?, memo.clone()));
                    let stored = Stored {
                        object: with_string_data_as_data(object).0,
                        memos: memos.iter().flatten().filter_map(own).collect(),
                        has_damaged_memo: memos.contains(&None),
                    };
                    objects.insert(key, stored);
                }
            }
            Revision { record, has_memos, objects }
        };
        Self {
            namespace: namespace.to_owned(),
            revisions: records.into_iter().map(revision).collect(),
        }
    }

    pub fn of(&self, object: &Value) -> Result<Previous<'_>, UnknownPrevious> {
        let key = key(object, &self.namespace);
        let absent =
            || UnknownPrevious::NoRecord("the release's record lacks this object".to_owned());
        let mut revisions = self.revisions.iter();
        revisions
            .find_map(|revision| Some(Previous { revision, stored: revision.objects.get(&key)? }))
            .ok_or_else(absent)
    }
}

fn key(object: &Value, namespace: &str) -> Key {
    let text = |at| object.pointer(at).and_then(Value::as_str).unwrap_or_default();
    let group = text("/apiVersion").split_once('/').map_or("", |(group, _)| group);
    let namespace =
        Some(text("/metadata/namespace")).filter(|own| !own.is_empty()).unwrap_or(namespace);
    [group, text("/kind"), namespace, text("/metadata/name")].map(str::to_owned)
}

impl<'h> Previous<'h> {
    /// Returns the value that Helm diffs against, which includes `belay`'s edits. Null if absent.
    pub fn stored(self, path: &FieldPath) -> &'h Value {
        path.value_in(&self.stored.object).unwrap_or(&Value::Null)
    }

    /// The fields that `belay` edited.
    pub fn memos(self) -> &'h BTreeMap<FieldPath, Memo> {
        &self.stored.memos
    }

    /// Returns the value that the chart rendered for a field, before any edit.
    pub fn rendered(
        self,
        field: CurrentField<'_>,
        settings: &Settings,
    ) -> Result<Memo, UnknownPrevious> {
        let (revision, stored) = (self.revision.record.revision, self.stored(field.path));
        if let Some(memo) = self.stored.memos.get(field.path) {
            Ok(memo.clone())
        } else if stored != field.chart && self.stored.has_damaged_memo {
            Err(UnknownPrevious::Damaged(revision))
        } else if stored != field.chart && self.may_be_edited(field, settings) {
            Err(UnknownPrevious::Unmarked(revision))
        } else {
            Ok(Memo::of(&self.stored.object, field.path, stored))
        }
    }

    /// Whether an older `belay`, rather than the chart, may have written a stored value that has no
    /// comment. The chart's templates and values in the record usually settle this.
    fn may_be_edited(self, field: CurrentField<'_>, settings: &Settings) -> bool {
        let (Revision { record, has_memos, .. }, stored) = (self.revision, self.stored(field.path));
        // A client-side patch makes Helm the owner only of fields that it changes, so never of a
        // preserved value.
        let wrote_it =
            |one: &Identity| settings.is_helm(one) && one.operation() == Operation::Update;
        if *has_memos || record.revision == 1 || field.owners.iter().any(wrote_it) {
            return false;
        }
        let server_side = record.apply == Apply::ServerSide;
        if stored.is_null() {
            return server_side;
        }
        let (is_live, preserves) =
            (stored == field.live, !server_side || settings.mode == Mode::Preserve);
        match (record.can_render(stored), record.can_render(field.chart)) {
            (true, false) => false,
            (false, true) => is_live || preserves,
            _ => is_live && preserves,
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const UNMARKED: Result<bool, UnknownPrevious> = Err(UnknownPrevious::Unmarked(4));

    fn comment(name: &str, value: u8) -> String {
        Memo::new("Pool", name, &FieldPath::of_fields(["size"]), &value.into()).comment()
    }

    /// The previous chart's values contain 2 and 3, and the live value is 5. `Ok` holds whether the
    /// chart is unchanged.
    #[rstest]
    #[case::unchanged("csa", json!(2), String::new(), 2, Ok(true))]
    #[case::changed("csa", json!(2), String::new(), 8, Ok(false))]
    #[case::changed_to_another_of_its_values("csa", json!(2), String::new(), 3, Ok(false))]
    #[case::changed_and_computed("csa", json!(7), String::new(), 8, Ok(false))]
    #[case::added("csa", json!(null), String::new(), 2, Ok(false))]
    #[case::preserved("csa", json!(5), comment("a", 2), 2, Ok(true))]
    #[case::preserved_then_changed("csa", json!(5), comment("a", 2), 3, Ok(false))]
    #[case::stripped("ssa", json!(null), comment("a", 2), 2, Ok(true))]
    #[case::added_beside_a_comment("ssa", json!(null), comment("b", 2), 2, Ok(false))]
    #[case::preserved_without_a_comment("csa", json!(5), String::new(), 2, UNMARKED)]
    #[case::preserved_and_moved_since("csa", json!(4), String::new(), 2, UNMARKED)]
    #[case::stripped_without_a_comment("ssa", json!(null), String::new(), 2, UNMARKED)]
    #[case::applied_by_both("ssa", json!(5), String::new(), 8, Ok(false))]
    #[case::damaged("csa", json!(5), comment("a", 2).replace(":2", ":1"), 2, Err(UnknownPrevious::Damaged(4)))]
    fn a_revision_tells_whether_the_chart_changed_a_field(
        #[case] method: &str,
        #[case] stored: Value,
        #[case] comment: String,
        #[case] chart: u8,
        #[case] expected: Result<bool, UnknownPrevious>,
    ) {
        let object = json!({ "kind": "Pool", "metadata": { "name": "a" }, "size": stored });
        let record = json!({
            "name": "web", "version": 4, "apply_method": method, "config": { "sizes": [2, 3] },
            "manifest": format!("---\n# Source: a\n{comment}\n{object}"),
        });
        let read = |text: &str| vec![text.lines().last().unwrap().parse().unwrap()];
        let history = History::new("shop", [serde_json::from_value(record).unwrap()], read);
        let (path, chart) = (FieldPath::of_fields(["size"]), json!(chart));
        let field = CurrentField { path: &path, chart: &chart, live: &json!(5), owners: &[] };
        let rendered = history.of(&object).unwrap().rendered(field, &Settings::default());
        assert_eq!(rendered.map(|memo| memo.is(&chart)), expected);
    }
}
