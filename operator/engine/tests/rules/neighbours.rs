//! Who hears that another target was rolled back from the version that it runs.

use belay_api::annotations::AnnotationKey;
use rstest::rstest;

use crate::case::Case;

#[rstest]
#[case::no_group("Deployment", None, true)]
#[case::a_group_with_pods("Deployment", Some("web"), false)]
#[case::a_group_of_only_cron_jobs("CronJob", Some("web"), true)]
fn a_target_hears_of_it_unless_pods_of_its_group_try_each_version(
    #[case] kind: &str,
    #[case] group: Option<&str>,
    #[case] is_told: bool,
) {
    let mut case = Case::new();
    kind.clone_into(&mut case.workload().kind);
    case.annotate(AnnotationKey::Target, "web");
    if let Some(group) = group {
        case.annotate(AnnotationKey::Group, group);
    }

    case.neighbours().rolled_back_elsewhere.insert("v1.0.0".to_owned(), "site".to_owned());
    case.reconcile_until_idle();

    assert_eq!(case.stalled(), None);
    assert_eq!(case.message("NeighbourRolledBack").starts_with("site follows"), is_told);
}
