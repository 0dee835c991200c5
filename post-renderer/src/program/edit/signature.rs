//! Signs a revision with a comment.
//!
//! The signature tells the next run that every edited field has a comment, so that all other fields
//! are as the chart rendered them.

use belay_render_rules::chart_value::ChartValue;
use memchr::memmem;

use crate::{scan::HOOK_ANNOTATION, splice, split, verify};

/// Returns the signed manifests, or `None` if they cannot take a signature.
pub(super) fn sign(output: &[u8]) -> Option<Vec<u8>> {
    // Helm stores hooks apart from the manifest. The smallest document is the quickest to verify.
    let documents = split::split(output);
    let bodies = documents.iter().enumerate().filter(|(_, document)| document.has_content);
    let (index, _) = bodies
        .map(|(index, document)| (index, document.body(output)))
        .filter(|(_, body)| {
            let has = |word: &str| memmem::find(body, word.as_bytes()).is_some();
            has("kind") && !has(HOOK_ANNOTATION)
        })
        .min_by_key(|(_, body)| body.len())?;

    let signed = splice::add_comments(output, &[(index, ChartValue::signature().comment())]);
    verify::same_values(output, &signed).ok()?;
    Some(signed)
}
