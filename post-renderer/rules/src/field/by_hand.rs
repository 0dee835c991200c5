//! Decides which value wins if the chart and a person with `kubectl` both set one of Belay's
//! annotations.
//!
//! Whoever changed the setting last wins: a chart that adds or changes it replaces the person's
//! value, and an unchanged chart keeps that value. A person's hold always stays. Plain Helm would
//! silently reset the person's value, or fail with a conflict under server-side apply.

use belay_api::annotations::AnnotationKey;

use crate::{
    object::ObjectName,
    problem::{Effect, FieldHarm, FieldWay, Harm, Problem, Way},
};

/// A setting of a live workload.
#[derive(Debug, Clone, Copy)]
pub struct Setting<'a> {
    pub key: AnnotationKey,
    pub chart: Option<&'a str>,
    pub live: Option<&'a str>,
    /// Whether a person has set the live value.
    pub is_by_hand: bool,
    /// Whether the live value is the chart's earlier one, which the operator has put back.
    pub is_put_back: bool,
    /// Whether the chart had the same value in the deployed revision.
    pub is_unchanged: bool,
    /// Whether Helm's client-side patch deletes the annotation if the chart lacks it.
    pub was_in_manifest: bool,
}

impl Setting<'_> {
    /// Returns `None` if the upgrade does not affect anything that a person has changed.
    pub fn effect(&self) -> Option<Effect> {
        if self.chart == self.live {
            return None;
        }
        // A missing annotation was removed by hand only if the deployed revision had set it.
        // Otherwise the chart is adding or changing the setting.
        if self.live.is_none() {
            return if self.is_unchanged { Some(Effect::Restores) } else { None };
        }
        // Helm leaves a person's annotation alone if the chart lacks it and no patch deletes it.
        if !self.is_by_hand || (self.chart.is_none() && !self.was_in_manifest) {
            return None;
        }

        if self.key == AnnotationKey::Hold || self.is_unchanged {
            Some(Effect::Keeps)
        } else if self.chart.is_some() {
            Some(Effect::Replaces)
        } else {
            Some(Effect::Removes)
        }
    }

    /// Tells the person what the upgrade does to their change, if it does anything.
    pub fn problem(&self, workload: ObjectName<'_>) -> Option<Problem> {
        let key = self.key;
        let effect = self.effect()?;
        let chart = self.chart.unwrap_or_default().to_owned();
        let live = self.live.unwrap_or_default().to_owned();

        let way = match effect {
            Effect::Keeps if key != AnnotationKey::Hold => {
                Some(FieldWay::AdoptSetting { key, value: live.clone() })
            }
            Effect::Restores => Some(FieldWay::DropSetting),
            _ => None,
        };
        let harm = Harm::Field(FieldHarm::SetByHand { key, effect, chart, live });
        Some(Problem::new(workload, harm, Vec::from_iter(way.map(Way::Field))))
    }
}

#[cfg(test)]
mod tests {
    use AnnotationKey::{Hold, Range};
    use rstest::rstest;

    use super::*;

    /// `values` are those of the previous chart, of this chart and of the workload.
    #[rstest]
    #[case::added(Range, ["", "^2", "^1"], true, Some(Effect::Replaces))]
    #[case::changed(Range, ["^0", "^2", "^1"], true, Some(Effect::Replaces))]
    #[case::unchanged(Range, ["^2", "^2", "^1"], true, Some(Effect::Keeps))]
    #[case::dropped(Range, ["^2", "", "^1"], true, Some(Effect::Removes))]
    #[case::removed_by_hand(Range, ["^2", "^2", ""], false, Some(Effect::Restores))]
    #[case::never_in_the_chart(Range, ["", "", "^1"], true, None)]
    #[case::adopted_by_the_chart(Range, ["", "^1", "^1"], true, None)]
    #[case::only_helm(Range, ["^1", "^2", "^1"], false, None)]
    #[case::new(Range, ["", "^2", ""], false, None)]
    #[case::another_hold(Hold, ["", "1.0.0", "true"], true, Some(Effect::Keeps))]
    #[case::a_dropped_hold(Hold, ["1.0.0", "", "true"], true, Some(Effect::Keeps))]
    #[case::the_charts_own_hold(Hold, ["true", "", "true"], false, None)]
    fn the_last_change_wins_but_a_hold_stays(
        #[case] key: AnnotationKey,
        #[case] values: [&str; 3],
        #[case] is_by_hand: bool,
        #[case] expected: Option<Effect>,
    ) {
        let [before, chart, live] =
            values.map(|value| Some(value).filter(|value| !value.is_empty()));
        let setting = Setting {
            is_put_back: false,
            key,
            chart,
            live,
            is_by_hand,
            is_unchanged: before == chart,
            was_in_manifest: before.is_some(),
        };

        assert_eq!(setting.effect(), expected);
    }
}
