//! Admission accepts an apply, but puts the previous image back into it.

use belay_api::rollback::InitiatorType;
use belay_engine::notification::EventKind;
use rstest::rstest;

use crate::{
    act::applies,
    case::{Case, DAY, HOUR, image, name_of},
    news::news,
};

fn first_update() -> Case {
    let mut case = Case::bare("1.0.0");
    case.work(HOUR);
    case
}

#[rstest]
#[case::the_first_update(first_update())]
#[case::a_later_update(Case::new())]
fn an_update_that_leaves_the_image_is_a_stall(#[case] mut case: Case) {
    case.forced_image = Some(image("1.0.0"));
    case.publish("v1.1.0");
    case.publish("v1.2.0");

    let kinds: Vec<_> = news(&mut case, HOUR).iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Stalled]);
    let stall = case.message("Stalled");
    assert!(stall.contains("admission") && stall.contains(&image("1.0.0")), "{stall}");
    assert_eq!(case.status().active, Some(name_of("v1.0.0")));
    assert_eq!(applies(&case.work(DAY)), []);

    case.forced_image = None;
    case.work(DAY);
    assert_eq!((case.live(), case.stalled()), (image("1.2.0"), None));
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
}

#[test]
fn a_rollback_that_leaves_the_image_does_not_succeed() {
    let mut case = Case::moved(HOUR, Some(HOUR));
    case.forced_image = Some(image("1.1.0"));
    case.request_rollback("back", "", InitiatorType::User);
    case.work(DAY);

    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert!(case.message("Stalled").contains("admission"), "{}", case.message("Stalled"));
    assert_eq!(case.status().active, Some(name_of("v1.1.0")));
}
