//! The badge, with which each section of the page shows a state.

use belay_plugin_core::{
    facts::{automation, state::State},
    print::Icon,
};

use crate::html::tone;

/// Text with the colour and symbol of a state.
pub(super) struct Badge {
    pub(super) tone: &'static str,
    pub(super) text: String,
}

impl Badge {
    pub(super) fn new(icon: Icon, text: impl Into<String>) -> Self {
        Self { tone: tone(icon), text: text.into() }
    }
}

impl From<State> for Badge {
    fn from(state: State) -> Self {
        Self::new(state.icon(), state.label())
    }
}

impl From<&automation::Row> for Badge {
    fn from(row: &automation::Row) -> Self {
        Self::new(row.icon, format!("{}: {}", row.label, row.text))
    }
}
