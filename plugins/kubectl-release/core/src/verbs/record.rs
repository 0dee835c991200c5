//! `record`: creates the Release for a pipeline's deployment. Running it again changes only the
//! Release's labels and annotations.

use belay_api::{
    Release, ReleaseTarget, TargetName,
    annotations::AnnotationKey,
    conditions::{ANALYSIS_STARTED, ConditionStatus::True, status},
    names::{release_name, target_label},
    release::{ReleaseConfig, Revision},
};
use belay_engine::{annotations::RepoSlug, plan::pipeline_label};
use clap::{Args, builder::NonEmptyStringValueParser};
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::json;

use super::{
    change::{patch_params, post_params, print_result, warn_of_outages},
    display::format_rfc3339,
    mistaken,
};
use crate::{
    Cluster, Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun, KeyValue, parse_pair},
    read::api::api_resource,
};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release record web $GITHUB_SHA --repo acme/web --starting   before the deployment
  kubectl release record web $GITHUB_SHA --repo acme/web              after it")]
pub struct RecordArgs {
    /// Name of the target
    pub name: TargetName,
    /// What was deployed: a commit, a tag or a version. It is recorded as the revision
    /// `application`
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub id: String,
    /// The GitHub repository of what was deployed. A rollback with the driver github needs it
    #[arg(long, value_name = "OWNER/NAME")]
    pub repo: Option<RepoSlug>,
    /// Where it came from, if not from GitHub: a repository's URL or a chart's name
    #[arg(long, value_name = "SOURCE", conflicts_with = "repo")]
    pub source: Option<String>,
    /// Something else that was deployed with it, such as a chart. You can repeat this option
    #[arg(long, value_name = "NAME=ID", value_parser = parse_pair)]
    pub revision: Vec<KeyValue>,
    /// The source of a --revision: a repository URL, OWNER/NAME or a chart name; repeatable
    #[arg(long, value_name = "NAME=SOURCE", value_parser = parse_pair)]
    pub revision_source: Vec<KeyValue>,
    /// A label for the Release. Analysis templates must have it too. You can repeat this option
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    pub label: Vec<KeyValue>,
    /// A label selector for additional analysis templates
    #[arg(long, value_name = "LABELS")]
    pub analysis_selector: Option<String>,
    /// Skip the cluster-wide analysis templates labelled global=true
    #[arg(long)]
    pub no_global_analysis: bool,
    /// Only record that the deployment starts now; the Release does not become active
    #[arg(long)]
    pub starting: bool,
    /// This has no effect, because this command never asks for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

/// Creates or updates the Release.
///
/// # Errors
/// Belay follows a workload of this target, an option cannot take effect, or the API server rejects
/// the write.
pub(crate) async fn run(args: &RecordArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let release = build_release(args, session)?;
    if args.change.dry_run == DryRun::Client {
        print_result(&release, "recorded", &args.change, session)?;
        return Ok(Exit::Done);
    }

    let cluster = session.cluster()?;
    mistaken::check_record(args.name.as_str(), session).await?;
    refuse_followed_target(&cluster, args.name.as_str()).await?;
    let written = create_or_patch(&cluster, &release, args.change.dry_run).await?;
    print_result(&written, "recorded", &args.change, session)?;
    warn_of_outages(&cluster.find_outage_by_pods().await, session)?;

    let name = release.name_any();
    let stored: Release = written
        .try_parse()
        .map_err(|error| Error::other(format!("read releases.belay.dev \"{name}\": {error}")))?;
    // These options select the analysis templates, so they come too late for an analysis that has
    // begun.
    let chooses_templates =
        !args.label.is_empty() || args.analysis_selector.is_some() || args.no_global_analysis;
    if chooses_templates && has_begun_analysis(&stored) {
        session.out.print_note(format!(
            "note: the analysis of {name} has begun; labels and analysis options apply to its next \
             activation"
        ))?;
    }

    // Check only after the write, so that the active Release is the running one even on an error.
    if let Some(revision) =
        build_revisions(args)?.iter().find(|given| has_other_source(&stored, given))
    {
        let message = format!(
            "record the source {} of the revision {}: {name} exists with another source or none, \
             which cannot change",
            revision.source.as_deref().unwrap_or_default(),
            revision.name
        );
        let namespace = &cluster.namespace;
        let delete =
            cluster.flags.kubectl(format!("delete releases.belay.dev {name} -n {namespace}"));
        let hint = format!("delete it, and then record it again: {delete}");
        return Err(Error::other(message).with_hint(hint));
    }
    Ok(Exit::Done)
}

async fn refuse_followed_target(cluster: &Cluster, target: &str) -> Result<(), Error> {
    let kind = api_resource::<ReleaseTarget>();
    let existing = cluster
        .get(&kind, Some(&cluster.namespace), target)
        .await
        .map_err(|error| cluster.explain_not_installed(error))?;
    if existing.is_none() {
        return Ok(());
    }

    let message =
        format!("record {target}: Belay follows its workload, and records its Releases itself");
    Err(Error::other(message).with_hint(cluster.kubectl(format!("release leave {target}"))))
}

/// Creates the Release, or patches its labels and annotations if it already exists.
async fn create_or_patch(
    cluster: &Cluster,
    release: &DynamicObject,
    dry_run: DryRun,
) -> Result<DynamicObject, Error> {
    let api = cluster.api(&api_resource::<Release>(), Some(&cluster.namespace));
    let name = release.name_any();
    let attempt = format!("record releases.belay.dev \"{name}\"");

    match cluster.request(&attempt, api.create(&post_params(dry_run), release)).await {
        Err(error) if error.has_reason("AlreadyExists") => {
            let patch = Patch::Merge(json!({ "metadata": release.metadata }));
            cluster.request(&attempt, api.patch(&name, &patch_params(dry_run), &patch)).await
        }
        created => created,
    }
}

fn has_begun_analysis(release: &Release) -> bool {
    let Some(release_status) = &release.status else { return false };
    let conditions = &release_status.conditions;
    status(conditions, "Active") == True && status(conditions, ANALYSIS_STARTED) == True
}

/// Whether the user has given a revision a source that differs from the one in the stored Release.
fn has_other_source(stored: &Release, given: &Revision) -> bool {
    if given.source.is_none() {
        return false;
    }

    let mut revisions =
        stored.config().revisions.iter().filter(|revision| revision.name == given.name);
    revisions.any(|revision| {
        revision.source != given.source || (given.type_.is_some() && revision.type_ != given.type_)
    })
}

/// Returns the revision `application` from the main arguments, and then those of `--revision`.
fn build_revisions(args: &RecordArgs) -> Result<Vec<Revision>, Error> {
    let mut revisions = vec![Revision {
        name: "application".to_owned(),
        id: args.id.clone(),
        source: args.repo.as_ref().map(ToString::to_string).or_else(|| args.source.clone()),
        type_: if args.repo.is_some() { Some("github".to_owned()) } else { None },
        metadata: None,
    }];

    for KeyValue { key: name, value: id } in &args.revision {
        if revisions.iter().any(|revision| revision.name == *name) {
            return Err(Error::usage(format!(
                "--revision {name}: that revision has an id already"
            )));
        }
        revisions.push(Revision { name: name.clone(), id: id.clone(), ..Revision::default() });
    }

    for KeyValue { key: name, value: source } in &args.revision_source {
        let revision = revisions
            .iter_mut()
            .find(|revision| revision.name == *name && revision.source.is_none());
        let Some(revision) = revision else {
            return Err(Error::usage(format!(
                "--revision-source {name}: no --revision of that name lacks a source"
            )));
        };
        revision.source = Some(source.clone());
    }
    Ok(revisions)
}

fn build_release(args: &RecordArgs, session: &Session<'_>) -> Result<DynamicObject, Error> {
    use AnnotationKey::{
        Active, AnalysisSelector, DeploymentEndTime, DeploymentStartTime, NoGlobalAnalysis,
    };

    let revisions = build_revisions(args)?;
    let config =
        ReleaseConfig { target_name: args.name.to_string(), revisions, workload_ref: None };
    let name = release_name(&args.name, &config.signature());
    let mut release =
        DynamicObject::new(&name, &api_resource::<Release>()).data(json!({ "config": config }));

    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    release.labels_mut().insert(prefix.key(AnnotationKey::Target), target_label(&args.name));
    release.labels_mut().insert(pipeline_label(&prefix), "true".to_owned());
    // `--label` may not change one of Belay's own labels, or an earlier `--label`.
    for KeyValue { key, value } in &args.label {
        let label = release.labels_mut().entry(key.clone()).or_insert_with(|| value.clone());
        if label != value {
            return Err(Error::usage(format!(
                "--label {key}={value}: that label is already {label}"
            )));
        }
    }

    let time_key = if args.starting { DeploymentStartTime } else { DeploymentEndTime };
    let annotations = release.annotations_mut();
    annotations.insert(prefix.key(time_key), format_rfc3339(session.out.now()));
    if !args.starting {
        annotations.insert(prefix.key(Active), "true".to_owned());
    }
    if let Some(selector) = &args.analysis_selector {
        annotations.insert(prefix.key(AnalysisSelector), selector.clone());
    }
    if args.no_global_analysis {
        annotations.insert(prefix.key(NoGlobalAnalysis), "true".to_owned());
    }
    Ok(release)
}
