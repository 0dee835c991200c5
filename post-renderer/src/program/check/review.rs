//! Has the rules review the chart as a whole: which settings will not work, and which parts of an
//! application get another version than the rest.

use belay_render_rules::{chart::Chart, review::skew};

use crate::{
    program::{
        decide::Decisions,
        read::{
            RelatedObjects, Run,
            chart::{
                deployed_workloads, mentions_belay, parse_hooks, record_of_hidden_hooks, unapproved,
            },
        },
    },
    report::Report,
};

/// Adds the advice about the whole chart to the report.
pub(super) fn review_chart(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    chart: Chart<'_>,
    report: &mut Report,
) {
    let kept = &decisions.kept;
    let mut advice = Vec::new();
    if let Some(record) = record_of_hidden_hooks(run, related) {
        // A hook that gets its image from the library chart `belay-image` needs no warning, because
        // that chart looks up the live image itself.
        let manifests = record.upgrade_hooks.iter();
        let hooks = manifests
            .filter(|manifest| record.hooks_with_chart_image.contains(manifest))
            .flat_map(|manifest| parse_hooks(run, manifest));
        advice.extend(hooks.filter_map(|hook| skew::find_hidden_hook(&hook, kept, &run.settings)));
    }

    let overrides = chart.find_overrides(kept, |image| unapproved(related, image), &run.settings);
    // The operator itself reports on settings that were all made with kubectl. Treating the chart
    // as unchanged suppresses their hints.
    let earlier_workloads = || {
        if mentions_belay(run) {
            deployed_workloads(run, chart.workloads)
        } else {
            chart.workloads.to_vec()
        }
    };
    advice.extend(chart.build_advice(kept, overrides, earlier_workloads));
    report.add_problems(advice, run.wording());
}
