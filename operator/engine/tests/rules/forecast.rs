//! A forecast follows the operator's settings. The model compares forecasts with what happens.

use belay_api::annotations::AnnotationKey;
use belay_engine::plan::forecast::{Change, Next, StoredMember, StoredTarget, forecast};
use rstest::rstest;

use crate::case::{Case, at, image};

pub(crate) fn stored(case: &Case) -> StoredTarget {
    let observed = &case.observed;
    let own = StoredMember {
        name: "web".to_owned(),
        workload: observed.workload.value().cloned().flatten().unwrap(),
        target: observed.target.value().cloned().flatten(),
        releases: observed.releases.value().cloned().unwrap(),
        rollbacks: Vec::new(),
    };
    StoredTarget {
        namespace: observed.namespace.clone(),
        prefix: case.settings.prefix.clone(),
        is_frozen: false,
        published: Ok(case.settings.to_published("pod")),
        own,
        others: Vec::new(),
    }
}

/// Lets `v1.1.0` wait for an approval.
fn waiting(mut case: Case) -> Case {
    case.annotate(AnnotationKey::Approval, "all");
    case.publish("v1.1.0");
    case.work(10);
    case
}

fn with_migration(is_enabled: bool) -> Case {
    let mut case = Case::new();
    case.settings.migrations = is_enabled;
    case.annotate(AnnotationKey::Before, "migrate");
    waiting(case)
}

/// Another operator has just written an image, and Belay has yet to see that.
fn after_write_of_older_operator(migrate_from: Option<&str>) -> Case {
    let mut case = Case::new();
    case.settings.migrate_from = migrate_from.map(str::to_owned);
    let mut case = waiting(case);
    case.write("older", true, &image("1.0.1"));
    case
}

const APPROVAL: Change<'static> = Change::Approve { version: "v1.1.0", skips_window: false };

/// `expected` is a part of the forecast with the settings. `depends` says whether other settings
/// would give another forecast.
#[rstest]
#[case::plain(waiting(Case::new()), APPROVAL, "migrates: false", false)]
#[case::migrations(with_migration(true), APPROVAL, "migrates: true", true)]
#[case::no_migrations(with_migration(false), APPROVAL, "next: Stalled", true)]
#[case::migration_not_yet_due(with_migration(false), Change::None, "next: Waiting", false)]
#[case::migrate_from(after_write_of_older_operator(Some("older")), APPROVAL, "next: Update", true)]
#[case::no_migrate_from(after_write_of_older_operator(None), APPROVAL, "(ChangedByPerson)", true)]
fn a_forecast_follows_the_settings_and_is_unknown_only_if_it_needs_them(
    #[case] case: Case,
    #[case] change: Change<'_>,
    #[case] expected: &str,
    #[case] depends: bool,
) {
    let known = forecast(&stored(&case), change, at(case.now));
    assert!(format!("{known:?}").contains(expected), "{known:?}");

    let unread = StoredTarget { published: Err("it is down".to_owned()), ..stored(&case) };
    let without_settings = forecast(&unread, change, at(case.now));
    if depends {
        let why = "it depends on the operator's settings, and it is down";
        assert_eq!(without_settings.next, Next::Unknown(why.to_owned()));
    } else {
        assert_eq!(without_settings, known);
    }
}
