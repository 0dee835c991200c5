//! Which commands of a page may run again until they print what the page shows.
//!
//! The operator writes one object at a time, so a page that has waited for one write can read
//! before the next. Repeating a command is safe only if it changes nothing. A workload is read only
//! once, because the operator would repair an image that Helm must not have changed at all.

/// These print what the operator has written.
const READERS: [&str; 9] = [
    "kubectl get jobs",
    "kubectl get releasetarget",
    "kubectl get rollbacks",
    "kubectl release doctor",
    "kubectl release history",
    "kubectl release outdated",
    "kubectl release status",
    "kubectl release version",
    "kubectl release why",
];

/// These only arrange the output. `grep` and `wc` are missing, because they can check an absence.
const FILTERS: [&str; 2] = ["awk ", "tr "];

/// These only deal with the exit code.
const ENDINGS: [&str; 2] = ["; echo \"exit $?\"", " || true"];

/// With one of these, a command does more than read, waits by itself, or asks to run once.
const ONCE: [&str; 10] = [";", "&", "||", ">", "$(", "`", "\n", "--until", "--check", "# once"];

pub(super) fn may_repeat(command: &str, shown: &[String]) -> bool {
    let command = ENDINGS.iter().find_map(|ending| command.strip_suffix(ending)).unwrap_or(command);
    if shown.is_empty() || ONCE.iter().any(|text| command.contains(text)) {
        return false;
    }

    let mut parts = command.split('|').map(str::trim);
    let is_one_of =
        |part: &str, starts: &[&str]| starts.iter().any(|start| part.starts_with(start));
    parts.next().is_some_and(|part| is_one_of(part, &READERS))
        && parts.all(|part| is_one_of(part, &FILTERS))
}
