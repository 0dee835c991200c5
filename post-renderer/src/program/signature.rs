//! Signs a revision with a comment, so that the next run can trust it even if nothing was edited.

use belay_render_rules::memo::Memo;
use memchr::memmem;

use crate::{
    helm::Command,
    program::{Context, cli::Fields},
    scan::HOOK_ANNOTATION,
    splice, split, verify,
};

/// Returns the signed manifests, or `None` if they need no signature or cannot take one.
pub(super) fn sign(context: &Context, output: &[u8]) -> Option<Vec<u8>> {
    if !is_due(context) {
        return None;
    }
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
    let signed = splice::add_comments(output, &[(index, Memo::signature().comment())]);
    verify::same_values(output, &signed).is_ok().then_some(signed)
}

/// Whether the output may become a revision other than the first, which is trusted anyway.
/// helm-diff's preview is signed like the upgrade, or it would
/// always show a difference.
pub(super) fn is_due(context: &Context) -> bool {
    let Context { cli, parent, .. } = context;
    let upgrades = parent.helm().is_some_and(|it| it.command == Command::Upgrade || it.is_upgrade);
    !cli.offline
        && cli.live.is_none()
        && (upgrades || context.is_embedded() || cli.keeps(Fields::All))
}
