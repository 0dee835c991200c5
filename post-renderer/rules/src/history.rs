//! Finds what the chart rendered last time, from Helm's release records.

use std::collections::BTreeMap;

use belay_ownership::{Element, FieldPath, Identity, Operation};
use serde_json::Value;

use super::{
    Apply, Mode, Settings,
    comparison::with_string_data_as_data,
    memo::{MARK, Memo},
    random,
    record::{Record, decoded},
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
    /// Whether it has the [signature](Memo::signature), and so a comment for each edited image too.
    is_signed: bool,
    objects: BTreeMap<Key, Stored>,
}

#[derive(Debug)]
struct Stored {
    object: Value,
    /// The path of its template.
    source: String,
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
    #[error("an earlier belay may have edited revision {0}, which has no comments")]
    Unmarked(u64),
    /// The revision's comment says that the value was already unknown then.
    #[error("it was already unknown in revision {0}")]
    Unsettled(u64),
    /// Only a failed revision has the object, and Helm may not have applied it.
    #[error("revision {0} failed, and may not have delivered it")]
    Failed(u64),
}

/// Whether the chart has changed an image since a revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Change {
    #[default]
    No,
    Yes,
    /// Holds the reason, as part of a sentence.
    Unknown(String),
}

/// A field's current state.
#[derive(Debug, Clone, Copy)]
pub struct CurrentField<'a> {
    pub path: &'a FieldPath,
    /// The value that the chart renders, or null.
    pub chart: &'a Value,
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
            let (mut objects, mut has_memos, mut is_signed) = (BTreeMap::new(), false, false);
            for document in record.manifest.split("\n---") {
                let comments = document.lines().filter_map(|line| line.strip_prefix(MARK));
                let memos: Vec<_> = comments.map(Memo::parse).collect();
                has_memos |= !memos.is_empty();
                is_signed |= memos.iter().flatten().any(|memo| *memo == Memo::signature());
                let source = document.lines().find_map(|line| line.strip_prefix("# Source: "));
                for object in read(document) {
                    let key = key(&object, namespace);
                    let own = |memo: &Memo| Some((memo.path_in(&key[1], &key[3])?, memo.clone()));
                    let stored = Stored {
                        object: with_string_data_as_data(object).0,
                        source: source.unwrap_or_default().to_owned(),
                        memos: memos.iter().flatten().filter_map(own).collect(),
                        has_damaged_memo: memos.contains(&None),
                    };
                    objects.insert(key, stored);
                }
            }
            Revision { record, has_memos, is_signed, objects }
        };
        Self {
            namespace: namespace.to_owned(),
            revisions: records.into_iter().map(revision).collect(),
        }
    }

    pub fn of(&self, object: &Value) -> Result<Previous<'_>, UnknownPrevious> {
        let absent =
            || UnknownPrevious::NoRecord("the release's record lacks this object".to_owned());
        self.each(object).next().ok_or_else(absent)
    }

    /// Returns an object as each revision has it.
    pub fn each(&self, object: &Value) -> impl Iterator<Item = Previous<'_>> + use<'_> {
        let key = key(object, &self.namespace);
        let revisions = self.revisions.iter();
        revisions.filter_map(move |revision| {
            Some(Previous { revision, stored: revision.objects.get(&key)? })
        })
    }

    /// The objects of the first record. Helm deletes those that the next manifest lacks.
    pub fn current(&self) -> impl Iterator<Item = Previous<'_>> {
        let first = self.revisions.iter().take(1);
        first.flat_map(|revision| {
            revision.objects.values().map(move |stored| Previous { revision, stored })
        })
    }

    /// Whether these are the same object, in whichever API version.
    pub fn is_same(&self, one: &Value, other: &Value) -> bool {
        one["metadata"]["name"] == other["metadata"]["name"]
            && key(one, &self.namespace) == key(other, &self.namespace)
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
    /// The whole object, with `belay`'s edits.
    pub fn object(self) -> &'h Value {
        &self.stored.object
    }

    pub fn record(self) -> &'h Record {
        &self.revision.record
    }

    /// Whether the object's template shows that it renders a new value for this field each time.
    pub fn is_random(self, path: &FieldPath) -> bool {
        let template = self.record().template(&self.stored.source);
        template.is_some_and(|template| random::is_random(template, self.object(), path))
    }

    /// Returns the value that Helm diffs against, which includes `belay`'s edits. Null if absent.
    pub fn stored(self, path: &FieldPath) -> &'h Value {
        path.value_in(&self.stored.object).unwrap_or(&Value::Null)
    }

    /// Returns a stored string. A Secret's `stringData` is found too.
    pub fn text(self, path: &FieldPath) -> Option<String> {
        match path.elements() {
            [Element::Field(map), Element::Field(key)] if &**map == "stringData" => {
                decoded(self.object()["data"][&**key].as_str()?)
            }
            _ => self.stored(path).as_str().map(str::to_owned),
        }
    }

    /// Fails if Helm may never have applied the field's value, as after a conflict.
    pub(crate) fn delivered(self, path: &FieldPath) -> Result<(), UnknownPrevious> {
        let Record { status, revision, .. } = self.record();
        let is_known = status != "failed" || self.memos().contains_key(path);
        if is_known { Ok(()) } else { Err(UnknownPrevious::Failed(*revision)) }
    }

    /// The fields that `belay` edited.
    pub fn memos(self) -> &'h BTreeMap<FieldPath, Memo> {
        &self.stored.memos
    }

    /// Whether the chart rendered this value for a field that every version of `belay` has edited
    /// only with a comment.
    pub fn has_rendered(self, path: &FieldPath, value: &Value) -> bool {
        self.memos().get(path).map_or_else(|| self.stored(path) == value, |memo| memo.is(value))
    }

    /// Returns the value that the chart rendered for a field, before any edit.
    pub fn rendered(
        self,
        field: CurrentField<'_>,
        settings: &Settings,
    ) -> Result<Memo, UnknownPrevious> {
        let (revision, stored) = (self.revision.record.revision, self.stored(field.path));
        if let Some(memo) = self.stored.memos.get(field.path) {
            if memo.is_unknown() {
                Err(UnknownPrevious::Unsettled(revision))
            } else {
                Ok(memo.clone())
            }
        } else if stored != field.chart && self.stored.has_damaged_memo {
            Err(UnknownPrevious::Damaged(revision))
        } else if stored != field.chart && self.may_be_edited(field, settings) {
            Err(UnknownPrevious::Unmarked(revision))
        } else {
            Ok(Memo::of(&self.stored.object, field.path, stored))
        }
    }

    /// Whether the chart, which now renders `image`, rendered a different image in this revision.
    ///
    /// Older versions of `belay` replaced images without leaving a comment. For such a revision, this
    /// searches the record's templates and values for the stored tag and then for the new one. If it finds
    /// neither, the answer is unknown.
    pub fn change_of(self, path: &FieldPath, image: &str) -> Change {
        let (Revision { record, is_signed, .. }, stored) = (self.revision, self.stored(path));
        let known = |is_same| if is_same { Change::No } else { Change::Yes };
        if let Some(memo) = self.memos().get(path) {
            return known(memo.is(&image.into()));
        }
        if self.stored.has_damaged_memo {
            return Change::Unknown(UnknownPrevious::Damaged(record.revision).to_string());
        }
        let is_charts = stored.as_str().is_some_and(|stored| record.suggests(stored));
        if *is_signed || record.revision == 1 || is_charts {
            known(stored == image)
        } else if record.suggests(image) {
            Change::No
        } else {
            Change::Unknown(format!("revision {} has no comment on it", record.revision))
        }
    }

    /// Whether an older `belay`, rather than the chart, may have written a stored value that has no
    /// comment.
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
        if stored.is_null() { server_side } else { !server_side || settings.mode == Mode::Preserve }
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

    fn unknown() -> String {
        Memo::new("Pool", "a", &FieldPath::of_fields(["size"]), &2.into()).unknown().comment()
    }

    /// `Ok` holds whether the chart is unchanged.
    #[rstest]
    #[case::unchanged("csa", json!(2), String::new(), 2, Ok(true))]
    #[case::changed("ssa", json!(2), String::new(), 8, Ok(false))]
    #[case::changed_beside_a_comment("csa", json!(2), comment("b", 2), 8, Ok(false))]
    #[case::added("csa", json!(null), String::new(), 2, Ok(false))]
    #[case::preserved("csa", json!(5), comment("a", 2), 2, Ok(true))]
    #[case::preserved_then_changed("csa", json!(5), comment("a", 2), 3, Ok(false))]
    #[case::stripped("ssa", json!(null), comment("a", 2), 2, Ok(true))]
    #[case::added_beside_a_comment("ssa", json!(null), comment("b", 2), 2, Ok(false))]
    #[case::changed_after_a_run_without_edits("csa", json!(2), Memo::signature().comment(), 8, Ok(false))]
    #[case::preserved_without_a_comment("csa", json!(5), String::new(), 2, UNMARKED)]
    #[case::stripped_without_a_comment("ssa", json!(null), String::new(), 2, UNMARKED)]
    #[case::unsettled("csa", json!(5), unknown(), 2, Err(UnknownPrevious::Unsettled(4)))]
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
            "name": "web", "version": 4, "apply_method": method,
            "manifest": format!("---\n# Source: a\n{comment}\n{object}"),
        });
        let read = |text: &str| vec![text.lines().last().unwrap().parse().unwrap()];
        let history = History::new("shop", [serde_json::from_value(record).unwrap()], read);
        let (path, chart) = (FieldPath::of_fields(["size"]), json!(chart));
        let field = CurrentField { path: &path, chart: &chart, owners: &[] };
        let rendered = history.of(&object).unwrap().rendered(field, &Settings::default());
        assert_eq!(rendered.map(|memo| memo.is(&chart)), expected);
    }

    /// The chart's default is 3.0.0. `set` is the user's tag in the revision. `expected` is `None` in
    /// doubt.
    #[rstest]
    #[case::signed(true, Some("a:3.1.0"), None, "a:3.1.0", Some(false))]
    #[case::signed_and_changed(true, Some("a:3.1.0"), None, "a:3.0.0", Some(true))]
    #[case::plain_helm(false, Some("a:3.0.0"), None, "a:2.0.0", Some(true))]
    #[case::preserved(false, Some("a:3.4.0"), None, "a:3.0.0", Some(false))]
    #[case::stripped(false, None, Some("3.1.0"), "a:3.1.0", Some(false))]
    #[case::back_to_what_was_preserved(false, Some("a:3.4.0"), None, "a:3.4.0", None)]
    #[case::back_to_the_default(false, None, Some("3.1.0"), "a:3.0.0", None)]
    fn a_revision_without_a_comment_on_the_image_tells_what_it_can(
        #[case] is_signed: bool,
        #[case] stored: Option<&str>,
        #[case] set: Option<&str>,
        #[case] chart: &str,
        #[case] expected: Option<bool>,
    ) {
        let object = json!({ "kind": "Pool", "metadata": { "name": "a" }, "image": stored });
        let record = json!({
            "name": "web", "version": 4, "chart": { "metadata": { "appVersion": "3.0.0" } },
            "config": { "image": { "tag": set }, "color": "red" },
            "manifest": if is_signed { Memo::signature().comment() } else { comment("b", 2) },
        });
        let records = [serde_json::from_value(record).unwrap()];
        let history = History::new("shop", records, |_| vec![object.clone()]);
        let change =
            history.of(&object).unwrap().change_of(&FieldPath::of_fields(["image"]), chart);
        let is_known = !matches!(change, Change::Unknown(_));
        assert_eq!(is_known.then_some(change == Change::Yes), expected);
    }
}
