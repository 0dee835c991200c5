//! Predicts what the next `helm upgrade` does to one container's image, assuming the chart renders
//! as it did last time and no extra flags are passed.
//!
//! The same upgrade can end in three ways. If the operator has updated the image, client-side apply
//! silently resets it, server-side apply fails with a conflict, and `belay` keeps it.

use std::collections::BTreeSet;

use belay_engine::{annotations::is_helm, order::Order};
use belay_ownership::{Identity, Operation};
use belay_render_rules::{
    ApplyMode, Followed, ImageDecision, LiveContainer, LiveObject, LiveState, Owner, Role,
    Settings, loan::BORROWER, refusal::Downgrade,
};

use super::{
    chart::{ChartImage, UnknownChartImage},
    record::ApplyMethod,
};

/// A major version of Helm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HelmVersion {
    Three,
    Four,
}

/// Whether Helm runs with the post-renderer `belay`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PostRenderer {
    None,
    Belay,
}

/// The inputs of a prediction for one container.
#[derive(Debug, Clone)]
pub struct UpgradeInputs<'a> {
    pub chart: Result<ChartImage, UnknownChartImage>,
    /// How the newest revision was applied, or `None` if the records cannot be read.
    pub method: Option<ApplyMethod>,
    /// Whether a hook may delete the workload before Helm applies it. `belay` then does not remove
    /// the image from the manifest.
    pub has_risky_hook: bool,
    pub live_image: &'a str,
    /// The field managers that own the live image.
    pub owners: &'a [Identity],
    /// Whether the operator's image is lent to Helm.
    pub is_lent: bool,
    /// The operator's field manager.
    pub operator_manager: &'a str,
    /// Whether the workload has the `repo` annotation.
    pub has_repo: bool,
    /// Whether the operator has updated the workload, or may do so.
    pub is_belays: bool,
    /// The `image` annotation, which permits another repository.
    pub image_annotation: Option<&'a str>,
    /// The same annotation in the chart.
    pub chart_annotation: Option<&'a str>,
}

/// What the upgrade does to the image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpgradeOutcome {
    /// The image stays, and Helm gains no ownership.
    Keeps,
    /// The image stays, and Helm becomes a co-owner.
    Shares,
    /// Helm resets it to the chart's image, which is `None` if unknown.
    Resets(Option<String>),
    /// Helm fails on a conflict with these managers. It may already have changed other objects.
    Conflicts(Vec<String>),
    /// The post-renderer fails, and nothing is changed.
    Refuses(String),
    /// The chart's `helmGuard` rejects the change. Helm may already have changed other objects.
    Denied,
    /// The outcome cannot be predicted, for this reason.
    Unknown(String),
}

impl UpgradeOutcome {
    /// Whether the upgrade succeeds and keeps the live image.
    pub fn keeps_image(&self) -> bool {
        matches!(self, Self::Keeps | Self::Shares)
    }
}

/// The image in the manifest that Helm applies.
enum ManifestImage<'a> {
    /// An image other than the live one, which is `None` if unknown.
    Different(Option<&'a str>),
    /// The live image.
    Live,
    /// The manifest sets no image.
    Nothing,
}

pub fn predict(
    inputs: &UpgradeInputs<'_>,
    version: HelmVersion,
    renderer: PostRenderer,
) -> UpgradeOutcome {
    match renderer {
        PostRenderer::Belay => with_post_renderer(inputs, version),
        PostRenderer::None => without_post_renderer(inputs, version),
    }
}

fn without_post_renderer(inputs: &UpgradeInputs<'_>, version: HelmVersion) -> UpgradeOutcome {
    let manifest_image = match &inputs.chart {
        Err(why) => return UpgradeOutcome::Unknown(why.to_string()),
        Ok(ChartImage::Absent) => ManifestImage::Nothing,
        Ok(ChartImage::FollowsLive) => ManifestImage::Live,
        Ok(ChartImage::Sets(image)) if image == inputs.live_image => ManifestImage::Live,
        Ok(ChartImage::Sets(image)) => ManifestImage::Different(Some(image)),
        // `belay` has replaced or removed the chart's image, so that is presumably another one.
        Ok(ChartImage::Hidden | ChartImage::Stripped) => ManifestImage::Different(None),
    };
    predict_apply(inputs, version, &manifest_image)
}

/// Returns how Helm applies. Helm 4 continues with the method in the newest record, and assumes
/// client-side if the record names none.
fn apply_method(inputs: &UpgradeInputs<'_>, version: HelmVersion) -> ApplyMode {
    match (version, inputs.method) {
        (HelmVersion::Four, None) => ApplyMode::Unknown,
        (HelmVersion::Four, Some(ApplyMethod::ServerSide)) => ApplyMode::ServerSide,
        _ => ApplyMode::ClientSide,
    }
}

fn predict_apply(
    inputs: &UpgradeInputs<'_>,
    version: HelmVersion,
    manifest_image: &ManifestImage<'_>,
) -> UpgradeOutcome {
    let is_server_side = match apply_method(inputs, version) {
        ApplyMode::ServerSide => true,
        ApplyMode::ClientSide => false,
        // If the manifest sets no image, the apply method makes no difference.
        ApplyMode::Unknown if matches!(manifest_image, ManifestImage::Nothing) => {
            return UpgradeOutcome::Keeps;
        }
        ApplyMode::Unknown => {
            return UpgradeOutcome::Unknown("Helm 4's apply method cannot be read".to_owned());
        }
    };
    let others = owners_besides_helm(inputs);

    match manifest_image {
        // With server-side apply, an unchanged value makes Helm a co-owner.
        ManifestImage::Live if is_server_side => {
            let helm_applies = inputs
                .owners
                .iter()
                .any(|owner| is_helm(owner.manager()) && owner.operation() == Operation::Apply);
            if others.is_empty() || helm_applies {
                UpgradeOutcome::Keeps
            } else {
                UpgradeOutcome::Shares
            }
        }
        // With client-side apply, an unchanged value is a no-op.
        ManifestImage::Nothing | ManifestImage::Live => UpgradeOutcome::Keeps,
        ManifestImage::Different(_) if is_server_side && !others.is_empty() => {
            // The API server names the borrower of a lent image.
            UpgradeOutcome::Conflicts(if inputs.is_lent {
                vec![BORROWER.to_owned()]
            } else {
                others
            })
        }
        // A three-way merge overwrites the live value, whoever owns it.
        ManifestImage::Different(image) => UpgradeOutcome::Resets(image.map(ToOwned::to_owned)),
    }
}

/// Returns the owners other than Helm. Helm 4 converts its own Update entry to Apply first, so it
/// never conflicts with itself.
fn owners_besides_helm(inputs: &UpgradeInputs<'_>) -> Vec<String> {
    let names: BTreeSet<_> = inputs.owners.iter().map(Identity::manager).collect();
    names.into_iter().filter(|name| !is_helm(name)).map(str::to_owned).collect()
}

/// Runs the post-renderer's own decision, then predicts how Helm applies the result.
fn with_post_renderer(inputs: &UpgradeInputs<'_>, version: HelmVersion) -> UpgradeOutcome {
    let chart_image = match &inputs.chart {
        Ok(ChartImage::Sets(image)) => Some(image.as_str()),
        _ => None,
    };
    let container = LiveContainer {
        image: inputs.live_image.to_owned(),
        owners: inputs.owners.iter().map(Owner::from).collect(),
    };
    // The names appear only in the post-renderer's messages.
    let question = belay_render_rules::ImageQuestion {
        kind: "",
        namespace: "",
        name: "",
        container: "",
        role: Role::Workload,
        chart_image,
        has_image: inputs.chart != Ok(ChartImage::Absent),
        chart_annotation: inputs.chart_annotation,
        live: LiveState::Found(LiveObject {
            followed: Followed::from_annotations(inputs.is_belays, inputs.has_repo),
            release_name: None,
            release_namespace: None,
            image_annotation: inputs.image_annotation.map(str::to_owned),
            container: Some(container),
        }),
    };

    let method = apply_method(inputs, version);
    let settings = Settings {
        apply: method,
        objects_may_be_deleted: inputs.has_risky_hook,
        image_owners: vec![inputs.operator_manager.to_owned()],
        ..Settings::default()
    };

    match belay_render_rules::decide(&question, &settings).decision {
        ImageDecision::Fail { reason } => UpgradeOutcome::Refuses(reason),
        ImageDecision::Pass if chart_image.is_some_and(|chart| is_left_over(chart, inputs)) => {
            UpgradeOutcome::Refuses("the chart's image is older".to_owned())
        }
        ImageDecision::Pass => without_post_renderer(inputs, version),
        ImageDecision::Preserve { .. } if method != ApplyMode::Unknown => {
            predict_apply(inputs, version, &ManifestImage::Live)
        }
        // Both keep the image under either apply method, so the method need not be known.
        ImageDecision::Preserve { .. } | ImageDecision::Strip { .. } => UpgradeOutcome::Keeps,
    }
}

/// Whether the chart would take back an image that nobody owns, as `leave` leaves it.
fn is_left_over(chart: &str, inputs: &UpgradeInputs<'_>) -> bool {
    inputs.owners.is_empty()
        && Downgrade::find(chart, inputs.live_image, &Order::default()).is_some()
}

impl UpgradeOutcome {
    /// Describes the outcome as the rest of a sentence that begins with `helm upgrade`.
    pub fn describe(&self, live: &str) -> String {
        match self {
            Self::Keeps => format!("keeps {live}"),
            Self::Shares => format!("keeps {live}, and helm becomes an owner beside the others"),
            Self::Resets(Some(image)) => format!("resets it to {image}"),
            Self::Resets(None) => "resets it to the chart's image".to_owned(),
            Self::Conflicts(with) => format!("fails: conflict with {}", with.join(", ")),
            Self::Refuses(why) => format!("is refused by the post-renderer: {why}"),
            Self::Denied => "is refused by the cluster".to_owned(),
            Self::Unknown(why) => format!("unknown: {why}"),
        }
    }

    /// The value in JSON and YAML output.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Keeps => "Keeps",
            Self::Shares => "Shares",
            Self::Resets(_) => "Resets",
            Self::Conflicts(_) => "Conflicts",
            Self::Refuses(_) => "Refuses",
            Self::Denied => "Denied",
            Self::Unknown(_) => "Unknown",
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const LIVE: &str = "acme/web:1.1.0";
    const OPERATOR: &str = "belay-operator";

    fn owner(text: &str) -> Identity {
        match text {
            "OP" => Identity::applier(OPERATOR),
            "h/A" => Identity::applier("helm"),
            "h/U" => Identity::new("helm", Operation::Update, "", "apps/v1"),
            other => Identity::new(other, Operation::Update, "", "apps/v1"),
        }
    }

    fn sets(tag: &str) -> ChartImage {
        ChartImage::Sets(format!("acme/web:{tag}"))
    }

    fn resets() -> UpgradeOutcome {
        UpgradeOutcome::Resets(Some("acme/web:1.0.0".to_owned()))
    }

    fn conflict(with: &str) -> UpgradeOutcome {
        UpgradeOutcome::Conflicts(vec![with.to_owned()])
    }

    use ApplyMethod::{ClientSide, ServerSide, Unspecified};
    use HelmVersion::{Four, Three};
    use PostRenderer::{Belay, None as Plain};
    use UpgradeOutcome::{Keeps, Shares};

    #[rstest]
    #[case(sets("1.0.0"), Unspecified, &["OP"], Three, Plain, resets())]
    #[case(sets("1.0.0"), ServerSide, &["terraform-provider-helm_v3"], Four, Plain, resets())]
    #[case(sets("1.1.0"), Unspecified, &["OP"], Three, Plain, Keeps)]
    #[case(sets("1.0.0"), ServerSide, &["OP"], Four, Plain, conflict(OPERATOR))]
    #[case(sets("1.1.0"), ServerSide, &["OP"], Four, Plain, Shares)]
    #[case(sets("1.1.0"), ServerSide, &["OP", "h/A"], Four, Plain, Keeps)]
    #[case(sets("1.0.0"), ClientSide, &["OP"], Four, Plain, resets())]
    #[case(sets("1.0.0"), Unspecified, &["OP"], Four, Plain, resets())]
    #[case(sets("1.0.0"), ServerSide, &["OP"], Three, Plain, resets())]
    #[case(sets("1.0.0"), ServerSide, &["OP"], Four, Belay, Keeps)]
    #[case(sets("1.0.0"), ServerSide, &["OP", "h/A"], Four, Belay, Keeps)]
    #[case(ChartImage::Stripped, ServerSide, &["OP"], Four, Plain, conflict(OPERATOR))]
    #[case(sets("1.0.0"), Unspecified, &["OP"], Four, Belay, Keeps)]
    #[case(sets("1.0.0"), Unspecified, &["h/U"], Three, Belay, Keeps)]
    #[case(sets("1.0.0"), Unspecified, &["OP"], Three, Belay, Keeps)]
    #[case(ChartImage::Hidden, Unspecified, &["OP"], Three, Plain, UpgradeOutcome::Resets(None))]
    #[case::helm_alone(sets("1.0.0"), ServerSide, &["h/A"], Four, Belay, Keeps)]
    #[case::helm_alone_without(sets("1.0.0"), ServerSide, &["h/A"], Four, Plain, resets())]
    #[case::nobody(sets("1.0.0"), ServerSide, &[], Four, Plain, resets())]
    #[case::a_person(
        sets("1.0.0"),
        ServerSide,
        &["kubectl-edit"],
        Four,
        Plain,
        conflict("kubectl-edit")
    )]
    #[case::looked_up(ChartImage::FollowsLive, Unspecified, &["OP"], Three, Plain, Keeps)]
    #[case::not_in_the_chart(ChartImage::Absent, ServerSide, &["OP"], Four, Plain, Keeps)]
    fn prediction_matches_what_helm_was_seen_to_do(
        #[case] chart: ChartImage,
        #[case] method: ApplyMethod,
        #[case] owners: &[&str],
        #[case] version: HelmVersion,
        #[case] renderer: PostRenderer,
        #[case] expected: UpgradeOutcome,
    ) {
        let owners: Vec<Identity> = owners.iter().map(|name| owner(name)).collect();
        let inputs = UpgradeInputs { chart: Ok(chart), method: Some(method), ..inputs(&owners) };
        assert_eq!(predict(&inputs, version, renderer), expected);
    }

    fn inputs(owners: &[Identity]) -> UpgradeInputs<'_> {
        UpgradeInputs {
            chart: Ok(sets("1.0.0")),
            method: Some(ServerSide),
            has_risky_hook: false,
            live_image: LIVE,
            owners,
            is_lent: false,
            operator_manager: OPERATOR,
            has_repo: true,
            is_belays: true,
            image_annotation: None,
            chart_annotation: None,
        }
    }

    #[test]
    fn the_post_renderer_refuses_an_older_image_after_belay_has_left() {
        let left = UpgradeInputs { has_repo: false, is_belays: false, ..inputs(&[]) };
        assert_eq!(predict(&left, Four, Belay).as_str(), "Refuses");
    }

    #[test]
    fn a_hook_makes_helm_a_second_owner() {
        let owners = [owner("OP")];
        assert_eq!(
            predict(&UpgradeInputs { has_risky_hook: true, ..inputs(&owners) }, Four, Belay),
            Shares
        );
    }

    #[test]
    fn helm_conflicts_on_an_image_that_belay_no_longer_follows() {
        let owners = [owner("OP")];
        let left = UpgradeInputs { has_repo: false, ..inputs(&owners) };
        assert_eq!(predict(&left, Four, Belay), conflict(OPERATOR));
        let never = UpgradeInputs { is_belays: false, ..left };
        assert_eq!(predict(&never, Four, Belay), Keeps, "a listed owner");
        let stranger = [owner("kubectl-edit")];
        let stranger = UpgradeInputs { owners: &stranger, ..never };
        assert_eq!(predict(&stranger, Four, Belay), conflict("kubectl-edit"));
    }

    #[test]
    fn a_chart_that_changes_the_repository_is_refused_unless_annotated() {
        let owners = [owner("OP")];
        let moved = ChartImage::Sets("acme/other:1.0.0".to_owned());
        let moved = UpgradeInputs { chart: Ok(moved), ..inputs(&owners) };
        assert!(matches!(predict(&moved, Four, Belay), UpgradeOutcome::Refuses(_)));
        let by_the_chart = UpgradeInputs { chart_annotation: Some("acme/other"), ..moved.clone() };
        assert_eq!(predict(&by_the_chart, Four, Belay), Keeps);
        let spelled_out = UpgradeInputs { live_image: "docker.io/acme/other:2", ..moved.clone() };
        assert_eq!(predict(&spelled_out, Four, Belay), Keeps);
        let annotated = UpgradeInputs { image_annotation: Some("acme/other"), ..moved };
        assert_eq!(predict(&annotated, Four, Belay), Keeps);
    }

    #[test]
    fn unreadable_record_gives_an_unknown_outcome() {
        let owners = [owner("OP")];
        let chart = Err(UnknownChartImage("forbidden".to_owned()));
        let blind = UpgradeInputs { chart, method: None, ..inputs(&owners) };
        assert_eq!(predict(&blind, Three, Plain), UpgradeOutcome::Unknown("forbidden".to_owned()));
        assert_eq!(predict(&blind, Four, Plain), UpgradeOutcome::Unknown("forbidden".to_owned()));
        assert_eq!(predict(&blind, Four, Belay), Keeps);
    }
}
