//! Asks the API server whether an object is still valid with the values that are kept.

use belay_ownership::FieldPath;
use belay_render_rules::FieldVerdict;

use crate::{
    cluster::{Cluster, concurrently},
    program::{
        decide::DecidedField,
        read::{Connection, Facts, Reader, Run, Shared},
    },
};

/// Gives up kept values that would make their object invalid.
pub(crate) fn give_up_invalid_values(
    run: &Run<'_>,
    reader: &Reader,
    facts: &Facts<'_>,
    fields: &mut [DecidedField],
) {
    let Some(Connection { cluster, runtime }) = &reader.connection else { return };
    let dry_runs = facts.shared.iter().map(|shared| refused(run, cluster, shared, fields));
    let answers = runtime.block_on(concurrently(dry_runs));

    let refused: Vec<_> = answers.into_iter().flatten().flatten().collect();
    for field in fields.iter_mut().filter(|field| refused.contains(&field.at)) {
        field.change(FieldVerdict::refused);
    }
}

/// Returns the places of the kept values that the API server refuses in one object.
async fn refused(
    run: &Run<'_>,
    cluster: &Cluster,
    Shared { object, path, comparison, fields, .. }: &Shared<'_>,
    decided: &[DecidedField],
) -> Option<Vec<(usize, FieldPath)>> {
    let place = |path: &FieldPath| (object.document, object.in_document(path));
    let is_kept = |DecidedField { at, verdict, .. }: &&DecidedField| {
        *at == place(&verdict.path) && verdict.decision.keeps() && verdict.chart != verdict.live
    };
    let kept: Vec<_> = decided.iter().filter(is_kept).map(|field| &field.verdict.path).collect();
    let whole = comparison.keeping(fields, &kept);
    let previous = run.revisions.previous(&object.value);
    if kept.is_empty() || previous.is_ok_and(|old| comparison.stays_as_it_is(&whole, old)) {
        return None;
    }

    let path = (*path)?;
    let manager = comparison.helm_manager(&run.settings);
    let accepts = async |kept: &[&FieldPath]| {
        cluster.accepts(path, &comparison.keeping(fields, kept), manager).await
    };
    if accepts(&kept).await? || !accepts(&[]).await? {
        return None;
    }

    // Two values may be valid only together, so those that fail get a second try.
    let mut valid = Vec::new();
    let mut refused = kept;
    for _ in 0..2 {
        for field in std::mem::take(&mut refused) {
            valid.push(field);
            if accepts(&valid).await != Some(true) {
                refused.extend(valid.pop());
            }
        }
    }
    Some(refused.into_iter().map(place).collect())
}
