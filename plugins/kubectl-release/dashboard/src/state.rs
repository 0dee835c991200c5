//! The state of the server.

use belay_plugin_core::{
    Cluster, cli::global::GlobalArgs, out::Environment, verbs::display::DisplayOptions,
};
use jiff::Timestamp;

use crate::{answers::Answers, args::DashboardArgs, guard::RequestGuard};

/// What all requests share.
pub(super) struct Dashboard {
    pub(super) cluster: Cluster,
    pub(super) global: GlobalArgs,
    pub(super) environment: Environment,
    pub(super) args: DashboardArgs,
    pub(super) guard: RequestGuard,
    pub(super) answers: Answers,
}

impl Dashboard {
    /// Returns the namespace of the list, or `None` for all.
    pub(super) fn scope(&self) -> Option<&str> {
        self.cluster.scope(self.args.all_namespaces)
    }

    pub(super) fn display_options(&self) -> DisplayOptions {
        DisplayOptions::new(&self.global, Timestamp::now())
    }
}
