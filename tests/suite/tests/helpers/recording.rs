//! The file format of a recording.

use belay_suite::rollouts::recording::Recording;

#[test]
fn a_parse_error_names_its_line() {
    let head = r#"{"scenario":"a","about":"b","kubernetes":"v1"}"#;
    assert_eq!(Recording::parse(head).unwrap().moments, []);
    let error = Recording::parse(&format!("{head}\n{{}}\n")).unwrap_err();
    assert_eq!(error.to_string(), "line 2 is no moment");
}
