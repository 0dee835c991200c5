//! Masks the output that differs between runs: times, ages, ports, digests, and hashes in names.

/// Replaces every local port in the recording.
const PORT: &str = "5000";

const LOOPBACK: &str = "127.0.0.1:";

/// How the lines of `rollback --wait` begin that a watch may miss or repeat.
const TRANSIENT_STARTS: [&str; 2] = ["waiting", "from"];

/// Name prefixes of the services' pods, Releases and Rollbacks.
const SERVICES: [&str; 3] = ["web-", "api-", "docs-"];

/// The tag suffix of the release whose image crashes.
const BROKEN: &str = "crash-loop";

/// Ports differ in each run and mean nothing to a reader.
pub(super) fn mask_ports(line: &str) -> String {
    let mut result = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once(LOOPBACK) {
        let digits =
            after.find(|character: char| !character.is_ascii_digit()).unwrap_or(after.len());
        result.push_str(before);
        result.push_str(LOOPBACK);
        result.push_str(PORT);
        rest = &after[digits..];
    }
    result.push_str(rest);
    result
}

/// Prepares lines for comparison.
pub(super) fn masked(lines: &[String]) -> Vec<String> {
    lines.iter().filter_map(|line| mask(line)).collect()
}

/// Masks each word and collapses whitespace. Returns `None` for a line that a watch may miss.
fn mask(line: &str) -> Option<String> {
    let line = mask_ports(line);
    let mut words: Vec<String> = line.split_whitespace().map(mask_word).collect();
    if words.first().is_some_and(|first| first == "TIME")
        && words.get(2).is_some_and(|start| TRANSIENT_STARTS.contains(&start.as_str()))
    {
        return None;
    }

    if let [.., name, version] = &mut words[..]
        && name == "Kubernetes"
    {
        "VERSION".clone_into(version);
    }

    // The guard names the member of a group that the API server happens to judge first.
    if let Some(at) = words.windows(3).position(|words| words == ["request:", "Belay", "updates"])
        && let Some(member) = words.get_mut(at + 3)
    {
        "MEMBER".clone_into(member);
    }

    // A duration can be two words, as in "2.4 s".
    for at in 1..words.len() {
        if words[at] == "s" && is_number(&words[at - 1]) {
            "TIME".clone_into(&mut words[at - 1]);
        }
    }

    let is_row = words.first().is_some_and(|name| name.ends_with("-HASH"));
    // A digest is followed by its label.
    let when_column = if words.get(2).is_some_and(|word| word.starts_with('(')) { 4 } else { 3 };
    if is_row && words.len() > when_column + 2 {
        // The columns WHEN and TOOK. A duration under one second is not shown.
        for column in &mut words[when_column..when_column + 2] {
            "TIME".clone_into(column);
        }
    }
    if let Some(took) = words.iter().position(|word| word == "took") {
        words.drain(took..words.len().min(took + 2));
    }

    // The broken release fails by a crash or by the deadline, whichever happens first.
    if words.iter().any(|word| word.trim_end_matches(')').ends_with(BROKEN)) {
        let cause = words.iter().position(|word| word == "pod" || word == "no");
        words.truncate(cause.unwrap_or(words.len()));
    }

    // A rollout's progress depends on when the line is printed.
    if words.get(1).is_some_and(|word| word == "health") {
        words.pop();
        words.push("PHASE".to_owned());
    }

    // The set of pods depends on when the line is printed.
    if words.iter().any(|word| word == "updated,") || words.iter().any(|word| word == "status") {
        for number in words.iter_mut().filter(|number| is_number(number)) {
            "N".clone_into(number);
        }
    }
    Some(words.join(" "))
}

/// Masks the variable part of a word, and keeps the punctuation around it.
fn mask_word(word: &str) -> String {
    let is_punctuation = |character: char| !character.is_alphanumeric();
    let start = word.find(|character| !is_punctuation(character)).unwrap_or(word.len());
    let end = word.trim_end_matches(is_punctuation).len().max(start);
    let before = &word[..start];
    let core = &word[start..end];
    let after = &word[end..];

    let core = if is_duration(core) || is_time(core) {
        "TIME".to_owned()
    } else if core.starts_with("sha256:") {
        "sha256:DIGEST".to_owned()
    } else if let Some(at) = SERVICES.iter().filter_map(|name| core.rfind(name)).max() {
        format!("{}{}", &core[..at], mask_hashes(&core[at..]))
    } else {
        core.to_owned()
    };
    format!("{before}{core}{after}")
}

/// Masks the hashes in the name of a Release, Rollback or pod.
fn mask_hashes(name: &str) -> String {
    let is_hash = |part: &str| {
        let plain = part.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
        plain && matches!(part.len(), 5 | 7..=10)
    };
    let parts = name.split('-').map(|part| if is_hash(part) { "HASH" } else { part });
    parts.collect::<Vec<_>>().join("-")
}

fn is_number(word: &str) -> bool {
    let plain = word.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    plain && word.starts_with(|first: char| first.is_ascii_digit())
}

/// `59s`, `2m26s`, `1h`.
fn is_duration(word: &str) -> bool {
    let mut rest = word;
    while !rest.is_empty() {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let unit = rest[digits..].bytes().take_while(u8::is_ascii_alphabetic).count();
        if digits == 0 || !["ms", "s", "m", "h", "d"].contains(&&rest[digits..digits + unit]) {
            return false;
        }
        rest = &rest[digits + unit..];
    }
    !word.is_empty()
}

/// `2026-12-01T00:08:04Z`.
fn is_time(word: &str) -> bool {
    word.parse::<jiff::Timestamp>().is_ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::port("app  127.0.0.1:15305/web:1.0.0", "app 127.0.0.1:5000/web:1.0.0")]
    #[case::member("request: Belay updates web-worker, so", "request: Belay updates MEMBER so")]
    #[case::age("Ready ✔  (since 0s)", "Ready ✔ (since TIME)")]
    #[case::long_age("for 2m26s, 1h.", "for TIME, TIME.")]
    #[case::seconds("all of it in 157 s", "all of it in TIME s")]
    #[case::digest("@sha256:aded…f0 found", "@sha256:DIGEST found")]
    #[case::release("(web-55a3729 → web-c9a52c1, ran 3s)", "(web-HASH → web-HASH, ran TIME)")]
    #[case::rollback(
        "rollback.belay.dev/web-55a3729-to-c9a52c1 created",
        "rollback.belay.dev/web-HASH-to-HASH created"
    )]
    #[case::other_service("✖ api-55a3729 of shop/api", "✖ api-HASH of shop/api")]
    #[case::row(
        "web-e381dea  web:1.4.0  active  2s  -  GitHub v1.4.0  -",
        "web-HASH web:1.4.0 active TIME TIME GitHub v1.4.0 -"
    )]
    #[case::crash(
        "web-9e47826  web:1.2.0_crash-loop  blocked  43s  -  GitHub v1.2.0+crash-loop  pod web-79b6c68b88-ckqdg app",
        "web-HASH web:1.2.0_crash-loop blocked TIME TIME GitHub v1.2.0+crash-loop"
    )]
    #[case::digest_row(
        "docs-e6c8028  docs:main  (43-crash-loop)  blocked  9s  -  registry  pod docs-769d7c549f-rn6bg",
        "docs-HASH docs:main (43-crash-loop) blocked TIME TIME registry"
    )]
    #[case::deadline(
        "✖ rollout  RolledBack: 1.2.0_crash-loop failed: no progress for 1m: 1 of 3 pods",
        "✖ rollout RolledBack: 1.2.0_crash-loop failed:"
    )]
    #[case::took(
        "1.3.0 → 1.1.0   8s ago   took 5s   by release",
        "1.3.0 → 1.1.0 TIME ago by release"
    )]
    #[case::pods(
        "– rollout  2 of 3 pods updated, 3 available",
        "– rollout N of N pods updated, N available"
    )]
    #[case::time(
        "2026-12-01T00:08:07Z shop/web v1.1.0 is healthy",
        "TIME shop/web v1.1.0 is healthy"
    )]
    #[case::versions(
        "▸ acme/web publishes v1.2.0+crash-loop.",
        "▸ acme/web publishes v1.2.0+crash-loop."
    )]
    #[case::words("  3 pods; 1.1.0 still runs", "3 pods; 1.1.0 still runs")]
    fn only_what_differs_between_runs_is_masked(#[case] line: &str, #[case] expected: &str) {
        assert_eq!(mask(line).as_deref(), Some(expected));
    }

    #[test]
    fn phases_that_a_watch_may_miss_are_left_out() {
        assert_eq!(mask("  2026-12-01T00:08:04Z shop/web from v1.3.0 to v1.1.0"), None);
        assert_eq!(mask("from v1.3.0").as_deref(), Some("from v1.3.0"));
    }

    #[test]
    fn the_recording_names_one_port() {
        let line = "helm put 127.0.0.1:1234/web back, 127.0.0.1:99";
        assert_eq!(mask_ports(line), "helm put 127.0.0.1:5000/web back, 127.0.0.1:5000");
    }
}
