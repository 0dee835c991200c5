//! Refuses an upgrade that would start a followed application below its running version.
//!
//! `belay` keeps only the image of a container that exists. The chart's old version can still start
//! in a workload that gets another name, and in a hook that Helm 3 hides.

use belay_api::{
    NamedValue as _,
    annotations::{AnnotationKey, Approval},
};
use belay_workload::{
    image::{is_same_product, is_satisfied_by},
    order::Order,
};

use super::{Refusal, how_to_name_running};
use crate::{
    Applier, Settings,
    chart::{Chart, ChartWorkload},
    kept::{KeptImage, compare, is_higher, rank, without_needless_digest},
};

/// A container that gets the chart's image although its application runs a later one.
#[derive(Debug, Clone, Copy)]
pub struct Downgrade<'a> {
    pub(super) chart: &'a str,
    pub(super) running: &'a str,
    /// Whether the versions show that the chart's image is the earlier one.
    pub(super) has_order: bool,
}

impl<'a> Downgrade<'a> {
    /// An image without an order, such as a commit, counts as the earlier one.
    pub fn find(chart: &'a str, running: &'a str, order: &Order) -> Option<Self> {
        let chart = chart.trim();
        if !is_same_product(order, running, chart)
            || is_satisfied_by(chart, running)
            || is_higher(order, chart, running)
        {
            return None;
        }

        let has_order = compare(order, chart, running).is_some();
        Some(Self { chart, running: without_needless_digest(running, chart), has_order })
    }

    /// Refuses to create `workload` in place of `dropped`, which is in this `namespace`.
    pub fn refuse_rename(
        self,
        workload: String,
        dropped: &str,
        namespace: &str,
        settings: &Settings,
    ) -> Refusal {
        let Self { chart, running, .. } = self;
        let source = settings.applier.source();
        let relation = match settings.applier {
            Applier::Helm => "which the chart drops",
            Applier::Kubectl => "whose manifest had the same image",
        };
        Refusal {
            object: workload,
            problem: format!(
                "it would start with the {source}'s {chart}, but {dropped}, {relation}, runs \
                 {running}"
            ),
            fix: format!(
                "To keep that version, {}",
                how_to_name_running(running, Some(namespace), settings)
            ),
        }
    }
}

impl Chart<'_> {
    /// Refuses the hooks that Helm 3 would run with the chart's old image. The chart's hooks are
    /// those of the deployed revision, which are all that `belay` can see.
    pub fn refuse_hidden_hooks(self, kept: &[KeptImage], settings: &Settings) -> Option<Refusal> {
        let mut followed = kept.iter().filter(|image| image.target.is_some());
        followed.find_map(|image| self.refuse_hooks_of(image, settings))
    }

    fn refuse_hooks_of(self, image: &KeptImage, settings: &Settings) -> Option<Refusal> {
        let workload = self.workloads.find(image.object_name())?;
        let hook = self.upgrade_hooks().find(|hook| hook.runs_a_version_of(&image.chart))?;
        let Downgrade { chart, running, .. } =
            Downgrade::find(&image.chart, &image.live, &image.order)?;
        let has_migration = self.migration(workload).is_some();
        if self.skips_hooks(workload) || (!has_migration && is_harmless_patch(workload, image)) {
            return None;
        }

        let other_way = if has_migration {
            format!(
                "Belay runs the migration in {} itself, so also make this hook an install hook",
                self.prefix.key(AnnotationKey::Before)
            )
        } else {
            "To end this for good, use Helm 4 or the library chart belay-image".to_owned()
        };
        Some(Refusal {
            object: image.workload_name(),
            problem: format!(
                "the hook {} would run the chart's {chart} while {running} runs, because Helm 3 \
                 hides hooks from post-renderers",
                hook.short_name()
            ),
            fix: format!(
                "To run one version, {}. {other_way}. The upgrade that changes the hook still \
                 needs the running tag, or `--no-hooks`",
                how_to_name_running(running, Some(&image.namespace), settings)
            ),
        })
    }
}

/// Whether the chart lags only by a patch, which this workload gets without its hooks anyway. Each
/// such update would otherwise break the next upgrade.
fn is_harmless_patch(workload: &ChartWorkload, image: &KeptImage) -> bool {
    let major_and_minor = |text: &str| {
        let version = rank(&image.order, text).version?;
        Some([version.number(0), version.number(1)])
    };

    let of_chart = major_and_minor(&image.chart);
    workload.setting(AnnotationKey::Approval) == Some(Approval::Minor.as_str())
        && of_chart.is_some()
        && of_chart == major_and_minor(&image.live)
}
