//! The options of `belay-operator release-pauses`.

use belay_api::{AnnotationPrefix, Duration};
use clap::Args;

use super::{LogArguments, OperatorDeployment, values};

#[derive(Debug, Args)]
pub struct ReleasePauses {
    /// Remove only the pauses in this namespace. By default, all namespaces are searched
    #[arg(long, value_name = "NS", value_parser = values::namespace)]
    pub namespace: Option<String>,

    /// The prefix of Belay's annotations
    #[arg(long, value_name = "PREFIX", default_value_t, env = "BELAY_ANNOTATION_PREFIX")]
    pub annotation_prefix: AnnotationPrefix,

    /// The annotation with which an older operator marked the KEDA ScaledObjects that it paused.
    /// Give the full key. You can repeat this option
    #[arg(
        long,
        value_name = "KEY",
        value_parser = values::annotation_key,
        value_delimiter = ',',
        env = "BELAY_MIGRATE_PAUSE_MARK"
    )]
    pub migrate_pause_mark: Vec<String>,

    /// First scale this Deployment of the operator to zero, and wait until it gives up its Lease.
    /// It then cannot pause a ScaledObject again
    #[arg(long, value_name = "NS/NAME", value_parser = values::operator_deployment)]
    pub stop: Option<OperatorDeployment>,

    /// How long to keep trying
    #[arg(long, value_name = "D", default_value = "60s", value_parser = values::duration)]
    pub timeout: Duration,

    #[command(flatten)]
    pub log: LogArguments,
}
