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
        read::{Connection, Reader, RelatedObjects, Run, SharedObject},
    },
};

/// Lets the chart's value pass wherever the kept one would make its object invalid.
pub(crate) fn give_up_invalid_values(
    run: &Run<'_>,
    reader: &Reader,
    related: &RelatedObjects<'_>,
    fields: &mut [DecidedField],
) {
    let Some(Connection { cluster, runtime }) = &reader.connection else { return };
    let dry_runs =
        related.shared.iter().map(|shared| find_refused_values(run, cluster, shared, fields));
    let results = runtime.block_on(concurrently(dry_runs));

    let refused: Vec<_> = results.into_iter().flat_map(Option::unwrap_or_default).collect();
    for field in fields.iter_mut().filter(|field| refused.contains(&field.location)) {
        field.change(FieldVerdict::into_refused);
    }
}

/// Returns the locations of the kept values that the API server refuses in one object. Returns
/// `None` if it refuses none, or if that cannot be found out.
async fn find_refused_values(
    run: &Run<'_>,
    cluster: &Cluster,
    SharedObject { object, dry_run_path, comparison, fields, .. }: &SharedObject<'_>,
    decided: &[DecidedField],
) -> Option<Vec<FieldLocation>> {
    let locate = |path: &FieldPath| FieldLocation::in_object(object, path);
    let kept: Vec<_> = decided
        .iter()
        .filter(|field| {
            field.keeps_another_value() && field.location == locate(&field.verdict.path)
        })
        .map(|field| &field.verdict.path)
        .collect();
    if kept.is_empty() {
        return None;
    }

    let with_all_kept = comparison.with_kept_values(fields, &kept);
    // An object that does not change is valid, so it needs no dry run.
    let previous = run.revisions.find(&object.value);
    if previous.is_ok_and(|previous| comparison.stays_as_it_is(&with_all_kept, previous)) {
        return None;
    }

    let path = (*dry_run_path)?;
    let manager = comparison.helm_manager(&run.settings);
    let accepts = async |kept: &[&FieldPath]| {
        cluster.accepts(path, &comparison.with_kept_values(fields, kept), manager).await.ok()
    };
    // Give up values only if the object is invalid with them, and valid without them.
    if accepts(&kept).await? || !accepts(&[]).await? {
        return None;
    }

    // Add the values one by one. Some are valid only beside another value that is added later, so
    // those that fail get a second round.
    let mut valid = Vec::new();
    let mut refused = kept;
    for _ in 0..2 {
        for field in std::mem::take(&mut refused) {
            valid.push(field);
            // The object is known to be invalid with all the values. So a value is given up even if
            // its dry run gives no clear answer.
            if accepts(&valid).await != Some(true) {
                valid.pop();
                refused.push(field);
            }
        }
    }
    Some(refused.into_iter().map(locate).collect())
}
