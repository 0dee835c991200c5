//! Finds what the chart rendered last time, from Helm's release records.
//!
//! Most rules ask whether the chart has changed a field. Helm's record alone cannot answer that,
//! because it holds `belay`'s output: if the chart said 2 replicas and `belay` preserved 5, the
//! record says 5. So this module also reads the [comments](crate::chart_value) that `belay` left
//! there.

use std::collections::BTreeMap;

use belay_ownership::{Element, FieldPath, Identity, Operation};
use serde_json::Value;

use super::{
    chart_value::{COMMENT_PREFIX, ChartValue},
    random,
    record::{Record, decode_base64},
};
use crate::{
    object::{api_group, kind_and_name, move_string_data, namespace_or},
    settings::{ApplyMode, Mode, Settings},
};

/// Identifies an object, whatever its API version.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ObjectKey {
    group: String,
    kind: String,
    namespace: String,
    name: String,
}

impl ObjectKey {
    fn new(object: &Value, default_namespace: &str) -> Self {
        let (kind, name) = kind_and_name(object);
        Self {
            group: api_group(object).to_owned(),
            kind: kind.to_owned(),
            namespace: namespace_or(object, default_namespace).to_owned(),
            name: name.to_owned(),
        }
    }
}

/// The objects in some revisions of a release. The first revision is the one that Helm diffs
/// against, and a failed one may follow it.
#[derive(Debug)]
pub struct History {
    namespace: String,
    revisions: Vec<Revision>,
}

#[derive(Debug)]
struct Revision {
    record: Record,
    /// Whether any document has one of `belay`'s comments, even a damaged one.
    has_chart_values: bool,
    /// Whether it has the [signature](ChartValue::signature). If so, every edited image has a
    /// comment.
    is_signed: bool,
    objects: BTreeMap<ObjectKey, StoredObject>,
}

impl Revision {
    fn new(record: Record, namespace: &str, parse: impl Fn(&str) -> Vec<Value>) -> Self {
        let mut objects = BTreeMap::new();
        let mut has_chart_values = false;
        let mut is_signed = false;

        for document in record.manifest.split("\n---") {
            let comments = document.lines().filter_map(|line| line.strip_prefix(COMMENT_PREFIX));
            let chart_values: Vec<_> = comments.map(ChartValue::parse).collect();
            has_chart_values |= !chart_values.is_empty();
            is_signed |=
                chart_values.iter().flatten().any(|comment| *comment == ChartValue::signature());
            // Helm writes the path of the template above each document.
            let source = document.lines().find_map(|line| line.strip_prefix("# Source: "));

            for mut object in parse(document) {
                move_string_data(&mut object);
                let key = ObjectKey::new(&object, namespace);
                let own_chart_values = chart_values.iter().flatten().filter_map(|chart_value| {
                    Some((chart_value.path_in(&key.kind, &key.name)?, chart_value.clone()))
                });
                let stored = StoredObject {
                    object,
                    source: source.unwrap_or_default().to_owned(),
                    chart_values: own_chart_values.collect(),
                    has_damaged_chart_value: chart_values.contains(&None),
                };
                objects.insert(key, stored);
            }
        }
        Self { record, has_chart_values, is_signed, objects }
    }
}

#[derive(Debug)]
struct StoredObject {
    object: Value,
    /// The path of its template.
    source: String,
    chart_values: BTreeMap<FieldPath, ChartValue>,
    /// Whether a comment in its document cannot be parsed. It might be about any field.
    has_damaged_chart_value: bool,
}

/// An object as it is stored in a revision.
#[derive(Debug, Clone, Copy)]
pub struct PreviousObject<'h> {
    revision: &'h Revision,
    stored: &'h StoredObject,
}

/// Why the chart's previous value is unknown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum UnknownPrevious {
    /// No record can be read, or none contains the object.
    #[error("{0}")]
    NoRecord(String),
    /// One of `belay`'s comments in the document cannot be parsed.
    #[error("a comment in revision {0} was edited, or a newer belay wrote it")]
    Damaged(u64),
    /// The revision has no comments, and may have edited fields all the same.
    #[error("an earlier belay may have edited revision {0}, which has no comments")]
    Uncommented(u64),
    /// The revision's comment says that the value was already unknown then.
    #[error("it was already unknown in revision {0}")]
    AlreadyUnknown(u64),
    /// Only a failed revision has the object, and Helm may not have applied it.
    #[error("revision {0} failed, and may not have delivered it")]
    Failed(u64),
}

/// Whether the chart has changed an image since a revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ChartChange {
    #[default]
    No,
    Yes,
    /// The records cannot tell. This holds the reason, as part of a sentence.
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
    /// Indexes the objects of these records. `parse` returns the objects in one YAML document.
    pub fn new(
        namespace: &str,
        records: impl IntoIterator<Item = Record>,
        parse: impl Fn(&str) -> Vec<Value>,
    ) -> Self {
        let revisions = records.into_iter().map(|record| Revision::new(record, namespace, &parse));
        Self { namespace: namespace.to_owned(), revisions: revisions.collect() }
    }

    /// Looks an object up in the first record that contains it.
    pub fn find(&self, object: &Value) -> Result<PreviousObject<'_>, UnknownPrevious> {
        self.find_all(object).next().ok_or_else(|| {
            UnknownPrevious::NoRecord("the release's record lacks this object".to_owned())
        })
    }

    /// Looks an object up in every record.
    pub fn find_all(&self, object: &Value) -> impl Iterator<Item = PreviousObject<'_>> + use<'_> {
        let key = ObjectKey::new(object, &self.namespace);
        self.revisions.iter().filter_map(move |revision| {
            Some(PreviousObject { revision, stored: revision.objects.get(&key)? })
        })
    }

    /// The objects of the first record. Helm deletes those that the next manifest lacks.
    pub fn current_objects(&self) -> impl Iterator<Item = PreviousObject<'_>> {
        let first = self.revisions.iter().take(1);
        first.flat_map(|revision| {
            revision.objects.values().map(move |stored| PreviousObject { revision, stored })
        })
    }

    /// Whether these are the same object, in whichever API version.
    pub fn is_same_object(&self, left: &Value, right: &Value) -> bool {
        left["metadata"]["name"] == right["metadata"]["name"]
            && ObjectKey::new(left, &self.namespace) == ObjectKey::new(right, &self.namespace)
    }
}

impl<'h> PreviousObject<'h> {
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
    pub fn stored_text(self, path: &FieldPath) -> Option<String> {
        match path.elements() {
            [Element::Field(map), Element::Field(key)] if &**map == "stringData" => {
                decode_base64(self.object()["data"][&**key].as_str()?)
            }
            _ => self.stored(path).as_str().map(str::to_owned),
        }
    }

    /// Fails if Helm may never have applied the field's value, as after a conflict. A field with a
    /// comment is exempt: `belay` kept it, so Helm had no change of the chart to apply there.
    pub(crate) fn check_applied(self, path: &FieldPath) -> Result<(), UnknownPrevious> {
        let record = self.record();
        if record.has_failed() && !self.chart_values().contains_key(path) {
            return Err(UnknownPrevious::Failed(record.revision));
        }
        Ok(())
    }

    /// The fields that `belay` edited.
    pub fn chart_values(self) -> &'h BTreeMap<FieldPath, ChartValue> {
        &self.stored.chart_values
    }

    /// Whether `belay` preserved an image that an operator owns, and that is now `live`. It wrote
    /// no comment if the chart had the same image.
    pub fn has_preserved(self, path: &FieldPath, live: &str) -> bool {
        let Some(stored) = self.stored(path).as_str() else { return false };
        self.chart_values().contains_key(path) || (stored == live && !self.record().is_install())
    }

    /// Whether the chart rendered this value. Use it only for fields whose edit always has a
    /// comment.
    pub fn has_rendered(self, path: &FieldPath, value: &Value) -> bool {
        match self.chart_values().get(path) {
            Some(chart_value) => chart_value.matches(value),
            None => self.stored(path) == value,
        }
    }

    /// Returns the value that the chart rendered for a field, before any edit.
    pub fn rendered(
        self,
        field: CurrentField<'_>,
        settings: &Settings,
    ) -> Result<ChartValue, UnknownPrevious> {
        let revision = self.record().revision;
        if let Some(chart_value) = self.chart_values().get(field.path) {
            if chart_value.is_unknown() {
                return Err(UnknownPrevious::AlreadyUnknown(revision));
            }
            return Ok(chart_value.clone());
        }

        let stored = self.stored(field.path);
        // A stored value that the chart still renders counts as the chart's, even without a
        // comment. Only a different one raises the question of who wrote it.
        if stored != field.chart {
            if self.stored.has_damaged_chart_value {
                return Err(UnknownPrevious::Damaged(revision));
            }
            if self.may_be_edited(field, settings) {
                return Err(UnknownPrevious::Uncommented(revision));
            }
        }
        Ok(ChartValue::in_object(self.object(), field.path, stored))
    }

    /// Returns the text that the chart rendered for a field, unless a comment has only its digest.
    pub fn rendered_text(self, path: &FieldPath) -> Option<&'h str> {
        match self.chart_values().get(path) {
            Some(chart_value) => chart_value.value()?.as_str(),
            None => self.stored(path).as_str(),
        }
    }

    /// Whether the chart, which now renders `image`, rendered a different image in this revision.
    ///
    /// A revision without comments may have a replaced image. For such a revision, this searches
    /// the record's templates and values for the stored tag and then for the new one. If it finds
    /// neither, the answer is unknown.
    pub fn change_of(self, path: &FieldPath, image: &str) -> ChartChange {
        let record = self.record();
        if let Some(chart_value) = self.chart_values().get(path) {
            let is_same = chart_value.matches(&image.into());
            return if is_same { ChartChange::No } else { ChartChange::Yes };
        }
        if self.stored.has_damaged_chart_value {
            return ChartChange::Unknown(UnknownPrevious::Damaged(record.revision).to_string());
        }

        let stored = self.stored(path);
        let is_from_chart =
            stored.as_str().is_some_and(|stored| record.has_probably_rendered(stored));
        // A signed revision would have a comment on an edited image, and an install has no image
        // to keep. In both, the stored image is therefore the chart's.
        if self.revision.is_signed || record.is_install() || is_from_chart {
            if stored == image { ChartChange::No } else { ChartChange::Yes }
        } else if record.has_probably_rendered(image) {
            ChartChange::No
        } else {
            ChartChange::Unknown(format!("revision {} has no comment on it", record.revision))
        }
    }

    /// Whether `belay`, rather than the chart, may have written a stored value that has no comment.
    fn may_be_edited(self, field: CurrentField<'_>, settings: &Settings) -> bool {
        let Revision { record, has_chart_values, .. } = self.revision;
        // A client-side patch makes Helm the owner only of fields that it changes, so never of a
        // preserved value.
        let is_patched_by_helm = field
            .owners
            .iter()
            .any(|owner| settings.is_helm(owner) && owner.operation() == Operation::Update);
        if *has_chart_values || record.is_install() || is_patched_by_helm {
            return false;
        }

        let server_side = record.next_apply == ApplyMode::ServerSide;
        if self.stored(field.path).is_null() {
            // `belay` strips fields only under server-side apply.
            server_side
        } else {
            // It writes the live value if it cannot strip, or is told to preserve.
            !server_side || settings.mode == Mode::Preserve
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const UNCOMMENTED: Result<bool, UnknownPrevious> = Err(UnknownPrevious::Uncommented(4));

    fn comment(name: &str, value: u8) -> String {
        ChartValue::new("Pool", name, &FieldPath::of_fields(["size"]), &value.into()).to_comment()
    }

    fn unknown() -> String {
        ChartValue::new("Pool", "a", &FieldPath::of_fields(["size"]), &2.into())
            .into_unknown()
            .to_comment()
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
    #[case::changed_after_a_run_without_edits("csa", json!(2), ChartValue::signature().to_comment(), 8, Ok(false))]
    #[case::preserved_without_a_comment("csa", json!(5), String::new(), 2, UNCOMMENTED)]
    #[case::stripped_without_a_comment("ssa", json!(null), String::new(), 2, UNCOMMENTED)]
    #[case::already_unknown("csa", json!(5), unknown(), 2, Err(UnknownPrevious::AlreadyUnknown(4)))]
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
        let path = FieldPath::of_fields(["size"]);
        let chart = json!(chart);
        let field = CurrentField { path: &path, chart: &chart, owners: &[] };

        let rendered = history.find(&object).unwrap().rendered(field, &Settings::default());

        assert_eq!(rendered.map(|chart_value| chart_value.matches(&chart)), expected);
    }

    /// The chart's default is 3.0.0, and `set` is the tag that the user set in the revision.
    /// `expected` says whether the chart has changed the image, or is `None` if that is unknown.
    #[rstest]
    #[case::signed(true, Some("a:3.1.0"), None, "a:3.1.0", Some(false))]
    #[case::signed_and_changed(true, Some("a:3.1.0"), None, "a:3.0.0", Some(true))]
    #[case::plain_helm(false, Some("a:3.0.0"), None, "a:2.0.0", Some(true))]
    #[case::preserved(false, Some("a:3.4.0"), None, "a:3.0.0", Some(false))]
    #[case::stripped(false, None, Some("3.1.0"), "a:3.1.0", Some(false))]
    #[case::back_to_what_was_preserved(false, Some("a:3.4.0"), None, "a:3.4.0", None)]
    #[case::back_to_the_default(false, None, Some("3.1.0"), "a:3.0.0", None)]
    fn without_a_comment_the_templates_and_values_tell_whether_the_image_changed(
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
            "manifest": if is_signed { ChartValue::signature().to_comment() } else { comment("b", 2) },
        });
        let records = [serde_json::from_value(record).unwrap()];
        let history = History::new("shop", records, |_| vec![object.clone()]);

        let change =
            history.find(&object).unwrap().change_of(&FieldPath::of_fields(["image"]), chart);

        let is_known = !matches!(change, ChartChange::Unknown(_));
        assert_eq!(is_known.then_some(change == ChartChange::Yes), expected);
    }
}
