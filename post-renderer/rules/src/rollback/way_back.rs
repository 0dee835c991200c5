//! Finds the way to undo an upgrade where a plain `helm rollback` would fail.

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix, Open, Release,
    annotations::AnnotationKey,
    release::{Activation, Verdict},
};
use belay_workload::{
    ContainerName,
    annotations::annotation,
    order::Order,
    release::{activations, images, tag},
};
use serde_json::Value;

use crate::{
    helm::record::Record,
    image::ImageQuestion,
    object::versions::{is_higher, tag_of},
    problem::{Harm, ImageReturn, Problem, RollbackHarm, RollbackWay, SetImage, Way},
};

/// A running image that an accepted one replaces, or has replaced in a failed upgrade.
#[derive(Debug)]
pub struct ReplacedImage<'a> {
    pub question: ImageQuestion<'a>,
    /// The image to return to. After a failed upgrade, only the Releases show it.
    pub earlier: Option<&'a str>,
    /// The image that runs after this upgrade.
    pub next: &'a str,
    pub target: Option<String>,
    pub group: Option<&'a str>,
    pub order: &'a Order,
}

impl ReplacedImage<'_> {
    /// The operator brings the earlier version back only if that is a lower one.
    fn rollback(&self) -> Option<ImageReturn> {
        let tag = match self.earlier {
            Some(earlier) if is_higher(self.order, self.next, earlier) => Some(tag_of(earlier)?),
            Some(_) => return None,
            None => None,
        };
        let namespace = self.question.namespace.to_owned();
        Some(ImageReturn::ByOperator { namespace, target: self.target.clone()?, tag })
    }

    fn set_image(&self) -> Option<SetImage> {
        Some(SetImage {
            namespace: self.question.namespace.to_owned(),
            workload: self.question.object_name().for_kubectl(),
            container: self.question.container.to_owned(),
            image: self.earlier?.to_owned(),
        })
    }
}

/// The container's image in the Release that was last healthy, and is not blocked.
pub fn last_healthy_image<'r>(
    releases: &'r [Release],
    container: &ContainerName,
    order: &Order,
    prefix: &AnnotationPrefix,
) -> Option<&'r str> {
    let (release, _) = releases
        .iter()
        .flat_map(|release| activations(release).iter().map(move |run| (release, run)))
        .filter(|(_, run)| run.verdict.as_ref().and_then(Open::known) == Some(Verdict::Healthy))
        .filter(|(release, run)| {
            annotation(&release.metadata, prefix, AnnotationKey::Blocked).is_none()
                && !releases.iter().any(|left| was_skipped(release, run, left, order, prefix))
        })
        .max_by_key(|(_, run)| run.start_time.0)?;

    let image = images(release).iter().find(|image| image.container == container.to_string())?;
    Some(&image.asked)
}

/// Whether a rollback from the Release `left` has passed over `release` since its `run`. That
/// blocks both, but only `left` has the annotation.
fn was_skipped(
    release: &Release,
    run: &Activation,
    left: &Release,
    order: &Order,
    prefix: &AnnotationPrefix,
) -> bool {
    let Some(text) = annotation(&left.metadata, prefix, AnnotationKey::Blocked) else {
        return false;
    };
    let block: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(destination) = block["to"]["tag"].as_str() else { return false };

    let published = None;
    let rank = order.rank(tag(release), published);
    activations(left).last().is_some_and(|last| last.start_time >= run.start_time)
        && rank.is_above(&order.rank(destination, published))
        && rank.is_below(&order.rank(tag(left), published))
}

/// The way to return to a revision from which fields were stripped.
///
/// An upgrade to its values would keep an accepted image, and `helm rollback` would remove that
/// image while Helm owns it. So somebody else writes the earlier image first.
pub fn way_back(record: &Record, replaced: &[ReplacedImage<'_>]) -> Way {
    let first = return_images(replaced);
    if first.is_empty() {
        return way_back_by_upgrade(record, replaced);
    }
    Way::Rollback(RollbackWay::RollBack { first, to: record.into() })
}

/// Like [`way_back`], where Helm would have to create a container without an image.
pub fn way_back_by_upgrade(record: &Record, replaced: &[ReplacedImage<'_>]) -> Way {
    Way::Rollback(RollbackWay::Upgrade { first: return_images(replaced), to: record.into() })
}

fn return_images(replaced: &[ReplacedImage<'_>]) -> Vec<ImageReturn> {
    let mut returns = Vec::new();
    let mut rolled_back = BTreeSet::new();
    for image in replaced {
        let rollback = image.rollback();
        // One rollback covers all containers of a target, and all members of a group.
        let covered = (image.question.namespace, image.group.ok_or(&image.target));
        if rollback.is_some() && !rolled_back.insert(covered) {
            continue;
        }
        returns.extend(rollback.or_else(|| image.set_image().map(ImageReturn::ByHand)));
    }
    returns
}

/// Says who restores the lent images that accepted ones replace, if Helm undoes the upgrade.
pub fn report_restoration(replaced: &[ReplacedImage<'_>]) -> Option<Problem> {
    if replaced.is_empty() {
        return None;
    }

    let images = replaced.iter().filter_map(ReplacedImage::set_image).collect();
    let way = Way::Rollback(RollbackWay::RestoreByHand { images });
    Some(Problem::of_run(Harm::Rollback(RollbackHarm::OperatorRestores), vec![way]))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// A Release that was healthy in this minute. `back_to` is the destination of its block.
    fn release(tag: &str, minute: usize, back_to: Option<&str>) -> Release {
        let mut annotations = json!({});
        if let Some(destination) = back_to {
            let block = json!({ "from": { "tag": tag }, "to": { "tag": destination } });
            annotations["belay.dev/blocked"] = block.to_string().into();
        }
        let time = format!("2026-03-01T10:{minute:02}:00Z");
        let release = json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release",
            "metadata": { "name": format!("till-{minute}"), "annotations": annotations },
            "config": { "targetName": "till", "revisions": [{ "name": "application", "id": tag }] },
            "status": {
                "images": [{ "container": "app", "asked": format!("till:{tag}") }],
                "activations": [{ "ordinal": 1, "startTime": time, "verdict": "Healthy" }],
            },
        });
        serde_json::from_value(release).unwrap()
    }

    #[rstest]
    #[case::no_block(&[("4.0.0", None), ("4.1.0", None)], Some("till:4.1.0"))]
    #[case::blocked(&[("4.0.0", None), ("4.1.0", Some("4.0.0"))], Some("till:4.0.0"))]
    #[case::skipped(&[("4.0.0", None), ("4.1.0", None), ("4.2.0", Some("4.0.0"))], Some("till:4.0.0"))]
    #[case::a_later_hotfix(&[("4.0.0", None), ("4.1.0", Some("4.0.0")), ("4.0.1", None)], Some("till:4.0.1"))]
    #[case::none_is_left(&[("4.1.0", Some("4.0.0"))], None)]
    fn the_way_back_leads_to_no_blocked_version(
        #[case] history: &[(&str, Option<&str>)],
        #[case] expected: Option<&str>,
    ) {
        let releases: Vec<_> = history
            .iter()
            .enumerate()
            .map(|(minute, (tag, back_to))| release(tag, minute, *back_to))
            .collect();
        let container = "app".parse().unwrap();
        let prefix = AnnotationPrefix::default();

        let image = last_healthy_image(&releases, &container, &Order::default(), &prefix);

        assert_eq!(image, expected);
    }
}
