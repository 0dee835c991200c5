//! Checks that every name in the released docs still exists, unless the changelog says it is gone.
//!
//! `tests/compatibility/names.txt` lists the names under headings that say where they are used.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fmt, fs,
    path::{Path, PathBuf},
};

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey, crd, reference};
use clap::{Command, CommandFactory as _};
use rstest::rstest;
use serde_json::{Value, json};

use super::{exits, metrics, plugin};

/// Options and verbs that are not meant for users, and that the docs do not show.
const INTERNAL: [&str; 3] = ["demo-fail-after", "demo-repair-after", "__complete"];

/// Names by their heading.
#[derive(Default)]
struct Names(BTreeMap<String, BTreeSet<String>>);

impl Names {
    fn parse(text: &str) -> Self {
        let mut names = Self::default();
        let mut heading = "";
        for line in text.lines().filter(|line| !line.is_empty()) {
            match line.strip_prefix("# ") {
                Some(next) => heading = next,
                None => names.add(heading, line),
            }
        }
        names
    }

    /// The names of this version.
    fn offered() -> Self {
        let mut names = Self::default();
        names.add_command("belay", &belay_post_renderer::program::cli::Cli::command());
        names.add_command("belay-operator", &belay_operator::cli::Cli::command());
        names.add_command("kubectl release", &kubectl_release::cli::Cli::command());

        for key in AnnotationKey::ALL {
            names.add("annotations", key.as_str());
        }
        for (program, _, codes) in exits::programs() {
            for (code, _) in codes {
                names.add(&format!("exit codes of {program}"), code.to_string());
            }
        }
        names.add_first_column("reasons", &reference::conditions_page());
        names.add_first_column("events", &reference::events_page());
        names.add_first_column("checks of doctor", &plugin::checks().unwrap());
        names.add_metrics(&metrics::page().unwrap());

        let values = fs::read_to_string(path("charts/belay/values.yaml")).unwrap();
        names.add_values("", &serde_yaml::from_str(&values).unwrap());

        let report = fs::read_to_string(path("docs/reference/belay-report.schema.json")).unwrap();
        let report: Value = serde_json::from_str(&report).unwrap();
        names.add_report_keys("Report", &report);
        for (part, schema) in report["$defs"].as_object().unwrap() {
            names.add_report_keys(part, schema);
        }

        for crd in crd::all(&AnnotationPrefix::default()) {
            for version in crd.spec.versions {
                let kind = format!("{} {}", crd.spec.names.kind, version.name);
                names.add_fields(&kind, "", &json!(version.schema)["openAPIV3Schema"]);
            }
        }
        names
    }

    fn add(&mut self, heading: &str, name: impl Into<String>) {
        self.0.entry(heading.to_owned()).or_default().insert(name.into());
    }

    fn add_command(&mut self, heading: &str, command: &Command) {
        for argument in command.get_arguments() {
            if argument.get_long().is_some_and(|long| INTERNAL.contains(&long)) {
                continue;
            }

            let aliases = argument.get_all_aliases().unwrap_or_default();
            for long in aliases.into_iter().chain(argument.get_long()) {
                self.add(heading, format!("--{long}"));
            }
            if let Some(short) = argument.get_short() {
                self.add(heading, format!("-{short}"));
            }
            if let Some(variable) = argument.get_env() {
                self.add(heading, variable.to_string_lossy());
            }
        }

        for verb in command.get_subcommands().filter(|verb| !INTERNAL.contains(&verb.get_name())) {
            for name in verb.get_all_aliases().chain([verb.get_name()]) {
                self.add(heading, name);
            }
            self.add_command(&format!("{heading} {}", verb.get_name()), verb);
        }
    }

    fn add_first_column(&mut self, heading: &str, page: &str) {
        for cells in rows(page) {
            self.add(heading, &cells[0]);
        }
    }

    fn add_metrics(&mut self, page: &str) {
        for cells in rows(page) {
            let [name, kind, labels, ..] = &cells[..] else { panic!("{cells:?}") };
            self.add("metrics", format!("{name}: {kind}"));
            for label in labels.split(", ").filter(|label| *label != "–") {
                self.add("metrics", format!("{name}{{{label}}}"));
            }
        }
    }

    fn add_values(&mut self, parent: &str, values: &Value) {
        for (key, value) in values.as_object().into_iter().flatten() {
            let path = format!("{parent}.{key}");
            self.add_values(&path, value);
            self.add("values of the chart", path);
        }
    }

    fn add_report_keys(&mut self, part: &str, schema: &Value) {
        for (key, _) in schema["properties"].as_object().into_iter().flatten() {
            self.add("keys of belay --report json", format!("{part}.{key}"));
        }
    }

    /// An object's line names its required fields, so a newly required field changes that line.
    fn add_fields(&mut self, kind: &str, path: &str, schema: &Value) {
        let required = schema["required"].as_array().into_iter().flatten();
        let mut words: Vec<_> = required.filter_map(Value::as_str).collect();
        words.sort_unstable();
        let needs =
            if words.is_empty() { String::new() } else { format!(" with {}", words.join(", ")) };
        let shown = if path.is_empty() { "." } else { path };
        self.add(kind, format!("{shown}: {}{needs}", schema["type"].as_str().unwrap_or("any")));

        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            self.add_fields(kind, &format!("{path}.{name}"), field);
        }
        if let Some(items) = schema.get("items") {
            self.add_fields(kind, &format!("{path}[]"), items);
        }
    }

    /// The names that `other` lacks, and whose removal the changelog does not announce.
    fn missing_from(&self, other: &Self, changelog: &str) -> Vec<String> {
        // A line may end anywhere in a sentence.
        let changelog = changelog.split_whitespace().collect::<Vec<_>>().join(" ");

        let mut missing = Vec::new();
        for (heading, names) in &self.0 {
            let kept = other.0.get(heading).cloned().unwrap_or_default();
            for name in names.difference(&kept) {
                if !announcement(heading, name).is_some_and(|words| changelog.contains(&words)) {
                    missing.push(format!("{heading}: {name}"));
                }
            }
        }
        missing
    }
}

/// The words with which the changelog announces that a name is gone. There are none for a field of
/// a CRD, because users have stored it.
fn announcement(heading: &str, name: &str) -> Option<String> {
    let crds = crd::all(&AnnotationPrefix::default());
    let first_word = heading.split(' ').next();
    if crds.iter().any(|crd| first_word == Some(&crd.spec.names.kind)) {
        return None;
    }

    let name = match heading {
        "annotations" => format!("belay.dev/{name}"),
        "values of the chart" => name.trim_start_matches('.').to_owned(),
        _ => name.split_once(": ").map_or(name, |(metric, _type)| metric).to_owned(),
    };
    Some(format!("`{name}` is gone"))
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (heading, names) in &self.0 {
            writeln!(f, "# {heading}")?;
            for name in names {
                writeln!(f, "{name}")?;
            }
        }
        Ok(())
    }
}

/// The cells of each table row that starts with a name, without their backticks.
fn rows(page: &str) -> impl Iterator<Item = Vec<String>> {
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
    rows.map(|row| row.split(" | ").map(|cell| cell.replace('`', "")).collect())
}

fn path(from_root: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(from_root)
}

#[test]
fn no_released_name_is_gone() {
    let file = path("tests/compatibility/names.txt");
    let released = Names::parse(&fs::read_to_string(&file).unwrap());
    let offered = Names::offered();
    let changelog = fs::read_to_string(path("CHANGELOG.md")).unwrap();

    let gone = released.missing_from(&offered, &changelog);
    assert!(
        gone.is_empty(),
        "users rely on these names. Keep them working, or write into the changelog that \
         \"`NAME` is gone\" and what to do instead: {gone:#?}"
    );

    if env::var_os("BELAY_RECORD").is_some() {
        fs::write(&file, offered.to_string()).unwrap();
    } else {
        assert!(!released.0.is_empty(), "{} lists no names", file.display());
    }
}

#[rstest]
#[case::an_option("# belay\n--strict\n--lenient", "belay: --lenient")]
#[case::an_option_of_another_verb("# kubectl release why\n--to", "kubectl release why: --to")]
#[case::another_type(
    "# Rollback v1alpha1\n.spec.force: string",
    "Rollback v1alpha1: .spec.force: string"
)]
#[case::newly_required("# Rollback v1alpha1\n.spec: object", "Rollback v1alpha1: .spec: object")]
fn a_name_that_is_gone_is_reported(#[case] released: &str, #[case] gone: &str) {
    assert_eq!(Names::parse(released).missing_from(&Names::offered(), ""), [gone]);
}

#[rstest]
#[case::an_option("# belay\n--lenient", "`--lenient` is\n  gone. Leave it out.", true)]
#[case::an_annotation("# annotations\nlazy", "`belay.dev/lazy` is gone.", true)]
#[case::a_value("# values of the chart\n.rbac.lazy", "`rbac.lazy` is gone.", true)]
#[case::a_metric("# metrics\nbelay_naps: counter", "`belay_naps` is gone.", true)]
#[case::only_mentioned("# belay\n--lenient", "Add `--lenient`.", false)]
#[case::a_stored_field("# Rollback v1alpha1\n.spec.lazy: string", "`.spec.lazy` is gone.", false)]
fn a_name_may_go_if_the_changelog_says_so_and_nobody_has_stored_it(
    #[case] released: &str,
    #[case] changelog: &str,
    #[case] may_go: bool,
) {
    let gone = Names::parse(released).missing_from(&Names::offered(), changelog);
    assert_eq!(gone.is_empty(), may_go, "{gone:?}");
}
