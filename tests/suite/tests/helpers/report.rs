//! A report fails its test for every kind of breach.

use belay_suite::crashes::{Breach, Report};

#[test]
fn every_breach_fails_and_only_a_missed_end_may_be_a_slow_machine() {
    for what in [Breach::End, Breach::Objects, Breach::Writes, Breach::Rule] {
        let mut report = Report::default();
        report.add("create releases #1", &[(what, "why".to_owned())]);
        let error = report.check().unwrap_err().to_string();
        assert!(error.ends_with("after create releases #1\nwhy"), "{error}");
        assert_eq!(error.contains("broken rule"), what != Breach::End);
    }
}
