//! `record`: the Release of what a pipeline deploys. Running it again changes only its annotations.

use std::iter;

use belay_api::{
    Release, ReleaseTarget,
    annotations::{ReleaseAnnotation, TargetAnnotation},
    names::{release_name, target_label},
    release::{ReleaseConfig, Revision},
};
use belay_engine::plan::pipeline_label;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use super::change::say;
use crate::{
    Error, Exit, FIELD_MANAGER, Session,
    cli::{change::DryRun, record::RecordArgs},
    read::{api::kind_of, snapshot::installed},
};

/// Runs it.
///
/// # Errors
/// Belay follows a workload of this target, or the API server refuses.
pub async fn run(args: &RecordArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let (release, patch) = release(args, session);
    if args.change.dry_run == DryRun::Client {
        return say(&release, "recorded", &args.change, session);
    }
    let cluster = session.cluster()?;
    let (namespace, target) = (Some(&*cluster.namespace), args.name.as_str());
    if cluster
        .get(&kind_of::<ReleaseTarget>(), namespace, target)
        .await
        .map_err(installed)?
        .is_some()
    {
        return Err(Error::other(format!(
            "record {target}: Belay follows its workload, and records its Releases itself"
        ))
        .hint(format!("kubectl release leave {target}")));
    }
    let (api, name) = (cluster.api(&kind_of::<Release>(), namespace), release.name_any());
    let (dry_run, field_manager) =
        (args.change.dry_run == DryRun::Server, Some(FIELD_MANAGER.to_owned()));
    let attempt = format!("record releases.belay.dev \"{name}\"");
    let create = PostParams { dry_run, field_manager: field_manager.clone() };
    let written = match cluster.within(&attempt, api.create(&create, &release)).await {
        Err(error) if error.reason.as_deref() == Some("AlreadyExists") => {
            let params = PatchParams { dry_run, field_manager, ..PatchParams::default() };
            cluster.within(&attempt, api.patch(&name, &params, &Patch::Merge(patch))).await
        }
        created => created,
    };
    say(&written?, "recorded", &args.change, session)
}

/// The Release, and the merge patch for one that exists.
fn release(args: &RecordArgs, session: &Session<'_>) -> (DynamicObject, Value) {
    use ReleaseAnnotation::{Active, AnalysisSelector, DeploymentEndTime, DeploymentStartTime};
    let revision = |name: &str, id: &str| Revision {
        name: name.to_owned(),
        id: id.to_owned(),
        ..Revision::default()
    };
    let application = Revision {
        source: args.repo.as_ref().map(ToString::to_string).or_else(|| args.source.clone()),
        type_: args.repo.as_ref().map(|_| "github".to_owned()),
        ..revision("application", &args.id)
    };
    let revisions = iter::once(application)
        .chain(args.revision.iter().map(|(name, id)| revision(name, id)))
        .collect();
    let config =
        ReleaseConfig { target_name: args.name.to_string(), revisions, workload_ref: None };
    let name = release_name(&args.name, &config.signature());
    let mut release =
        DynamicObject::new(&name, &kind_of::<Release>()).data(json!({ "config": config }));
    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    release.labels_mut().extend(args.label.iter().cloned());
    release.labels_mut().insert(prefix.key(TargetAnnotation::Target), target_label(&args.name));
    release.labels_mut().insert(pipeline_label(&prefix), "true".to_owned());
    let time = if args.starting { DeploymentStartTime } else { DeploymentEndTime };
    let annotations = [
        (time, Some(format!("{:.0}", session.out.now()))),
        (Active, (!args.starting).then(|| "true".to_owned())),
        (AnalysisSelector, args.analysis_selector.clone()),
    ];
    release
        .annotations_mut()
        .extend(annotations.into_iter().filter_map(|(key, value)| Some((prefix.key(key), value?))));
    let patch = json!({ "metadata": release.metadata });
    (release, patch)
}
