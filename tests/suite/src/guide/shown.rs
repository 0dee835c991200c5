//! What a page shows of a command's output, compared with what the command printed.
//!
//! `…` is any text, and any lines where it stands alone. A command fails if and only if an error is
//! shown. Blank lines and spacing are ignored, and so is whatever differs between runs: see
//! [`mask`].

use anyhow::{Result, ensure};

/// The prefixes of lines that report a failure.
const ERRORS: [&str; 3] = ["Error: ", "Error from server", "belay: "];

/// Whether a command with this output is expected to fail.
pub fn fails(shown: &[String]) -> bool {
    shown.iter().any(|line| ERRORS.iter().any(|error| line.trim_start().starts_with(error)))
}

/// Whether a command went as shown.
pub fn check(line: usize, command: &str, shown: &[String], code: &str, output: &str) -> Result<()> {
    let words = |text: &str| text.split_whitespace().map(mask).collect::<Vec<_>>().join(" ");
    let printed: Vec<String> = output.lines().map(words).filter(|line| !line.is_empty()).collect();
    let wanted: Vec<String> =
        shown.iter().map(|line| words(line)).filter(|line| !line.is_empty()).collect();
    ensure!(
        (code.trim() != "0") == fails(shown),
        "line {line}: `{command}` ended with {code} and printed:\n{output}"
    );
    ensure!(
        wanted.is_empty() || lines_match(&wanted, &printed),
        "line {line}: `{command}` is shown with:\n{}\nbut printed:\n{output}",
        shown.join("\n")
    );
    Ok(())
}

/// Replaces an age, a time, a digest or the random part of a pod's name, so pages can show real
/// ones.
pub fn mask(word: &str) -> String {
    let core = word.trim_matches(|c| "(),;.\"".contains(c));
    let is_age = core.starts_with(|c: char| c.is_ascii_digit())
        && core.ends_with(['s', 'm', 'h', 'd'])
        && core.chars().all(|c| c.is_ascii_digit() || "smhd".contains(c));
    // Tables print `-` for a duration under a second.
    if is_age || core == "-" || core.parse::<jiff::Timestamp>().is_ok() {
        return word.replace(core, "TIME");
    }
    if let Some((image, _)) = word.split_once("sha256:") {
        return format!("{image}DIGEST");
    }
    let is_random = |part: &str| part.chars().all(|c| "bcdfghjklmnpqrstvwxz2456789".contains(c));
    match word.rsplitn(3, '-').collect::<Vec<_>>()[..] {
        [pod, hash, name] if pod.len() == 5 && is_random(pod) && is_random(hash) => {
            format!("{name}-POD")
        }
        _ => word.to_owned(),
    }
}

fn lines_match(shown: &[String], printed: &[String]) -> bool {
    match shown.split_first() {
        None => printed.is_empty(),
        Some((any, rest)) if any == "…" => {
            (0..=printed.len()).any(|skipped| lines_match(rest, &printed[skipped..]))
        }
        Some((first, rest)) => printed
            .split_first()
            .is_some_and(|(line, more)| line_matches(first, line) && lines_match(rest, more)),
    }
}

pub(super) fn line_matches(shown: &str, printed: &str) -> bool {
    let Some((start, rest)) = shown.split_once('…') else { return shown == printed };
    let Some(printed) = printed.strip_prefix(start) else { return false };
    let ends = printed.char_indices().map(|(at, _)| at).chain([printed.len()]);
    ends.into_iter().any(|at| line_matches(rest, &printed[at..]))
}
