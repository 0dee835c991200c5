//! Checks that the pages are complete, and that no row breaks a table.

use super::*;

/// The rows of all tables. Each must have as many cells as the head of its table.
fn rows(page: &str) -> Vec<&str> {
    for table in page.split("\n\n").filter(|block| block.starts_with('|')) {
        let widths = table.lines().map(|row| row.replace("\\|", "").matches('|').count());
        assert_eq!(widths.clone().min(), widths.max(), "{table}");
    }
    page.lines().filter(|line| line.starts_with("| `")).collect()
}

#[test]
fn every_option_of_the_post_renderer_has_its_row() {
    let page = post_renderer().unwrap();
    let options = belay_post_renderer::program::cli::Cli::command().get_arguments().count();
    // clap adds `--help` and `--version` when the command is built.
    assert_eq!(rows(&page).len(), options + 2);
    let mode = "| `--mode auto\\|preserve\\|strip` | `BELAY_MODE` | `auto` | ";
    assert!(page.contains(mode), "{page}");
}

#[test]
fn every_option_of_the_operator_has_its_row_but_annotations() {
    let page = operator().unwrap();
    let rows = rows(&page);
    for row in [
        "| `--scope cluster\\|namespace` | `BELAY_SCOPE` | `cluster` | ",
        "| `--check-platforms true\\|false` | `BELAY_CHECK_PLATFORMS` | `true` | ",
        "| `--admin-bind IP:PORT` | `BELAY_ADMIN_BIND` | `127.0.0.1:8081` | ",
        "| `OWNER/NAME` | – | – | ",
        "| `-o`, `--output table\\|json` | – | `table` | The output format |",
        "| `--running TAG` | – | – | The tag of the running image |",
        "| `--github-url`, `--github-token-file`, ",
    ] {
        assert!(rows.iter().any(|actual| actual.starts_with(row)), "{row} is not in {page}");
    }
    assert!(!page.contains("--tag-pattern"), "annotations have a page of their own");
    assert!(!page.contains("replay"), "it is for contributors");
}

#[test]
fn every_metric_has_its_row() {
    let page = metrics::page().unwrap();
    assert_eq!(rows(&page).len(), belay_operator::metrics::ALL.len());
    let row = "| `belay_rollback_terminal_total` | counter | `status`, `namespace`, `driver`, \
               `initiator_type` | ";
    assert!(page.contains(row), "{page}");
}

#[test]
fn every_verb_and_option_of_the_plugin_is_on_its_page_once() {
    let page = plugin::page().unwrap();
    let rows = rows(&page);
    for row in [
        "| `-n`, `--namespace NAME` | – | ",
        "| `--request-timeout DURATION` | `10s` | ",
        "| `--until ready\\|held\\|rolled-out` | Watch until",
        "| `--wait[=DURATION]` | Wait until",
        "| `--to RELEASE\\|TAG\\|-N` | The version",
        "| `-o`, `--output FORMAT` | – | ",
        "| `--yes`, `--dry-run`, `--output` | See ",
        "| `--cluster`, `--user`, `--server`, ",
    ] {
        assert!(rows.iter().any(|actual| actual.starts_with(row)), "{row} is not in {page}");
    }
    let contexts = rows.iter().filter(|row| row.contains("--context ")).count();
    assert_eq!(contexts, 1, "an option of every verb is told once");
    assert_eq!(page.matches("`--output FORMAT`").count(), 1, "a shared option is explained once");
    for verb in ["status", "history", "rollback", "hold", "resume", "adopt", "leave", "owners"] {
        assert!(page.contains(&format!("## `kubectl release {verb}`\n")), "{verb}");
    }
    assert!(!page.contains("__complete"), "it is for shells");
    assert!(page.contains("Also `hist`."), "{page}");
}

#[test]
fn every_check_of_doctor_has_its_row() {
    let page = plugin::checks().unwrap();
    let checks = kubectl_release::Check::ALL.len();
    assert_eq!(rows(&page).len(), checks);
    assert!(page.contains("| `RL001` | The CRDs are installed"), "{page}");
}

#[test]
fn every_exit_code_has_its_row_and_stands_in_the_help() {
    let page = exits::page().unwrap();
    let all: usize = exits::programs().iter().map(|(_, _, codes)| codes.len()).sum();
    assert_eq!(rows(&page).len(), all);
    // One sentence of the help names the codes of these two.
    let help =
        [belay_post_renderer::program::cli::Cli::command(), belay_operator::cli::Cli::command()];
    for (command, (name, _, codes)) in help.iter().zip(exits::programs()) {
        let about = command.get_long_about().unwrap().to_string().to_lowercase();
        let sentence = about.split('.').find(|sentence| sentence.contains("exit code")).unwrap();
        let documented: Vec<u8> =
            sentence.split_whitespace().filter_map(|word| word.parse().ok()).collect();
        let codes: Vec<_> = codes.iter().map(|(code, _)| *code).collect();
        assert_eq!(documented, codes, "{name}");
    }
    assert!(page.contains("| `124` | --timeout passed |"), "{page}");
}

#[test]
fn the_schema_describes_the_report() {
    let schema: serde_json::Value = serde_json::from_str(&schema().unwrap()).unwrap();
    assert_eq!(schema["title"], "Report");
    assert!(schema["properties"]["decisions"]["items"].is_object(), "{schema}");
}

#[test]
fn a_picture_keeps_columns_and_colours() {
    let picture = picture::draw("✔  \x1b[31m<a&\x1b[0m b").unwrap();
    let spans = r##"<tspan x="42" fill="#ff7b72">&lt;a&amp;</tspan><tspan x="74">b</tspan>"##;
    assert!(picture.contains(spans), "{picture}");
    picture::draw("\x1b[5mblinking").unwrap_err();
}
