//! Creates the Rollback. Its name derives from both Releases, so a second user's request collides
//! with the first and joins it.

use belay_api::{GROUP, Rollback, VERSION};
use belay_engine::history::is_under_way;
use kube::api::DynamicObject;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::args::RollbackArgs;
use crate::{
    Error, Session,
    cli::change::DryRun,
    facts::{history::DEFAULT_REASON, plan::RollbackPreview, snapshot::Object},
    read::api::api_resource,
    verbs::{change::post_params, identity, target::TargetRef},
};

/// A Rollback that this run created or joined.
pub(super) struct StartedRollback {
    pub(super) name: String,
    /// The object from the API server, or the request body in a client-side dry run.
    pub(super) object: Value,
    /// The user who had already started it, if this run joined it.
    pub(super) started_by: Option<String>,
}

/// Creates the Rollback, or joins one in progress to the same Release.
pub(super) async fn create(
    target: TargetRef<'_>,
    plan: &RollbackPreview,
    args: &RollbackArgs,
    session: &mut Session<'_>,
) -> Result<StartedRollback, Error> {
    if let Some(name) = &plan.joined_rollback
        && let Some(started) = join_existing(target, plan, name).await?
    {
        return Ok(started);
    }

    let principal = identity::look_up_user(target.cluster, session).await;
    for name in &plan.rollback_names {
        let body = build_body(target, plan, args, name, &principal);
        if args.change.dry_run == DryRun::Client {
            return Ok(StartedRollback { name: name.clone(), object: body, started_by: None });
        }

        let sent = DynamicObject::deserialize(&body)
            .map_err(|error| Error::other(format!("make the Rollback: {error}")))?;
        let params = post_params(args.change.dry_run);
        let kind = api_resource::<Rollback>();
        let api = target.cluster.api(&kind, Some(&target.snapshot.namespace));
        let attempt = format!("create rollbacks.belay.dev \"{name}\"");
        match target.cluster.request(&attempt, api.create(&params, &sent)).await {
            Ok(created) => {
                return Ok(StartedRollback {
                    name: name.clone(),
                    object: json!(created),
                    started_by: None,
                });
            }
            Err(error) if error.has_reason("AlreadyExists") => {
                if let Some(started) = join_existing(target, plan, name).await? {
                    return Ok(started);
                }
                // That Rollback cannot be joined, so try the next name.
            }
            Err(error) => return Err(error),
        }
    }
    Err(Error::other(format!("every name for a Rollback to {} is taken", plan.to)).with_hint(
        format!("delete Rollbacks that have ended: {}", target.cluster.kubectl("get rollbacks")),
    ))
}

/// Returns the Rollback called `name`, if it is in progress, goes to the same Release, and is not
/// refused.
async fn join_existing(
    target: TargetRef<'_>,
    plan: &RollbackPreview,
    name: &str,
) -> Result<Option<StartedRollback>, Error> {
    let kind = api_resource::<Rollback>();
    let namespace = Some(target.snapshot.namespace.as_str());
    let Some(rollback) = target.cluster.get(&kind, namespace, name).await? else { return Ok(None) };
    let object = json!(rollback);

    let rollback = Object::<Rollback>::parse(rollback)?.value;
    if !is_under_way(&rollback) {
        return Ok(None);
    }

    // A Rollback need not name its destination. The status has the one that the operator chose.
    let named = object.pointer("/spec/toReleaseRef/name").and_then(Value::as_str);
    let resolved = rollback.status.and_then(|status| status.to_release_ref.map(|to| to.name));
    if resolved.as_deref().or(named) != Some(plan.to.as_str()) {
        return Ok(None);
    }

    let principal = object.pointer("/spec/initiatedBy/principal").and_then(Value::as_str);
    let principal = principal.unwrap_or("somebody").to_owned();
    Ok(Some(StartedRollback { name: name.to_owned(), object, started_by: Some(principal) }))
}

fn build_body(
    target: TargetRef<'_>,
    plan: &RollbackPreview,
    args: &RollbackArgs,
    name: &str,
    principal: &str,
) -> Value {
    let reason = args.reason.as_deref().unwrap_or(DEFAULT_REASON);
    let mut spec = json!({
        "toReleaseRef": { "target": target.snapshot.name, "name": plan.to },
        "reason": reason,
        "initiatedBy": { "principal": principal, "type": "user" },
    });
    if args.force {
        spec["force"] = json!(true);
    }
    if let Some(driver) = args.driver {
        spec["driver"] = json!(driver);
        spec["deploymentOptions"] = args.option.iter().cloned().collect();
    }

    json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "Rollback",
        "metadata": { "name": name, "namespace": target.snapshot.namespace },
        "spec": spec,
    })
}
