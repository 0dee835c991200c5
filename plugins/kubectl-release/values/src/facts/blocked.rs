//! Finds the range that keeps blocked versions out of a rebuilt cluster, which has no blocks.
//!
//! The range stays in Git long after the incident. So it excludes only versions that exist and are
//! blocked, and not the gaps between them, where the fix may be published.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    target::{BlockStatus, Gate, TargetStatus},
};
use belay_engine::version::{Range, TagPattern, Version, VersionId};
use belay_plugin_core::facts::live::LiveWorkload;

/// Returns the advice, unless the range already excludes every block above the `written` tag.
pub(super) fn advise_range(
    workload: &LiveWorkload,
    prefix: &AnnotationPrefix,
    status: &TargetStatus,
    written: &str,
) -> Option<String> {
    let range = workload.annotation(prefix, AnnotationKey::Range).unwrap_or("*").parse().ok()?;
    let key = prefix.key(AnnotationKey::Range);
    advise(&range, &workload.tag_pattern(prefix), status, written, &key)
}

fn advise(
    range: &Range,
    pattern: &TagPattern,
    status: &TargetStatus,
    written: &str,
    key: &str,
) -> Option<String> {
    let written = version_of(written, pattern)?;
    let mut blocked = BTreeMap::new();
    for tag in blocked_tags(status, pattern) {
        if let Some(version) = version_of(tag, pattern)
            && version > written
            && range.contains(&version)
        {
            blocked.insert(as_in_range(version, &written, pattern), tag);
        }
    }
    if blocked.is_empty() {
        return None;
    }

    let (versions, tags): (Vec<_>, Vec<_>) = blocked.into_iter().unzip();
    let risk = format!("a rebuilt cluster could deploy the blocked {} again", tags.join(" and "));
    Some(match range.without(&versions) {
        Some(narrowed) => format!("{risk}. To prevent that, set {key}: \"{narrowed}\""),
        None => format!("{risk}. To prevent that, restore Belay's objects from a backup"),
    })
}

/// The version in a tag. A digest of a mutable tag has none, because no range can exclude it.
fn version_of(tag: &str, pattern: &TagPattern) -> Option<Version> {
    if VersionId::from(tag).is_digest() {
        return None;
    }
    Version::find(pattern.version_of(tag).unwrap_or(tag))
}

/// The tags that Belay will not try again by itself, but would deploy without its records.
fn blocked_tags<'s>(status: &'s TargetStatus, pattern: &TagPattern) -> Vec<&'s str> {
    let at_gate = |gate| {
        let candidates = status.candidates.iter();
        candidates
            .filter(move |candidate| candidate.known_gate() == Some(gate))
            .map(|candidate| candidate.tag.as_str())
    };
    let (lasting, temporary): (Vec<_>, Vec<_>) =
        status.blocked.iter().partition(|block| block.until.is_none());

    // Belay never chooses a tag of another form, such as a hotfix.
    let abandoned = lasting
        .into_iter()
        .map(|block| block.from.as_str())
        .filter(|tag| at_gate(Gate::Pattern).all(|other| other != *tag));
    // The candidates also show the versions that were rejected, or blocked with a higher one.
    let refused = at_gate(Gate::Blocked)
        .filter(|tag| !temporary.iter().any(|block| is_within(tag, block, pattern)));
    abandoned.chain(refused).collect()
}

fn is_within(tag: &str, block: &BlockStatus, pattern: &TagPattern) -> bool {
    let version = version_of(tag, pattern);
    let is_above_start = block.to.as_deref().is_some_and(|to| version > version_of(to, pattern));
    tag == block.from || (is_above_start && version < version_of(&block.from, pattern))
}

/// Leaves out a suffix such as `-alpine`, which every version has. One such as `-r3` stays, because
/// `-r4` may be the fix.
fn as_in_range(version: Version, written: &Version, pattern: &TagPattern) -> Version {
    let numbering = version.numbering(0);
    let has_build = pattern.has_build() || !numbering.kinds.is_empty();
    if has_build || version.is_prerelease() || numbering.suffix != written.numbering(0).suffix {
        return version;
    }
    version.without_suffix()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    /// A status with one block from the last of the `blocked` tags to `running`.
    fn status(running: &str, blocked: &str, until: Option<&str>) -> TargetStatus {
        let candidates: Vec<_> =
            blocked.split(' ').map(|tag| json!({ "tag": tag, "gate": "Blocked" })).collect();
        let from = blocked.rsplit(' ').next();
        let block = json!({ "from": from, "to": running, "reason": "RolledBack", "until": until });
        serde_json::from_value(json!({ "blocked": [block], "candidates": candidates })).unwrap()
    }

    fn advice(range: &str, status: &TargetStatus, running: &str) -> Option<String> {
        advise(&range.parse().unwrap(), &TagPattern::default(), status, running, "range")
    }

    #[rstest]
    #[case::fix_of_either_line("^3", "3.4.0", "3.5.0", "3.4.1 3.4.2 3.5.1 3.6.0")]
    #[case::skipped_version("^3", "3.4.0", "3.4.1 3.5.0 3.7.0", "3.4.2 3.5.1 3.6.0 3.7.1")]
    #[case::major("*", "v3.4.0", "v4.0.0", "v3.4.1 v3.5.0 v4.0.1")]
    #[case::variant("~3.4", "3.4.0-slim", "3.4.1-slim", "3.4.2-slim 3.4.3-slim")]
    #[case::build("^3", "3.4.0-r2", "3.5.0-r0", "3.4.0-r3 3.5.0-r1 3.5.1-r0")]
    #[case::build_of_the_running_version("^3", "3.4.0-r2", "3.4.0-r3", "3.4.0-r4 3.4.1-r0")]
    #[case::hotfix("^3", "3.4.0", "3.4.1-hotfix", "3.4.1 3.4.2")]
    fn the_advised_range_excludes_only_what_is_blocked(
        #[case] range: &str,
        #[case] running: &str,
        #[case] blocked: &str,
        #[case] later: &str,
    ) {
        let status = status(running, blocked, None);

        let text = advice(range, &status, running).unwrap();

        let advised = text.split('"').nth(1).unwrap();
        let parsed: Range = advised.parse().unwrap();
        let contains = |tag| parsed.contains(&Version::find(tag).unwrap());
        assert!(!blocked.split(' ').any(contains), "{text}");
        assert!(later.split(' ').chain([running]).all(contains), "{text}");
        assert_eq!(advice(advised, &status, running), None);
    }

    #[test]
    fn a_version_that_belay_will_try_again_is_not_excluded() {
        let status = status("3.4.0", "3.4.1 3.5.0", Some("2030-01-01T00:00:00Z"));
        assert_eq!(advice("^3", &status, "3.4.0"), None);
    }

    #[test]
    fn no_range_is_advised_that_would_exclude_the_fix() {
        let text = advice("^3", &status("3.4.0.1", "3.4.0.2", None), "3.4.0.1").unwrap();
        assert!(text.contains("3.4.0.2") && !text.contains("range"), "{text}");
    }
}
