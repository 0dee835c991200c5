//! Warns if the values that are kept make Helm's record of the revision too large to store.

use belay_connect::helm_record::{MAX_STORED_BYTES, stored_size};
use belay_render_rules::{
    FieldDecision,
    problem::{FieldHarm, FieldWay, Harm, Problem, Way},
};

use crate::program::{decide::DecidedField, read::Observed};

/// If the kept values add fewer bytes than this, the manifests are not compressed for an estimate.
const MIN_GROWTH_BYTES: usize = 1024;

/// Helm uses another compressor, so the estimate may be off by this much.
const MARGIN: usize = MAX_STORED_BYTES / 100;

pub(super) fn find_warning(
    observed: &Observed,
    fields: &[DecidedField],
    output: &[u8],
) -> Option<Problem> {
    let preserved = fields.iter().filter(|field| field.verdict.decision == FieldDecision::Preserve);
    if preserved.clone().map(growth).sum::<usize>() < MIN_GROWTH_BYTES {
        return None;
    }

    // Assume that the chart and the values are as large as in the last revision. Try a generous
    // upper bound first, which needs no compression.
    let last = &observed.newest_record().ok()?.record;
    let is_too_large = |size| size + MARGIN > MAX_STORED_BYTES;
    if !is_too_large(last.stored_size + output.len() * 2) {
        return None;
    }
    let size_without_manifest = last.stored_size.saturating_sub(stored_size(&last.manifest));
    let size = size_without_manifest + stored_size(&String::from_utf8_lossy(output));
    if !is_too_large(size) {
        return None;
    }

    let largest = preserved.max_by_key(|field| growth(field))?;
    let harm =
        FieldHarm::RecordTooLarge { path: largest.verdict.path.clone(), kibibytes: size / 1024 };
    let ways = vec![Way::Field(FieldWay::TakeOutOfChart), Way::Field(FieldWay::NarrowOwners)];
    Some(Problem::new(largest.object_name(), Harm::Field(harm), ways).harmful())
}

/// How many more bytes the live value takes than the chart's.
fn growth(DecidedField { verdict, .. }: &DecidedField) -> usize {
    verdict.live.to_string().len().saturating_sub(verdict.chart.to_string().len())
}
