//! Handles flags that are newer than the table of flags.
//!
//! In `helm upgrade --new web ./chart`, `web` is either the release or the value of `--new`. An
//! unknown flag either takes the next argument or not, and is either global or not, so each gives
//! four readings. Helm has accepted the command line, so a reading that Helm would reject cannot be
//! the right one. If several remain, Helm's help decides.

use super::{
    Command, Invocation,
    command_line::{Reading, parse_with},
    flags::{Arity, LearnedFlags, Scope, UNKNOWN_FLAG_KINDS},
};

/// With more unknown flags than this, the readings are not tried, because each flag multiplies
/// their number by four.
const MAX_UNKNOWN: usize = 3;

/// Parses the arguments that follow the program name. `help` returns Helm's help for a command, and
/// is called only if the readings of an unknown flag differ.
pub fn parse(args: &[String], help: impl FnOnce(&str) -> Option<String>) -> Invocation {
    let Reading { invocation: uncertain, unknown_flag } = parse_with(args, &LearnedFlags::new());
    if unknown_flag.is_none() {
        return uncertain;
    }

    let command = match uncertain.command {
        Command::Install => "install",
        Command::Template => "template",
        // An unknown flag may have hidden the command itself.
        _ => "upgrade",
    };
    let mut candidates = readings(args, &LearnedFlags::new(), MAX_UNKNOWN);
    if candidates.as_ref().is_none_or(|candidates| candidates.len() > 1) {
        candidates = help(command).and_then(|text| readings(args, &flags_in(&text), MAX_UNKNOWN));
    }
    match candidates.as_deref() {
        Some([only]) => only.clone(),
        _ => uncertain,
    }
}

/// Returns the different readings that Helm would accept, or `None` if there are too many to try.
fn readings(
    args: &[String],
    learned: &LearnedFlags,
    remaining_flags: usize,
) -> Option<Vec<Invocation>> {
    let Reading { invocation, unknown_flag } = parse_with(args, learned);
    let Some(name) = unknown_flag else {
        return Some(if invocation.problem.is_none() { vec![invocation] } else { Vec::new() });
    };

    let remaining_flags = remaining_flags.checked_sub(1)?;
    let mut distinct: Vec<Invocation> = Vec::new();
    for flag in &UNKNOWN_FLAG_KINDS {
        let mut learned = learned.clone();
        learned.insert(name.clone(), flag);
        for reading in readings(args, &learned, remaining_flags)? {
            // `--wait` decides only about a hint, which is no reason to doubt a command line.
            let is_known = distinct
                .iter()
                .any(|known| *known == Invocation { waits: known.waits, ..reading.clone() });
            if !is_known {
                distinct.push(reading);
            }
        }
    }
    Some(distinct)
}

/// Reads lines such as `  -n, --namespace string   what it is for`.
fn flags_in(help: &str) -> LearnedFlags {
    let mut learned = LearnedFlags::new();
    let mut is_global = false;
    for line in help.lines().skip_while(|line| *line != "Flags:") {
        is_global |= line == "Global Flags:";
        // A description that continues on another line is indented further.
        if !line.starts_with("  -") && !line.starts_with("      --") {
            continue;
        }

        // Two spaces separate the flag's names and type from its description.
        let usage = line.trim_start().split("  ").next().unwrap_or_default();
        let (names, value_type): (Vec<_>, Vec<_>) =
            usage.split(' ').partition(|word| word.starts_with('-'));
        // `[=…]` shows the value that the flag has if it stands alone.
        let takes_next = !value_type.is_empty() && !usage.contains("[=");
        let kind = UNKNOWN_FLAG_KINDS.iter().find(|flag| {
            (flag.arity == Arity::Value) == takes_next
                && (flag.scopes == [Scope::Root]) == is_global
        });

        if let Some(kind) = kind {
            learned.extend(names.iter().map(|name| (name.trim_end_matches(',').to_owned(), kind)));
        }
    }
    learned
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const HELP: &str = r#"Use
      --hidden like this
Flags:
  -F, --fast                   no value
      --later string[="x"]     may have a value
      --note string            has a value, unlike
                               --hidden things
Global Flags:
      --zone string            has a value
"#;

    /// `expected` has the release, the namespace and whether Helm rolls back.
    #[rstest]
    #[case("upgrade web ./c --new", false, "web - false")]
    #[case("upgrade --new web ./c -n shop", false, "web shop false")]
    #[case("upgrade --new x web ./c", false, "web - false")]
    #[case("upgrade web ./c --new -n shop --newer --wait -X", false, "web shop false")]
    #[case("--new upgrade web ./c --atomic", false, "web - true")]
    #[case("upgrade web ./c --fast --atomic", true, "web - true")]
    #[case("upgrade web ./c -F --atomic", true, "web - true")]
    #[case("upgrade web ./c --later --atomic", true, "web - true")]
    #[case("upgrade web ./c --note --atomic", true, "web - false")]
    #[case("upgrade web ./c --zone -nshop", true, "web - false")]
    #[case("upgrade web ./c --hidden --wait --fast --atomic", true, "web - true")]
    #[case("upgrade web ./c --fast -F --later --note x", true, "web - false")]
    #[case("upgrade web ./c --hidden --atomic", true, "uncertain")]
    #[case("upgrade web ./c more words --new", false, "uncertain")]
    #[case("--new x diff upgrade web ./c", false, "uncertain")]
    fn helm_is_asked_only_if_the_readings_differ(
        #[case] line: &str,
        #[case] asks: bool,
        #[case] expected: &str,
    ) {
        let args: Vec<_> = line.split(' ').map(str::to_owned).collect();
        let mut asked = false;
        let read = parse(&args, |_| {
            asked = true;
            Some(HELP.to_owned())
        });

        let namespace = read.kube.namespace.as_deref().unwrap_or("-");
        let settings = match (read.problem, &read.release) {
            (None, Some(release)) => format!("{release} {namespace} {}", read.rollback_on_failure),
            _ => "uncertain".to_owned(),
        };
        assert_eq!((asked, settings.as_str()), (asks, expected));
    }
}
