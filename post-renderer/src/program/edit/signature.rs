//! Signs a revision with a comment.
//!
//! The signature tells the next run that every edited field has a comment, so that all other fields
//! are as the chart rendered them.

use belay_render_rules::chart_value::ChartValue;
use memchr::memmem;

use crate::{scan::HOOK_ANNOTATION, splice, split, verify};

/// Returns the signed manifests, or `None` if they cannot take a signature.
pub(super) fn sign(output: &[u8]) -> Option<Vec<u8>> {
    // The smallest document is the quickest to verify.
    let (index, _) = split::split(output)
        .into_iter()
        .enumerate()
        .filter(|(_, document)| document.has_content && is_stored_object(document.body(output)))
        .min_by_key(|(_, document)| document.body(output).len())?;

    let signature = splice::Comment { document: index, line: ChartValue::signature().to_comment() };
    let signed = splice::add_comments(output, &[signature]);
    verify::check_same_values(output, &signed).ok()?;
    Some(signed)
}

/// Whether a document becomes part of the revision's manifest. Helm stores hooks apart from it.
fn is_stored_object(body: &[u8]) -> bool {
    memmem::find(body, b"kind").is_some()
        && memmem::find(body, HOOK_ANNOTATION.as_bytes()).is_none()
}
