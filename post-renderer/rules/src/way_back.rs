//! Finds what an upgrade does to a rollback to the deployed revision.
//!
//! A rollback runs no post-renderer. A stripped field survives it only while the object exists and
//! a manager other than Helm owns the field.

use belay_api::shell::quote;
use belay_ownership::{Element, FieldPath};
use belay_workload::WorkloadKind;
use serde_json::{Value, json};

use super::{
    Apply, Comparison, FetchError, Settings, field::kind_and_name, forecast::put,
    history::Previous, item_index, memo::Memo, record::Record,
};

/// What to say when a release gets its first stripped revision.
pub const FIRST_STRIP: &str = "this revision lacks the fields that belay strips, so a rollback to it \
    fails with --force-replace, with Helm 3, or after a forced rollback to an older one. Upgrade to its \
    values instead, or give belay --mode=preserve";

/// Whether Helm leaves this live object in place when a release drops it.
pub(crate) fn survives(live: &Value) -> bool {
    live["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
}

/// The fields that `belay` stripped from an object. Older versions wrote no comment on an image.
pub fn stripped(previous: Previous<'_>) -> Vec<FieldPath> {
    let memos = previous.memos().iter();
    let memos =
        memos.filter(|(path, memo)| previous.stored(path).is_null() && !memo.is(&Value::Null));
    let mut paths: Vec<_> = memos.map(|(path, _)| path.clone()).collect();
    let object = previous.object();
    let version = object["apiVersion"].as_str().unwrap_or_default();
    let Some(kind) = WorkloadKind::of(version, kind_and_name(object).0) else { return paths };
    for list in ["containers", "initContainers"] {
        let list = FieldPath::of_fields(kind.pod_spec_path().iter().copied().chain([list]));
        let containers = previous.stored(&list).as_array().into_iter().flatten();
        let names =
            containers.filter(|it| it["image"].is_null()).filter_map(|it| it["name"].as_str());
        let image =
            |name| list.clone().join(Element::item("name", name)).join(Element::field("image"));
        paths.extend(names.map(image).filter(|path| !previous.memos().contains_key(path)));
    }
    paths
}

/// What an upgrade does to an object with [stripped] fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Danger {
    /// False if it depends on what a hook does, or on something that could not be read.
    pub is_certain: bool,
    pub sentence: String,
}

/// Two dry runs that show whether [fields that stay](Upgrade::left_behind) make an upgrade fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftBehind {
    /// What Helm applies.
    pub with: Value,
    /// The same, but it clears those fields.
    pub without: Value,
    pub manager: String,
    /// The warning to show if the API server rejects `with` but accepts `without`.
    pub sentence: String,
}

/// The upgrade of one object.
#[derive(Debug, Clone, Copy)]
pub struct Upgrade<'a> {
    pub previous: Previous<'a>,
    pub live: Result<Option<&'a Value>, &'a FetchError>,
    /// The object in the manifests that Helm is about to apply.
    pub next: Option<&'a Value>,
    /// Whether the rollback would use client-side apply, whatever the revision was applied with.
    pub rolls_back_client_side: bool,
}

impl Upgrade<'_> {
    pub fn danger(self, settings: &Settings) -> Option<Danger> {
        let mut lost = stripped(self.previous);
        let (is_certain, cause) = match self.cause(&mut lost, settings) {
            Ok(Some(cause)) => (true, cause.to_owned()),
            Ok(None) if settings.may_vanish => {
                lost = stripped(self.previous);
                (false, "the object may be deleted during this upgrade, as by a hook".to_owned())
            }
            Ok(None) => return None,
            Err(why) => (false, format!("the object could not be read: {why}")),
        };
        let (object, record) = (self.previous.object(), self.previous.record());
        let (kind, name) = kind_and_name(object);
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or(&record.namespace);
        let sentence = format!(
            "a rollback to revision {} {} fail or lose a field: belay stripped {} of {kind} \
             {namespace}/{name} from that revision, and {cause}",
            record.revision,
            if is_certain { "would" } else { "may" },
            lost.iter().map(FieldPath::to_string).collect::<Vec<_>>().join(" and "),
        );
        Some(Danger { is_certain, sentence })
    }

    /// Finds the stripped fields that the chart now drops, and that are not `kept` again. They stay on the
    /// object, because Helm does not own them, and may conflict with what replaces them. For example, an
    /// environment variable cannot have both its old `value` and a new `valueFrom`.
    pub fn left_behind(self, kept: &[&Memo], settings: &Settings) -> Option<LeftBehind> {
        let comparison = Comparison::new(self.next?, self.live.ok()??.clone()).ok()?;
        let (kind, name) = kind_and_name(&comparison.live);
        let (mut without, mut pointers, mut fields) =
            (comparison.body.clone(), Vec::new(), Vec::new());
        for (path, memo) in self.previous.memos() {
            let is_dropped = self.previous.stored(path).is_null()
                && !memo.is(&Value::Null)
                && path.value_in(&comparison.body).is_none()
                && !kept.iter().any(|it| it.path_in(kind, name).as_ref() == Some(path));
            if is_dropped
                && let Some(pointer) = pointer(&comparison.live, path)
                && put(&mut without, path.elements(), Value::Null).is_some()
            {
                pointers.push(json!({ "op": "remove", "path": pointer }));
                fields.push(path.to_string());
            }
        }
        let namespace = comparison.live["metadata"]["namespace"].as_str();
        let namespace = namespace.unwrap_or(&self.previous.record().namespace);
        let sentence = format!(
            "Helm will fail on {kind} {namespace}/{name}: the chart drops {}, which belay had left to \
             another owner, and the API server refuses the chart's new fields beside it. Run `kubectl \
             patch {} -n {}{} --type=json -p {}`, and upgrade again",
            fields.join(" and "),
            quote(&format!("{}/{name}", kind.to_lowercase())),
            quote(namespace),
            settings.cluster_flags,
            quote(&json!(pointers).to_string()),
        );
        let manager = comparison.helm_manager(settings).to_owned();
        (!fields.is_empty()).then_some(LeftBehind {
            with: comparison.body,
            without,
            manager,
            sentence,
        })
    }

    /// Narrows `lost` to the fields that the rollback would lose, and returns why.
    fn cause(
        self,
        lost: &mut Vec<FieldPath>,
        settings: &Settings,
    ) -> Result<Option<&'static str>, String> {
        let Some(live) = self.live.map_err(FetchError::to_string)? else {
            return Ok(Some("the object has been deleted since"));
        };
        let Some(next) = self.next else {
            return Ok((!survives(live)).then_some("this upgrade deletes the object"));
        };
        let comparison = Comparison::new(next, live.clone())?;
        let is_shared =
            |path: &FieldPath| comparison.owners(path).iter().any(|it| !settings.is_helm(it));
        let is_dropped = |path: &FieldPath| {
            let elements = path.elements();
            let items = (0..elements.len()).filter(|&at| matches!(elements[at], Element::Key(_)));
            let mut items = items.map(|at| FieldPath::new(elements[..=at].to_vec()));
            // A client-side patch removes a list's item whoever owns it, and a container with a
            // kept image is handed over to Helm.
            let is_image = elements.last() == Some(&Element::field("image"));
            let stays = |item: &FieldPath| {
                settings.apply != Apply::ClientSide && !is_image && is_shared(item)
            };
            items.any(|item| item.value_in(&comparison.body).is_none() && !stays(&item))
        };
        lost.retain(|path| match path.value_in(&comparison.body) {
            Some(value) => {
                self.rolls_back_client_side
                    || path.value_in(live) != Some(value)
                    || !is_shared(path)
            }
            None => is_dropped(path),
        });
        Ok((!lost.is_empty()).then_some(if settings.force && self.rolls_back_client_side {
            "a rollback with --force-replace (--force) would write the object without it"
        } else if self.rolls_back_client_side {
            "the rollback would use client-side apply"
        } else {
            "this upgrade gives it back to Helm"
        }))
    }
}

/// Returns the JSON pointer to a field, if the object has it.
fn pointer(mut value: &Value, path: &FieldPath) -> Option<String> {
    let step = |element: &Element| {
        Some(if let Element::Field(key) = element {
            value = value.get(&**key)?;
            format!("/{}", key.replace('~', "~0").replace('/', "~1"))
        } else {
            let at = item_index(value, element)?;
            value = &value[at];
            format!("/{at}")
        })
    };
    path.elements().iter().map(step).collect()
}

/// Advice on returning to a revision without `helm rollback`, which works even if fields were stripped.
pub fn advice(record: &Record) -> String {
    format!(
        "to go back, do not use `helm rollback`: upgrade with belay to the chart {} and the values \
         from `helm get values {} -n {} --revision {} -o yaml`",
        record.chart_name(),
        quote(&record.name),
        quote(&record.namespace),
        record.revision,
    )
}
