//! Writes the request on every member of the group, and takes it back unless all accept it.

use std::hash::{BuildHasher as _, RandomState};

use belay_api::annotations::AnnotationKey;
use belay_engine::{
    annotations::annotation,
    deploy::{Acceptance, DeployRequest},
};
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::json;

use super::{args::DeployArgs, follow};
use crate::{
    Error, Session,
    cli::change::DryRun,
    error::ErrorClass,
    read::Snapshot,
    verbs::{change::patch_params, identity, target::Target},
};

/// Builds the request. It tries every write first, so that nothing is written if one is forbidden.
pub(super) async fn prepare(
    target: &Target,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<DeployRequest, Error> {
    let now = session.out.now();
    let mut request = DeployRequest {
        id: format!("{:016x}", RandomState::new().hash_one(now)),
        target: target.snapshot.name.clone(),
        tag: args.tag.clone(),
        uid: String::new(),
        time: now,
        by: identity::look_up_user(&target.cluster, session).await,
        reason: args.reason.clone(),
        force: args.force,
        hold: args.hold,
        answer: None,
    };
    if args.change.dry_run == DryRun::Client {
        return Ok(request);
    }

    for member in &target.snapshot.members {
        let tried =
            write(target, member, Some(&copy_for(member, &request)), DryRun::Server).await?;
        // The request expires within seconds, and this machine's clock may be off by more.
        let writes = tried.managed_fields().iter().filter_map(|entry| entry.time.as_ref());
        request.time = writes.max().map_or(request.time, |time| time.0);
    }
    Ok(request)
}

/// Returns once the operator has accepted the request for every member.
pub(super) async fn send(
    target: &Target,
    request: &DeployRequest,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<Acceptance, Error> {
    let sent = async {
        for member in &target.snapshot.members {
            write(target, member, Some(&copy_for(member, request)), DryRun::None).await?;
        }
        follow::until_answered(target, request, args, session).await
    };
    let mut error = match sent.await {
        Ok(acceptance) => return Ok(acceptance),
        // The annotations are somebody else's by now.
        Err(error) if error.class == ErrorClass::Conflict => return Err(error),
        Err(error) => error,
    };

    // The earlier request comes back, because its update may be half done.
    for member in &target.snapshot.members {
        let earlier = member.workload().and_then(|workload| {
            annotation(&workload.metadata, &target.prefix, AnnotationKey::Deploy)
        });
        if let Err(failure) = write(target, member, earlier, DryRun::None).await {
            error = error
                .with_cause(format!("the request could not be taken back: {}", failure.message));
        }
    }
    Err(error)
}

fn copy_for(member: &Snapshot, request: &DeployRequest) -> String {
    let uid = member.workload().and_then(DynamicObject::uid).unwrap_or_default();
    DeployRequest { uid, ..request.clone() }.to_annotation()
}

async fn write(
    target: &Target,
    member: &Snapshot,
    value: Option<&str>,
    dry_run: DryRun,
) -> Result<DynamicObject, Error> {
    let (Some(kind), Some(workload)) = (&member.workload_resource, member.workload()) else {
        return Err(Error::other(format!("the workload of {} cannot be read", member.name)));
    };

    let name = workload.name_any();
    let annotations = json!({ target.prefix.key(AnnotationKey::Deploy): value });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let api = target.cluster.api(kind, Some(&member.namespace));
    let attempt = format!("patch {} \"{name}\"", kind.plural);
    target.cluster.request(&attempt, api.patch(&name, &patch_params(dry_run), &patch)).await
}
