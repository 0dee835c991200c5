//! Followed containers with different image repositories.

use belay_api::{annotations::AnnotationKey, target::Gate};
use belay_engine::observed::ImageAnswer;
use rstest::rstest;
use serde_json::json;

use crate::{
    act::applies,
    case::{Case, Fate, digest, held_by, image},
};

fn assets(tag: &str) -> String {
    format!("ghcr.io/acme/assets:{tag}")
}

impl Case {
    /// Belay has followed `app` for a day, and now also follows `assets`, which Helm installed.
    fn with_assets(tag: &str) -> Self {
        Self::with_second(&assets(tag))
    }

    fn with_second(image: &str) -> Self {
        let mut case = Self::new();
        let mut second = case.workload().containers[0].clone();
        second.live.name = "assets".parse().unwrap();
        image.clone_into(&mut second.live.image);
        second.owners = vec![held_by("helm", false, 0)];
        case.workload().containers.push(second);
        case.annotate(AnnotationKey::Container, "app,assets");
        case.serve_image(image, 'b');
        case.reconcile_until_idle();
        case.publish("v1.1.0");
        case
    }

    fn serve_assets(&mut self, tag: &str, letter: char) {
        self.serve_image(&assets(tag), letter);
    }

    fn serve_image(&mut self, image: &str, letter: char) {
        let answer = ImageAnswer::Present {
            digest: Some(digest(letter)),
            missing_platforms: Vec::new(),
            built: None,
            details: None,
        };
        self.registry.insert(image.to_owned(), answer);
    }

    fn both(&mut self) -> Vec<String> {
        self.workload().containers.iter().map(|container| container.live.image.clone()).collect()
    }
}

#[rstest]
#[case::the_same_tag("1.0.0", "1.1.0", None)]
#[case::a_variant("1.0.0-alpine", "1.1.0-alpine", None)]
#[case::with_the_image_annotation("1.0.0", "1.1.0", Some("ghcr.io/acme/web"))]
fn all_containers_move_together_once_all_images_exist(
    #[case] old: &str,
    #[case] new: &str,
    #[case] annotation: Option<&str>,
) {
    let mut case = Case::with_assets(old);
    if let Some(repository) = annotation {
        case.annotate(AnnotationKey::Image, repository);
    }
    assert_eq!(applies(&case.work(100)), []);
    assert_eq!(case.gate("v1.1.0"), Some(Gate::WaitingForImage));
    case.serve_assets(new, 'c');
    let before = case.workload().rollout.generation;
    case.work(600);
    assert_eq!(case.both(), [image("1.1.0"), assets(new)]);
    assert_eq!(case.workload().rollout.generation, before + 1);
}

#[test]
fn each_container_is_pinned_to_its_own_digest_and_both_roll_back() {
    let mut case = Case::with_assets("1.0.0");
    case.annotate(AnnotationKey::Digest, "true");
    case.serve_assets("1.1.0", 'c');
    case.fate = Fate::Hangs;
    case.work(100);
    let pinned = |image: String, letter| format!("{image}@{}", digest(letter));
    assert_eq!(case.both(), [pinned(image("1.1.0"), 'a'), pinned(assets("1.1.0"), 'c')]);
    case.fate = Fate::Succeeds;
    case.work(800);
    assert_eq!(case.both(), [image("1.0.0"), assets("1.0.0")]);
}

#[test]
fn a_sidecar_with_versions_of_its_own_is_not_given_the_releases_tag() {
    let mut case = Case::with_assets("7.29.3");
    case.serve_assets("1.1.0", 'c');
    assert_eq!(applies(&case.work(600)), []);
    assert_eq!(case.stalled().as_deref(), Some("CannotCompare"));
    assert!(case.message("Stalled").contains("assets:7.29.3"));
}

#[test]
fn images_that_a_person_set_in_both_containers_can_be_adopted() {
    let mut case = Case::with_assets("1.0.0");
    case.write("kubectl-set", false, &image("1.0.1"));
    let second = &mut case.workload().containers[1];
    second.live.image = assets("1.0.1");
    second.owners = vec![held_by("kubectl-set", false, 0)];
    case.serve_assets("1.1.0", 'c');
    assert_eq!(applies(&case.work(100)), []);
    case.annotate(AnnotationKey::Adopt, &format!("kubectl-set={}", image("1.0.1")));
    case.work(200);
    assert_eq!(case.both(), [image("1.1.0"), assets("1.1.0")]);
}

#[rstest]
#[case::derived(None, ["1.1.0", "1.1.0-nginx"], None)]
#[case::one_template_for_both(Some("{version}"), ["1.0.0", "1.0.0-nginx"], Some("CannotCompare"))]
fn containers_of_one_repository_keep_their_variants(
    #[case] template: Option<&str>,
    #[case] expected: [&str; 2],
    #[case] stalled: Option<&str>,
) {
    let mut case = Case::with_second(&image("1.0.0-nginx"));
    if let Some(template) = template {
        case.annotate(AnnotationKey::TagTemplate, template);
    }
    case.serve("1.1.0-nginx", 'c');
    case.work(600);
    assert_eq!(case.both(), expected.map(image));
    assert_eq!(case.stalled().as_deref(), stalled);
}

#[test]
fn a_target_with_a_stored_refusal_moves_only_after_hold_and_resume() {
    let mut case = Case::with_assets("1.0.0");
    case.serve_assets("1.1.0", 'c');
    let stalled = json!({
        "type": "Stalled", "status": "True", "reason": "InvalidConfig",
        "message": "belay.dev/container: the containers must be of one image repository; assets has \"x\"",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    case.status().conditions.push(serde_json::from_value(stalled).unwrap());
    assert_eq!(applies(&case.work(600)), []);
    assert!(case.message("Stalled").contains("hold the target and then resume it"));
    case.annotate(AnnotationKey::Hold, "true");
    assert_eq!(applies(&case.work(600)), []);
    case.strip(AnnotationKey::Hold);
    case.work(600);
    assert_eq!(case.both(), [image("1.1.0"), assets("1.1.0")]);
}
