//! Writes the request on every member of the group, and takes it back unless all accept it.

use std::hash::{BuildHasher as _, RandomState};

use belay_api::annotations::AnnotationKey;
use belay_engine::{annotations::annotation, stored::deploy::DeployRequest};
use kube::{
    ResourceExt as _,
    api::{ApiResource, DynamicObject, Patch},
};
use serde_json::json;

use super::{
    args::DeployArgs,
    follow::{self, Accepted},
    readings::members_of,
};
use crate::{
    Error, Session,
    cli::change::DryRun,
    error::ErrorClass,
    facts::snapshot::Snapshot,
    verbs::{change::patch_params, identity, target::Target},
};

/// How often a write is repeated while other writes, such as those of the status, come first.
const MAX_RETRIES: usize = 20;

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
            write(target, member, Some(&copy_for(member, &request)), None, DryRun::Server).await?;
        // The request expires within seconds, and this machine's clock may be off by more.
        let writes = tried.managed_fields().iter().filter_map(|entry| entry.time.as_ref());
        request.time = writes.max().map_or(request.time, |time| time.0);
    }
    Ok(request)
}

/// Returns once the operator has accepted the request for every member. Returns `None`, and writes
/// nothing, if another command has made a request since the target was read.
pub(super) async fn send(
    target: &Target,
    request: &DeployRequest,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<Option<Accepted>, Error> {
    let members = members_of(&target.snapshot, target, session.out.now());
    let Some(first) = members.first() else { return Ok(None) };
    let others = || members.all.iter().filter(|member| member.name != first.name);

    let written = async {
        let is_unchanged = |stored: Option<&str>| stored == earlier_request(target, first);
        if !write_if(target, first, Some(&copy_for(first, request)), is_unchanged).await? {
            return Ok(false);
        }
        for member in others() {
            write(target, member, Some(&copy_for(member, request)), None, DryRun::None).await?;
        }
        Ok::<_, Error>(true)
    };
    let answered = match written.await {
        Ok(true) => follow::until_answered(target, request, args, session).await,
        Ok(false) => return Ok(None),
        // The API server may have stored the request before the connection broke.
        Err(error) if error.class == ErrorClass::Unreachable => {
            Err(follow::unknown_outcome(error.class, &error, target, args))
        }
        Err(error) => Err(error),
    };
    let mut error = match answered {
        Ok(accepted) => return Ok(Some(accepted)),
        // The operator may have begun the update.
        Err(error) if error.class == ErrorClass::Unreachable => return Err(error),
        Err(error) => error,
    };

    // The earlier request comes back, because its update may be half done. The first member is
    // last, because other commands wait for it.
    let is_own = |stored: Option<&str>| {
        stored.and_then(DeployRequest::parse).is_some_and(|stored| stored.id == request.id)
    };
    for member in others().chain([first]) {
        let earlier = earlier_request(target, member);
        if let Err(failure) = write_if(target, member, earlier, is_own).await {
            error = error
                .with_cause(format!("the request could not be taken back: {}", failure.message));
        }
    }
    Err(error)
}

/// The annotation that a member had when the target was read.
fn earlier_request<'m>(target: &Target, member: &'m Snapshot) -> Option<&'m str> {
    annotation(&member.workload()?.metadata, &target.prefix, AnnotationKey::Deploy)
}

/// Writes the annotation if its present value `is_expected`, and returns whether it was.
async fn write_if(
    target: &Target,
    member: &Snapshot,
    value: Option<&str>,
    is_expected: impl Fn(Option<&str>) -> bool,
) -> Result<bool, Error> {
    let (kind, name) = workload_of(member)?;
    let mut retries = 0;
    loop {
        let workload = target.cluster.get(kind, Some(&member.namespace), &name).await?;
        let workload = workload
            .ok_or_else(|| Error::other(format!("the workload of {} is gone", member.name)))?;
        if !is_expected(annotation(&workload.metadata, &target.prefix, AnnotationKey::Deploy)) {
            return Ok(false);
        }

        match write(target, member, value, workload.resource_version(), DryRun::None).await {
            Err(error) if error.class == ErrorClass::Conflict && retries < MAX_RETRIES => {
                retries += 1;
            }
            result => return result.map(|_| true),
        }
    }
}

fn workload_of(member: &Snapshot) -> Result<(&ApiResource, String), Error> {
    match (&member.workload_resource, member.workload()) {
        (Some(kind), Some(workload)) => Ok((kind, workload.name_any())),
        _ => Err(Error::other(format!("the workload of {} cannot be read", member.name))),
    }
}

fn copy_for(member: &Snapshot, request: &DeployRequest) -> String {
    let uid = member.workload().and_then(DynamicObject::uid).unwrap_or_default();
    DeployRequest { uid, ..request.clone() }.to_annotation()
}

/// With a `resource_version`, the write fails if the workload has changed since.
async fn write(
    target: &Target,
    member: &Snapshot,
    value: Option<&str>,
    resource_version: Option<String>,
    dry_run: DryRun,
) -> Result<DynamicObject, Error> {
    let (kind, name) = workload_of(member)?;
    let mut metadata =
        json!({ "annotations": { target.prefix.key(AnnotationKey::Deploy): value } });
    if let Some(version) = resource_version {
        metadata["resourceVersion"] = version.into();
    }

    let patch = Patch::Merge(json!({ "metadata": metadata }));
    let api = target.cluster.api(kind, Some(&member.namespace));
    let attempt = format!("patch {} \"{name}\"", kind.plural);
    target.cluster.request(&attempt, api.patch(&name, &patch_params(dry_run), &patch)).await
}
