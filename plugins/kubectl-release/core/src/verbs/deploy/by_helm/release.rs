//! The check of the Helm release: whether it is locked, and where the job's undo must return to.

use belay_api::shell::quote;
use serde_json::json;

use super::stop::stop;
use crate::{
    Cluster, Error, Session,
    facts::{
        age,
        helm::undo::{BeforeUpgrade, Lock, WayBack},
    },
    print::object::{self, REPORT_VERSION},
    verbs::deploy::args::DeployArgs,
};

/// `helm rollback` takes this for the revision before the newest.
const PREVIOUS_REVISION: u64 = 0;

pub(super) async fn check(
    name: &str,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let cluster = session.cluster()?;
    let driver = match cluster.helm_driver {
        Ok(driver) => driver,
        Err(why) => {
            session.out.print_note(format!(
                "note: {why}, so a lock is not seen, and an undo takes the previous revision"
            ))?;
            return print_report(name, Some(PREVIOUS_REVISION), false, args, session);
        }
    };

    let records = cluster.read_helm_records(&cluster.namespace, name).await?;
    let before = BeforeUpgrade::from_records(&records)
        .map_err(|why| Error::other(format!("read a record of the Helm release {name}: {why}")))?;

    if let Some(lock) = &before.lock {
        let now = session.out.now();
        let age = lock.since.map(|since| format!(" for {}", age::format_between(since, now)));
        let state = format!(
            "revision {} of the Helm release {name} has been {}{}",
            lock.revision,
            lock.status,
            age.unwrap_or_default()
        );

        if !args.unlock_after.is_some_and(|least_age| before.may_unlock(least_age, now)) {
            let unlock = match before.way_back {
                Some(way_back) => format_rollback(name, way_back, &cluster),
                None => format_deletion(lock, driver.resource(), &cluster),
            };
            return Err(stop(args, &state)
                .with_hint("if another job is still running Helm, run this job again after its end")
                .with_hint(format!("if that job was killed, run this job again after: {unlock}")));
        }
        session.out.print_note(format!("note: {state}, so the job rolls back first"))?;
    }

    let revision = before.way_back.map(|way_back| way_back.revision);
    print_report(name, revision, before.lock.is_some(), args, session)
}

fn format_rollback(name: &str, way_back: WayBack, cluster: &Cluster) -> String {
    let force = if way_back.needs_force { " --force-conflicts" } else { "" };
    cluster.flags.helm(format!(
        "rollback {} {} --wait{force} -n {}",
        quote(name),
        way_back.revision,
        quote(&cluster.namespace)
    ))
}

/// Without its record, Helm installs again and adopts what exists. An uninstall would delete the
/// release's volumes.
fn format_deletion(lock: &Lock, resource: &str, cluster: &Cluster) -> String {
    let record = quote(&lock.record);
    cluster.kubectl(format!("delete {resource} {record}"))
}

fn print_report(
    name: &str,
    revision: Option<u64>,
    is_locked: bool,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let Some(format) = args.change.output.machine_format() else { return Ok(()) };
    let report = json!({
        "apiVersion": REPORT_VERSION,
        "kind": "HelmCheck",
        "name": name,
        "revision": revision,
        "locked": is_locked,
    });
    object::print_one(report, format, session.out)
}
