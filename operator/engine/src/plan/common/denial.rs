//! Turns the API server's refusal of an update into a stall.
//!
//! When a mutating webhook edits Belay's update, the chart's admission policy refuses it, and names
//! the values that allow the edit. Only the chart knows its release and its values. But any policy
//! or webhook can put text into a refusal, even text from a tenant's workload, and an administrator
//! will paste what Belay suggests. So Belay reads only validated names from a refusal of its own
//! policy, and builds the advice itself.

use belay_api::names::is_dns1123_subdomain;

use crate::{
    advice::{OwnValues, upgrade_command_with_file},
    plan::findings::Stall,
    support::message::Message,
};

/// The words around the list in the message of the chart's policy.
const BEFORE_LIST: &str = "; to allow that, merge `admissionPolicy: {allowMutations: {";
const AFTER_LIST: &str = "\"]}}` into belay.yaml, and upgrade the Helm release ";
/// The lists in the chart's value `admissionPolicy.allowMutations`.
const MUTATION_LISTS: [&str; 4] = ["annotations", "labels", "podFields", "containerFields"];

/// Describes a refusal, with the values that allow the update if the chart's policy has refused.
/// `instance` is the operator's Lease, as `NAMESPACE/NAME`. The chart names its policies after it.
pub(crate) fn describe(refusal: &str, instance: &str) -> (Stall, Message) {
    if is_from_rbac(refusal) {
        let message = format!("RBAC does not let the operator update the workload: {refusal}");
        return (Stall::PermissionMissing, message.into());
    }

    let is_own = is_from_own_policy(refusal, instance);
    let stall = if is_own { Stall::RefusedByBelay } else { Stall::ApplyRefused };
    let message = match Allowance::parse(refusal, instance) {
        Some(allowance) => allowance.message(),
        None => format!("the API server refuses the update: {refusal}").into(),
    };
    (stall, message)
}

/// The message of the stall `WriteFailed`. `error` names the write, and quotes the server.
pub(crate) fn describe_failure(error: &str) -> String {
    format!("a write keeps failing, and Belay keeps trying: {error}")
}

/// The stall for a refusal of a migration's Job. Somebody else's policy may accept the Job as soon
/// as CI has signed its image, so the commands that wait must be able to recognise that case.
pub(crate) fn stall_for_job(refusal: &str, instance: &str) -> Stall {
    if is_from_rbac(refusal) || is_from_own_policy(refusal, instance) {
        Stall::MigrationCannotStart
    } else {
        Stall::JobRefusedByAdmission
    }
}

/// What the chart's policy must allow before it accepts the update.
struct Allowance<'a> {
    cause: &'a str,
    helm_release: &'a str,
    namespace: &'a str,
    list: &'a str,
    keys: Vec<&'a str>,
}

impl<'a> Allowance<'a> {
    /// `None` if somebody else has refused, or if the message was clipped.
    fn parse(refusal: &'a str, instance: &'a str) -> Option<Self> {
        let (namespace, _) = instance.split_once('/')?;
        if !limits_images(refusing_policy(refusal)?, instance) {
            return None;
        }

        let (cause, advice) = refusal.split_once(BEFORE_LIST)?;
        let (value, helm_release) = advice.split_once(AFTER_LIST)?;
        let (list, keys) = value.split_once(": [\"")?;
        let keys: Vec<_> = keys.split("\", \"").collect();

        let is_valid = is_dns1123_subdomain(helm_release)
            && MUTATION_LISTS.contains(&list)
            && keys.iter().copied().all(is_key);
        is_valid.then_some(Self { cause, helm_release, namespace, list, keys })
    }

    fn message(self) -> Message {
        let key = format!("admissionPolicy.allowMutations.{}", self.list);
        let values = OwnValues::with(&key, self.keys);
        Message {
            cause: self.cause.to_owned(),
            advice: Some(format!("to allow that, {}", values.how_to_merge())),
            command: Some(upgrade_command_with_file(self.helm_release, self.namespace)),
        }
    }
}

/// What follows the words with which the API server itself starts a refusal:
/// `deployments.apps "web" is forbidden: `.
fn why_forbidden(refusal: &str) -> Option<&str> {
    let (_resource, rest) = refusal.split_once(' ')?;
    let (_name, rest) = rest.split_once(' ')?;
    rest.strip_prefix("is forbidden: ")
}

/// RBAC says `User "NAME" cannot patch resource "deployments" …`.
pub(crate) fn is_from_rbac(refusal: &str) -> bool {
    why_forbidden(refusal)
        .is_some_and(|why| why.starts_with("User \"") && why.contains("\" cannot "))
}

fn is_from_own_policy(refusal: &str, instance: &str) -> bool {
    refusing_policy(refusal).is_some_and(|name| own_policy(name, instance).is_some())
}

/// The name of the admission policy that has refused: `ValidatingAdmissionPolicy 'NAME' with …`.
fn refusing_policy(refusal: &str) -> Option<&str> {
    let rest = why_forbidden(refusal)?.strip_prefix("ValidatingAdmissionPolicy '")?;
    let (policy, _) = rest.split_once('\'')?;
    Some(policy)
}

/// The last part of a policy's name, if the policy comes from this operator's chart.
fn own_policy<'p>(policy: &'p str, instance: &str) -> Option<&'p str> {
    policy.strip_prefix(&format!("{}.", instance.replace('/', ".")))
}

/// Whether this is one of the policies with which the chart limits this operator's image changes.
fn limits_images(policy: &str, instance: &str) -> bool {
    matches!(
        own_policy(policy, instance),
        Some("images" | "statefulsets-images" | "cronjobs-images")
    )
}

/// Whether the chart's schema accepts the text as the key of an annotation, a label or a field.
fn is_key(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}
