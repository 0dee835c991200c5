//! `min-age` for a registry: the age counts from when Belay first saw a tag with its digest.

use belay_api::{annotations::AnnotationKey, target::Gate};
use belay_engine::{
    observed::{Fact, ImageAnswer, SourceAnswer},
    selection::{Shortlist, SourceQuery},
};
use rstest::rstest;

use crate::{
    ask::query,
    case::{Case, DAY, HOUR, at, digest, image},
    mutable_tag::{pinned, version},
    versions::tags::following,
};

/// 1.0.0 runs, and an update must be three days old.
fn patient() -> Case {
    let mut case = following("1.0.0", &[("range", "^1"), ("min-age", "72h")]);
    case.check_hourly();
    case.list_for(HOUR);
    case
}

fn aged(tag: &str, letter: char) -> String {
    image(&format!("{tag}@{}", digest(letter)))
}

impl Case {
    /// Lists the tags that the registry has, and works for `seconds`.
    pub(crate) fn list_for(&mut self, seconds: i64) {
        let Some(SourceQuery::Tags(query)) = query(self) else { panic!("no tags are asked for") };
        let mut shortlist = Shortlist::new(&query.filter);
        let images = self.registry.keys().filter(|image| !image.contains('@'));
        images.for_each(|image| shortlist.add(image.rsplit(':').next().unwrap()));
        self.observed.source =
            Fact::known(SourceAnswer::from_tags(shortlist.finish()), at(self.now));
        self.work(seconds);
    }

    /// The registry has the tag, and its digest.
    pub(crate) fn offer(&mut self, tag: &str, letter: char) {
        self.serve(tag, letter);
        self.registry.insert(aged(tag, letter), self.registry[&image(tag)].clone());
    }
}

#[rstest]
fn an_image_waits_the_full_time_whatever_date_it_claims(#[values(false, true)] restarts: bool) {
    let mut case = patient();
    case.offer("1.1.0", 'b');
    let year_ago = at(case.now - 365 * DAY);
    for answer in case.registry.values_mut() {
        let ImageAnswer::Present { built, .. } = answer else { panic!() };
        *built = Some(year_ago);
    }
    case.list_for(DAY);
    if restarts {
        case.forget_registry();
    }
    let record = case.observed.target.clone();
    assert_eq!((case.work(2 * DAY - 1), &case.observed.target), (Vec::new(), &record));
    assert_eq!(case.gate("1.1.0"), Some(Gate::Age));
    case.work(5);
    assert_eq!(case.live(), aged("1.1.0", 'b'));
}

#[rstest]
#[case::pushed_again(2 * DAY, 'c')]
#[case::pushed_again_at_the_last_moment(3 * DAY - 1, 'c')]
#[case::the_record_is_lost(2 * DAY, 'b')]
fn the_minimum_age_restarts_after_a_new_digest_or_a_lost_status(
    #[case] after: i64,
    #[case] letter: char,
) {
    let mut case = patient();
    case.offer("1.1.0", 'b');
    case.list_for(after);
    case.offer("1.1.0", letter);
    if letter == 'b' {
        case.observed.target = Fact::known(None, at(case.now));
        case.forget_registry();
    }
    case.work(3 * DAY - 1);
    assert_eq!(case.live(), image("1.0.0"));
    case.work(2 * HOUR);
    assert_eq!(case.live(), aged("1.1.0", letter));
}

#[rstest]
fn a_waiting_tag_that_is_deleted_never_deploys(#[values(false, true)] is_listed_again: bool) {
    let mut case = patient();
    case.offer("1.1.0", 'b');
    case.list_for(3 * DAY - 1);
    case.registry.remove(&image("1.1.0"));
    if is_listed_again {
        case.list_for(0);
    }
    case.work(4 * DAY);
    assert_eq!(case.live(), image("1.0.0"));
}

#[test]
fn new_tags_never_push_out_waiting_ones() {
    let mut case = patient();
    case.settings.timings.image_recheck_interval = None;
    for hour in 1..=75 {
        case.offer(&format!("1.{hour}.0"), 'b');
        case.list_for(HOUR);
        let expected =
            if hour < 72 { image("1.0.0") } else { aged(&format!("1.{}.0", hour - 71), 'b') };
        assert_eq!(case.live(), expected, "hour {hour}");
    }
}

#[test]
fn a_mutable_tag_must_rest_and_a_note_says_when_it_never_does() {
    let mut case = Case::pinned();
    case.annotate(AnnotationKey::MinAge, "24h");
    for letter in "bcde".chars() {
        assert_eq!(case.reason("NeverOldEnough"), None);
        case.push(letter);
        case.work(DAY - 1);
        assert_eq!((case.live(), case.gate(&version(letter))), (pinned('a'), Some(Gate::Age)));
    }
    assert!(case.message("NeverOldEnough").contains("nothing will deploy"));
    // A new process has not seen the tag for long.
    case.forget_registry();
    case.push('e');
    case.work(10);
    assert_eq!((case.live(), case.reason("NeverOldEnough")), (pinned('e'), None));
}
