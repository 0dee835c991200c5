//! The running release, its tag or its digest is deleted.

use belay_api::{Duration, annotations::AnnotationKey};
use belay_engine::{
    notification::EventKind,
    observed::{Fact, ImageAnswer, SourceAnswer},
};
use rstest::rstest;

use crate::{
    case::{Case, DAY, HOUR, at, digest, image},
    mutable_tag::pinned,
    news::news,
    versions::tags::following,
};

impl Case {
    pub(crate) fn check_hourly(&mut self) {
        self.settings.timings.image_recheck_interval = Some(Duration::from_secs(3_600));
    }
}

fn from_github() -> Case {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case
}

fn from_tags() -> Case {
    let mut case = following("1.0.0", &[("range", "^1"), ("digest", "true")]);
    case.list_for(HOUR);
    case.offer("1.1.0", 'b');
    case.list_for(0);
    case
}

fn unpublish(case: &mut Case) {
    case.github().items.pop();
    case.github().latest = Some("v1.0.0".to_owned());
}

fn delete(case: &mut Case, image: &str) {
    case.registry.remove(image).unwrap();
}

#[rstest]
#[case::release(from_github(), unpublish, "GitHub no longer has the release v1.1.0")]
#[case::its_image(from_github(), |case: &mut Case| delete(case, &image("1.1.0")), "web:1.1.0")]
#[case::tag(from_tags(), |case: &mut Case| delete(case, &image("1.1.0")), "web:1.1.0")]
#[case::pinned_digest(
    from_tags(), |case: &mut Case| delete(case, &image(&format!("1.1.0@{}", digest('b')))), "@sha256:b"
)]
#[case::digest_of_a_mutable_tag(Case::pinned(), |case: &mut Case| {
    case.annotate(AnnotationKey::Hold, "true");
    case.push('b');
    delete(case, &pinned('a'));
}, "@sha256:a")]
#[case::mutable_tag(Case::pinned(), |case: &mut Case| {
    case.observed.source = Fact::known(SourceAnswer::NotFound, at(case.now));
}, "the tag oci://")]
fn a_withdrawn_release_is_announced_once_and_nothing_moves(
    #[case] mut case: Case,
    #[case] withdraw: fn(&mut Case),
    #[case] words: &str,
) {
    case.check_hourly();
    case.work(DAY);
    let live = case.live();
    assert_eq!(case.reason("Withdrawn"), None);
    withdraw(&mut case);
    let mut events = news(&mut case, 2 * HOUR);
    case.forget_registry();
    events.extend(news(&mut case, DAY));
    events.retain(|event| event.kind == EventKind::Withdrawn);
    let [event] = &events[..] else { panic!("{events:?}") };
    // The mutable tags have only ever run one digest, so there is nothing to roll back to.
    let verb = match (live.contains(":main@"), case.reason("Held")) {
        (false, _) => "rollback",
        (true, Some(_)) => "resume",
        (true, None) => "status",
    };
    assert_eq!(event.next, format!("kubectl release {verb} web -n shop"));
    assert!(case.message("Withdrawn").contains(words), "{}", case.message("Withdrawn"));
    assert_eq!(case.live(), live);
}

#[rstest]
#[case::github_fails(from_github(), |case: &mut Case| {
    case.observed.source = Fact::Unknown { reason: "timeout".to_owned(), read: at(case.now) };
})]
#[case::older_than_the_list(from_github(), |case: &mut Case| {
    unpublish(case);
    case.github().truncated = true;
})]
#[case::never_a_release(Case::bare("7.0.0"), |_: &mut Case| {})]
#[case::throttled(from_tags(), |case: &mut Case| {
    let until = at(case.now + 9 * DAY);
    case.registry.values_mut().for_each(|answer| *answer = ImageAnswer::Throttled { until, is_anonymous: false });
})]
#[case::denied_with_404(from_tags(), |case: &mut Case| {
    case.registry.clear();
    case.observed.source = Fact::known(SourceAnswer::NotFound, at(case.now));
})]
#[case::list_cut_short(from_tags(), |case: &mut Case| case.github().items.clear())]
#[case::the_mutable_tag_moved_on(Case::pinned(), |case: &mut Case| {
    case.annotate(AnnotationKey::Hold, "true");
    case.push('b');
})]
fn other_changes_at_the_source_do_not_count_as_a_withdrawal(
    #[case] mut case: Case,
    #[case] change: fn(&mut Case),
) {
    case.check_hourly();
    case.work(DAY);
    change(&mut case);
    case.work(DAY);
    assert_eq!(case.reason("Withdrawn"), None);
}
