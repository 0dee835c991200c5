//! Warns that a tag with two numbers gets no patches.
//!
//! Publishers push 7.4.2 under the tag `7.4` too. Belay looks only for higher tags of that form,
//! such as `7.6`, so the target would seem up to date while it misses every patch.

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    target::{Gate, TargetStatus},
};
use belay_engine::{annotations::Source, version::TagParts};

use super::live::LiveWorkload;

/// Returns the note for a target that follows a registry's versions, and runs such a tag.
pub fn describe_missed_patches(
    status: &TargetStatus,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Option<String> {
    let source = live.annotation(prefix, AnnotationKey::Repo)?.parse().ok()?;
    let tag = status.current.as_ref()?.tag.as_deref()?;
    let running = TagParts::parse(tag)?;
    // A tag with a build number is never pushed again. A target without candidates has listed no
    // tags.
    if !matches!(source, Source::Registry(_))
        || running.numbers.matches('.').count() != 1
        || !running.version()?.numbering(0).kinds.is_empty()
        || status.candidates.is_empty()
    {
        return None;
    }

    // If the operator has seen such a patch, its message names the settings. Otherwise the
    // publisher may number its releases with two numbers, and a mutable tag would end all updates.
    let patch_prefix = format!("{}{}.", running.prefix, running.numbers);
    let patch = status.candidates.iter().find(|candidate| {
        candidate.known_gate() == Some(Gate::Pattern)
            && candidate.tag.starts_with(&patch_prefix)
            && candidate.tag.ends_with(running.suffix)
    });
    Some(patch.and_then(|patch| patch.message.clone()).unwrap_or_else(|| {
        format!(
            "if patches are pushed under {tag}, they arrive only if Belay follows it as a \
             mutable tag"
        )
    }))
}
