//! Asks the API server whether an object is still valid with the values that are kept.
//!
//! A live value may not fit the rest of the new chart. For example, a kept memory request may
//! exceed the chart's new limit. Plain Helm would succeed there, so such a value is given up.

use belay_ownership::FieldPath;
use belay_render_rules::FieldVerdict;

use crate::{
    cluster::{Cluster, concurrently},
    program::{
        decide::{DecidedField, FieldLocation},
        read::{Connection, Facts, Reader, Run, SharedObject},
    },
};

/// Lets the chart's value pass wherever the kept one would make its object invalid.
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
    for field in fields.iter_mut().filter(|field| refused.contains(&field.location)) {
        field.change(FieldVerdict::refused);
    }
}

/// Returns the locations of the kept values that the API server refuses in one object.
async fn refused(
    run: &Run<'_>,
    cluster: &Cluster,
    SharedObject { object, path, comparison, fields, .. }: &SharedObject<'_>,
    decided: &[DecidedField],
) -> Option<Vec<FieldLocation>> {
    let locate = |path: &FieldPath| FieldLocation::in_object(object, path);
    let is_kept = |DecidedField { location, verdict, .. }: &&DecidedField| {
        *location == locate(&verdict.path)
            && verdict.decision.keeps()
            && verdict.chart != verdict.live
    };
    let kept: Vec<_> = decided.iter().filter(is_kept).map(|field| &field.verdict.path).collect();

    let whole = comparison.keeping(fields, &kept);
    let previous = run.revisions.previous(&object.value);
    if kept.is_empty() || previous.is_ok_and(|previous| comparison.stays_as_it_is(&whole, previous))
    {
        return None;
    }

    let path = (*path)?;
    let manager = comparison.helm_manager(&run.settings);
    let accepts = async |kept: &[&FieldPath]| {
        cluster.accepts(path, &comparison.keeping(fields, kept), manager).await
    };
    // Give up values only if the object is invalid with them, and valid without them.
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
    Some(refused.into_iter().map(locate).collect())
}
