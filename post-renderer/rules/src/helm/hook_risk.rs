//! Tells the hooks that are harmless from those that may delete an object.
//!
//! `belay` strips no field if a hook may delete its object, because Helm could not create that
//! object again. But most hooks only migrate a database. If they stopped the stripping too, every
//! revision would store an image and a replica count that a later rollback conflicts on.
//!
//! Nobody can see what a hook does, and a wrong guess leaves an application deleted. So this module
//! names what is harmless: a ConfigMap, a Secret, a ServiceAccount, and a Job or pod that runs only
//! followed images under an account without rights. Everything else is a risk.
//!
//! Rights that come from outside the Helm release cannot be seen here. A chart whose hook deletes a
//! workload with such rights needs `--mode=preserve`.

use serde_json::Value;

use super::hooks::{is_hook, runs_before_rollback, runs_first};
use crate::object::{items, kind_and_name, namespace_or};

/// Every document that gives rights to an account has this word.
pub const BINDING: &str = "RoleBinding";

pub const ACCOUNT: &str = "ServiceAccount";

/// The groups whose rights any pod can use.
const GROUPS_OF_ALL_PODS: [&str; 3] =
    ["system:serviceaccounts", "system:authenticated", "system:unauthenticated"];

/// Why a hook may delete an object, as part of a sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Risk {
    #[error("belay cannot tell what it does")]
    Unknown,
    #[error("it replaces the object of the same name")]
    Replaces,
    #[error("it runs {0}, which Belay does not follow")]
    Image(String),
    #[error("its account {0} is not part of this Helm release")]
    ForeignAccount(String),
    #[error("the {binding} gives rights to its account {account}")]
    Rights { binding: String, account: String },
}

/// A hook that may delete an object.
#[derive(Debug)]
pub struct RiskyHook<'a> {
    pub hook: &'a Value,
    pub risk: Risk,
}

/// What a Helm release shows about its hooks.
pub struct Surroundings<'a> {
    /// The namespace of the objects that set none.
    pub namespace: &'a str,
    /// At least its hooks, accounts and bindings, and the objects that are named like a hook.
    pub objects: &'a [Value],
    /// Whether Belay follows an image in a namespace. The namespace is the first argument.
    pub is_followed: &'a dyn Fn(&str, &str) -> bool,
}

impl<'a> Surroundings<'a> {
    /// Finds a hook because of which nothing may be stripped. `is_upgrade` is `None` if Helm may
    /// either install or upgrade.
    ///
    /// If any hook runs before the apply, those that run before a rollback must be harmless too. A
    /// chart that deletes a workload there could not return to a stripped revision.
    pub fn find_risk_before_apply(&self, is_upgrade: Option<bool>) -> Option<RiskyHook<'a>> {
        if !self.objects.iter().any(|hook| runs_first(hook, is_upgrade)) {
            return None;
        }
        self.find_risk(|hook| runs_first(hook, is_upgrade) || runs_before_rollback(hook))
    }

    /// Finds a hook that may delete an object before Helm rolls back to this revision.
    pub fn find_risk_before_rollback(&self) -> Option<RiskyHook<'a>> {
        self.find_risk(runs_before_rollback)
    }

    fn find_risk(&self, is_selected: impl Fn(&Value) -> bool) -> Option<RiskyHook<'a>> {
        let mut hooks = self.objects.iter().filter(|object| is_selected(object));
        hooks.find_map(|hook| Some(RiskyHook { hook, risk: self.check(hook).err()? }))
    }

    fn check(&self, hook: &Value) -> Result<(), Risk> {
        let namespace = namespace_or(hook, self.namespace);
        let (kind, name) = kind_and_name(hook);
        // Helm deletes the object of a hook's name, before or after it runs the hook.
        if self.find(kind, namespace, name).any(|object| !is_hook(object)) {
            return Err(Risk::Replaces);
        }
        if hook["apiVersion"] == "v1" && ["ConfigMap", "Secret", ACCOUNT].contains(&kind) {
            return Ok(());
        }

        let pod = pod_spec(hook).ok_or(Risk::Unknown)?;
        for container in items(&pod["containers"]).chain(items(&pod["initContainers"])) {
            let image = container["image"].as_str().ok_or(Risk::Unknown)?;
            if !(self.is_followed)(namespace, image) {
                return Err(Risk::Image(image.to_owned()));
            }
        }

        let name = account_of(hook).ok_or(Risk::Unknown)?;
        self.check_account(Account { namespace, name })
    }

    fn check_account(&self, account: Account<'_>) -> Result<(), Risk> {
        let Account { namespace, name } = account;
        if name != "default" && self.find(ACCOUNT, namespace, name).next().is_none() {
            return Err(Risk::ForeignAccount(name.to_owned()));
        }

        for object in self.objects {
            let (kind, binding) = kind_and_name(object);
            if kind.ends_with(BINDING) && !account.is_left_out_of(object, self.namespace) {
                let binding = format!("{kind} {binding}");
                return Err(Risk::Rights { binding, account: name.to_owned() });
            }
        }
        Ok(())
    }

    fn find(&self, kind: &str, namespace: &str, name: &str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| {
            kind_and_name(object) == (kind, name)
                && namespace_or(object, self.namespace) == namespace
        })
    }
}

/// The spec of the pod that a hook runs, if it is a Job or a pod and has containers.
fn pod_spec(hook: &Value) -> Option<&Value> {
    let pod = match (hook["apiVersion"].as_str()?, hook["kind"].as_str()?) {
        ("v1", "Pod") => &hook["spec"],
        ("batch/v1", "Job") => &hook["spec"]["template"]["spec"],
        _ => return None,
    };
    pod["containers"].is_array().then_some(pod)
}

/// The name of the ServiceAccount under which a hook runs, if it is a Job or a pod.
pub fn account_of(hook: &Value) -> Option<&str> {
    let pod = pod_spec(hook)?;
    // `serviceAccount` is deprecated, but Kubernetes still falls back to it.
    for key in ["serviceAccountName", "serviceAccount"] {
        if !pod[key].is_null() && pod[key] != "" {
            return pod[key].as_str();
        }
    }
    Some("default")
}

#[derive(Debug, Clone, Copy)]
struct Account<'a> {
    namespace: &'a str,
    name: &'a str,
}

impl Account<'_> {
    /// Whether a binding is known to give this account no rights, in any namespace.
    fn is_left_out_of(self, binding: &Value, default_namespace: &str) -> bool {
        let version = binding["apiVersion"].as_str().unwrap_or_default();
        let namespace = namespace_or(binding, default_namespace);
        // The bindings of other API groups, such as OpenShift's, have more ways to name an account.
        version.starts_with("rbac.authorization.k8s.io/")
            && items(&binding["subjects"]).all(|subject| self.is_other_than(subject, namespace))
    }

    fn is_other_than(self, subject: &Value, binding_namespace: &str) -> bool {
        let Self { namespace, name } = self;
        let Some(named) = subject["name"].as_str() else { return false };

        match subject["kind"].as_str() {
            Some(ACCOUNT) => {
                let given = subject["namespace"].as_str().filter(|given| !given.is_empty());
                named != name || given.unwrap_or(binding_namespace) != namespace
            }
            Some("User") => {
                named != format!("system:serviceaccount:{namespace}:{name}")
                    && named != "system:anonymous"
            }
            Some("Group") => {
                named != format!("system:serviceaccounts:{namespace}")
                    && !GROUPS_OF_ALL_PODS.contains(&named)
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::hooks::ANNOTATION;

    fn object(version: &str, kind: &str, name: &str) -> Value {
        json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name } })
    }

    fn hook(phases: &str, mut object: Value) -> Value {
        object["metadata"]["annotations"] = json!({ ANNOTATION: phases });
        object
    }

    fn elsewhere(mut object: Value) -> Value {
        object["metadata"]["namespace"] = "yard".into();
        object
    }

    /// A pre-upgrade Job with the followed image, whose pod also has these fields.
    fn job(fields: Value) -> Value {
        let mut pod = fields;
        pod["containers"] = json!([{ "image": "till:4.1.0" }]);
        let mut job = object("batch/v1", "Job", "schema");
        job["spec"] = json!({ "template": { "spec": pod } });
        hook("pre-upgrade", job)
    }

    fn pod(phases: &str, images: &[&str]) -> Value {
        let mut pod = object("v1", "Pod", "check");
        let containers: Vec<_> = images.iter().map(|image| json!({ "image": image })).collect();
        pod["spec"] = json!({ "containers": containers });
        hook(phases, pod)
    }

    fn clerk() -> Value {
        object("v1", ACCOUNT, "clerk")
    }

    fn binding(kind: &str, name: &str, namespace: Option<&str>) -> Value {
        let mut binding = object("rbac.authorization.k8s.io/v1", BINDING, "grant");
        binding["subjects"] = json!([
            { "kind": "User", "name": "ann" },
            { "kind": kind, "name": name, "namespace": namespace },
        ]);
        binding
    }

    /// Belay follows `till:4.1.0` in the release's namespace, `shop`.
    fn find_risk(objects: &[Value]) -> Option<Risk> {
        let is_followed =
            &|namespace: &str, image: &str| (namespace, image) == ("shop", "till:4.1.0");
        let surroundings = Surroundings { namespace: "shop", objects, is_followed };
        surroundings.find_risk_before_apply(Some(true)).map(|risky| risky.risk)
    }

    fn image(image: &str) -> Risk {
        Risk::Image(image.to_owned())
    }

    fn foreign() -> Risk {
        Risk::ForeignAccount("clerk".to_owned())
    }

    #[rstest]
    #[case::a_migration(&[job(json!({ "serviceAccountName": "" }))], None)]
    #[case::a_pod(&[pod("pre-upgrade,pre-rollback", &["till:4.1.0"])], None)]
    #[case::its_companions(
        &["ConfigMap", "Secret", ACCOUNT].map(|kind| hook("pre-upgrade", object("v1", kind, "a"))),
        None
    )]
    #[case::a_sidecar(&[pod("pre-upgrade", &["till:4.1.0", "proxy:2"])], Some(image("proxy:2")))]
    #[case::another_tag(&[pod("pre-upgrade", &["till:tools"])], Some(image("till:tools")))]
    #[case::an_init_container(
        &[job(json!({ "initContainers": [{ "image": "wait:1" }] }))],
        Some(image("wait:1"))
    )]
    #[case::no_image(&[job(json!({ "initContainers": [{}] }))], Some(Risk::Unknown))]
    #[case::another_namespace(&[elsewhere(job(json!({})))], Some(image("till:4.1.0")))]
    #[case::another_kind(
        &[hook("pre-upgrade", object("batch/v1", "CronJob", "a"))],
        Some(Risk::Unknown)
    )]
    #[case::a_custom_kind(
        &[hook("pre-upgrade", object("a.example/v1", "Secret", "a"))],
        Some(Risk::Unknown)
    )]
    #[case::a_namesake(&[clerk(), hook("pre-upgrade", clerk())], Some(Risk::Replaces))]
    #[case::a_second_hook(
        &[job(json!({})), pod("pre-upgrade", &["tools:1"])],
        Some(image("tools:1"))
    )]
    #[case::a_later_hook(&[job(json!({})), pod("post-upgrade,test", &["tools:1"])], None)]
    #[case::a_hook_of_the_rollback(
        &[job(json!({})), pod("pre-rollback", &["tools:1"])],
        Some(image("tools:1"))
    )]
    #[case::only_a_hook_of_the_rollback(&[pod("pre-rollback", &["tools:1"])], None)]
    #[case::its_own_account(&[job(json!({ "serviceAccountName": "clerk" })), clerk()], None)]
    #[case::an_account_from_the_install(
        &[job(json!({ "serviceAccountName": "clerk" })), hook("pre-install", clerk())],
        None
    )]
    #[case::a_foreign_account(
        &[job(json!({ "serviceAccountName": "clerk" })), elsewhere(clerk())],
        Some(foreign())
    )]
    #[case::the_deprecated_field(&[job(json!({ "serviceAccount": "clerk" }))], Some(foreign()))]
    #[case::an_invalid_account(&[job(json!({ "serviceAccountName": 7 }))], Some(Risk::Unknown))]
    fn only_what_is_known_to_be_harmless_is_no_risk(
        #[case] objects: &[Value],
        #[case] expected: Option<Risk>,
    ) {
        assert_eq!(find_risk(objects), expected);
    }

    #[rstest]
    #[case::by_name(binding(ACCOUNT, "clerk", None), true)]
    #[case::as_a_hook(hook("pre-install", binding(ACCOUNT, "clerk", Some(""))), true)]
    #[case::from_another_namespace(elsewhere(binding(ACCOUNT, "clerk", Some("shop"))), true)]
    #[case::as_a_user(binding("User", "system:serviceaccount:shop:clerk", None), true)]
    #[case::all_accounts(binding("Group", "system:serviceaccounts", None), true)]
    #[case::those_of_its_namespace(binding("Group", "system:serviceaccounts:shop", None), true)]
    #[case::everybody(binding("Group", "system:authenticated", None), true)]
    #[case::an_unknown_subject(binding("Team", "ops", None), true)]
    #[case::an_unknown_binding(object("a.example/v1", "ClusterRoleBinding", "grant"), true)]
    #[case::another_account(binding(ACCOUNT, "default", None), false)]
    #[case::a_namesake(binding(ACCOUNT, "clerk", Some("yard")), false)]
    #[case::a_namesake_beside_the_binding(elsewhere(binding(ACCOUNT, "clerk", None)), false)]
    #[case::those_of_another_namespace(
        binding("Group", "system:serviceaccounts:yard", None),
        false
    )]
    fn an_account_has_rights_unless_every_binding_leaves_it_out(
        #[case] binding: Value,
        #[case] expected: bool,
    ) {
        let objects = [job(json!({ "serviceAccountName": "clerk" })), clerk(), binding];
        assert_eq!(matches!(find_risk(&objects), Some(Risk::Rights { .. })), expected);
    }
}
