//! Asks the API server whether an object is still valid with the values that are kept.

use belay_ownership::FieldPath;
use belay_render_rules::{FieldVerdict, Settings};

use super::{Decided, Facts, Shared};
use crate::{
    cluster::concurrently,
    program::{Context, observe::Observed},
};

impl Facts<'_> {
    /// Gives up kept values that would make their object invalid.
    pub(in crate::program) fn validate(
        &self,
        context: &Context,
        observed: &Observed,
        settings: &Settings,
        all: &mut [Decided],
    ) {
        let Some((cluster, runtime)) = &observed.connection else { return };
        let runs =
            self.shared.iter().map(async |Shared { object, path, comparison, fields, .. }| {
                let is_kept = |it: &&Decided| {
                    it.at == (object.document, object.in_document(&it.verdict.path))
                        && it.verdict.decision.keeps()
                        && it.verdict.chart != it.verdict.live
                };
                let kept: Vec<_> = all.iter().filter(is_kept).map(|it| &it.verdict.path).collect();
                let whole = comparison.keeping(fields, &kept);
                let previous = || observed.previous(context, &object.value);
                if kept.is_empty()
                    || previous().is_ok_and(|it| comparison.stays_as_it_is(&whole, it))
                {
                    return None;
                }
                let (path, manager) = ((*path)?, comparison.helm_manager(settings));
                let accepts = async |kept: &[&FieldPath]| {
                    cluster.accepts(path, &comparison.keeping(fields, kept), manager).await
                };
                if accepts(&kept).await? || !accepts(&[]).await? {
                    return None;
                }
                // Two values may be valid only together, so those that fail get a second try.
                let (mut valid, mut refused) = (Vec::new(), kept);
                for _ in 0..2 {
                    for field in std::mem::take(&mut refused) {
                        valid.push(field);
                        if accepts(&valid).await != Some(true) {
                            refused.extend(valid.pop());
                        }
                    }
                }
                Some(
                    refused
                        .iter()
                        .map(|it| (object.document, object.in_document(it)))
                        .collect::<Vec<_>>(),
                )
            });
        // Reading the records blocks, so it must not happen among the requests.
        if !self.shared.is_empty() {
            let _ = observed.history(context);
        }
        let refused: Vec<_> =
            runtime.block_on(concurrently(runs)).into_iter().flatten().flatten().collect();
        for one in all.iter_mut().filter(|one| refused.contains(&one.at)) {
            one.change(FieldVerdict::refused);
        }
    }
}
