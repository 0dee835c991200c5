//! Just after a restart, the operator has no data from GitHub or about pods. Its decisions in that
//! time must do no lasting harm, and must not undo earlier ones.

use belay_engine::{judge::PodFacts, observed::Fact};

use crate::case::{Case, Fate, at};

fn unknown<T>(case: &Case) -> Fact<T> {
    Fact::Unknown { reason: "it was not read yet".to_owned(), read: at(case.now) }
}

#[test]
fn a_block_that_was_written_without_github_gets_its_times_once_github_is_known() {
    let mut case = Case::new();
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(599);
    case.fate = Fate::Succeeds;
    let github = case.observed.source.clone();
    case.observed.source = unknown(&case);
    case.work(200);
    let block = case.block("v1.1.0").unwrap();
    assert_eq!((block.from.published, block.to.unwrap().published), (None, None));
    case.observed.source = github;
    case.reconcile_until_idle();
    let block = case.block("v1.1.0").unwrap();
    assert!(block.from.published.is_some());
    assert!(block.to.unwrap().published.is_some());
    assert!(case.reconcile_until_idle().is_empty());
}

#[test]
fn the_last_report_about_pods_stays_while_they_are_unknown() {
    let mut case = Case::new();
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(10);
    let pod = PodFacts {
        name: "web-2".to_owned(),
        is_new: true,
        created: at(case.now),
        unschedulable: Some("0/1 nodes are available".to_owned()),
        ..PodFacts::default()
    };
    let pods = Fact::known(vec![pod], at(case.now));
    case.observed.pods = pods.clone();
    assert_eq!(case.reconcile_until_idle().len(), 1);
    let said = case.condition("Progressing");
    assert_eq!(said.as_ref().map(|(reason, _)| reason.as_str()), Some("Unschedulable"));
    case.observed.pods = unknown(&case);
    assert!(case.reconcile_until_idle().is_empty());
    assert_eq!(case.condition("Progressing"), said);
    case.observed.pods = pods;
    assert!(case.reconcile_until_idle().is_empty());
    // The report is withdrawn once the pods are known to be fine.
    case.observed.pods = Fact::known(Vec::new(), at(case.now));
    assert_eq!(case.reconcile_until_idle().len(), 1);
    assert_eq!(case.reason("Progressing").as_deref(), Some("Rolling"));
}
