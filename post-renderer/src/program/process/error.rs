//! The reasons why a run fails.

use std::{io, path::PathBuf};

use belay_connect::error_chain;
use belay_render_rules::{Applier, FetchError, refusal::Refusal};

use crate::{
    MAX_INPUT,
    cluster::{ConfigError, SavedFileError},
    locate::LocateError,
    scan::ScanError,
};

const READS_ALL: &str = "--fields all must read every object of the release";

/// Why `belay` writes no manifests. Each message includes its causes, because Helm shows the user
/// nothing else.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    #[error("read the manifests from standard input: {0}")]
    Input(io::Error),
    #[error("read the manifests: they are larger than {} MiB", MAX_INPUT >> 20)]
    InputTooLarge,
    #[error(
        "read the manifests: they start like UTF-16, but are not valid UTF-16; save them as UTF-8"
    )]
    MalformedInput,
    #[error("write the manifests to standard output: {0}")]
    Output(io::Error),
    #[error("{}", error_chain(.0))]
    Scan(#[from] ScanError),
    #[error("{0}")]
    Locate(#[from] LocateError),
    #[error("{}", error_chain(.0))]
    Config(#[from] ConfigError),
    #[error("{0}")]
    SavedFile(#[from] SavedFileError),
    #[error("start the runtime: {0}")]
    Runtime(io::Error),

    #[error(
        "the input is empty, which would delete every object of the release. If a script runs \
         belay, check that it passes the manifests on. If the chart is meant to render nothing, \
         upgrade once with `--post-renderer belay` or with no post-renderer"
    )]
    EmptyInput,
    #[error(
        "--explain writes no manifests, and Helm would take the report for them; run \
         `helm template … | belay --explain --namespace NAME --kube-context NAME`"
    )]
    ExplainUnderHelm,
    #[error("--offline ignores the objects of --live; leave one of them out")]
    OfflineAndLive,
    #[error(
        "{option} is refused: this Helm is about to write to a cluster, and {harm}; leave \
         {option} out, or add --dry-run=client to Helm"
    )]
    NeedsCluster { option: &'static str, harm: &'static str },
    #[error(
        "how Helm applies: --server-side says {ours}, but {helms}; belay must know how Helm \
         applies, so make them agree or leave --server-side out"
    )]
    ServerSideContradiction {
        /// The value of `belay`'s own option.
        ours: bool,
        /// What contradicts it, as part of a sentence.
        helms: &'static str,
    },
    #[error(
        "--accept-image names {name:?}, but the {} has no such workload; name one of: {}",
        applier.source(),
        workloads.join(", ")
    )]
    NoSuchWorkload { name: String, workloads: Vec<String>, applier: Applier },

    #[error(
        "the namespace is unknown: {} has workloads of {}; add `--namespace NAME` to belay's \
         arguments",
        file.display(),
        namespaces.join(" and ")
    )]
    SeveralNamespaces { file: PathBuf, namespaces: Vec<String> },
    #[error(
        "the release is unknown: the live objects belong to {}; add `--release NAME` to belay's \
         arguments",
        .0.join(" and ")
    )]
    SeveralReleases(Vec<String>),
    #[error(
        "read the owners of fields from {}: it has no managedFields; save it with \
         --show-managed-fields",
        .0.display()
    )]
    NoManagedFields(PathBuf),
    #[error("{0}; {READS_ALL}")]
    UnreadableDocument(String),
    #[error("read the live {kind} {name}: {why}; {READS_ALL}")]
    UnreadableObject { kind: String, name: String, why: String },
    #[error("read the replicas of {workload}: {cause}")]
    UnreadableReplicas { workload: String, cause: FetchError },

    /// Holds the report's lines about the images and fields whose verdict is to fail.
    #[error("{}", .0.join("; "))]
    Verdicts(Vec<String>),
    /// An edit cannot be made, or does not pass verification. `advice` may be empty.
    #[error("{}{advice}", error_chain(cause.as_ref()))]
    Edit { cause: Box<dyn std::error::Error>, advice: &'static str },
    #[error("count the documents before writing them: {after}, where {before} came in")]
    DocumentCount { before: usize, after: usize },

    // `lines` puts the reasons of these three before their message.
    #[error("belay has refused this {}, and nothing was changed", applier.command())]
    Refused { refusals: Vec<Refusal>, applier: Applier },
    #[error("--rollback-on-failure (--atomic) is refused, and nothing was changed. {advice}")]
    RollbackWouldFail { dangers: Vec<String>, advice: String },
    #[error(
        "--strict refuses this run, and nothing was changed. To go on all the same, run it once \
         without --strict"
    )]
    Strict(Vec<String>),
    /// One of `belay`'s own writes to the cluster failed.
    #[error("{0}")]
    Write(WriteError),
}

impl RunError {
    /// Describes the failure, with one problem on each line.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = match self {
            Self::Verdicts(failures) => return failures.clone(),
            Self::Refused { refusals, .. } => refusals.iter().map(Refusal::to_string).collect(),
            Self::RollbackWouldFail { dangers: reasons, .. } | Self::Strict(reasons) => {
                reasons.clone()
            }
            _ => Vec::new(),
        };
        lines.push(self.to_string());
        lines
    }
}

/// One of `belay`'s own writes to the cluster has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error(
        "{workload}: a rollback of this upgrade could bring an old image back for good, because \
         belay could not write the annotation {name}: {cause}. Helm has not begun, so correct \
         that and upgrade again"
    )]
    NotMarked { workload: String, name: String, cause: FetchError },
    /// An image could not be lent, which `--strict` does not tolerate.
    #[error("--strict stops before Helm changes anything: {warning}")]
    Strict { warning: String },
    #[error(
        "lend the image of {workload} to Helm: belay could not write to that workload, and its \
         report says why. Helm could not undo this upgrade, so it has not begun. Run it again"
    )]
    NotLent { workload: String },
    #[error("read {workload} again, so that {purpose}: {cause}")]
    Read { workload: String, purpose: String, cause: FetchError },
    #[error(
        "edit the managedFields of {workload}, so that {purpose}: {cause}. Run `{command}`, which \
         restarts no pod, and upgrade again"
    )]
    Patch { workload: String, purpose: String, cause: FetchError, command: String },
}
