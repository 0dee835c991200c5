//! The checks of the installation.

use belay_api::{
    AnnotationPrefix, AutomatedRollbackPolicy, GROUP, Release, ReleaseTarget, Rollback, VERSION,
    crd::{SCHEMA_VERSION, schema_version_in},
};
use futures::future::join_all;
use k8s_openapi::{
    api::authorization::v1::{
        ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Resource as _, ResourceExt as _,
    api::{ApiResource, ListParams, PostParams},
};

use crate::{
    Cluster,
    facts::{
        doctor::{Check, Finding, Level},
        setup::INSTALL,
        version::{Build, Skew, skew},
    },
    read::{
        Fact, Why,
        api::{kind_of, resource},
        slim::Deployment,
    },
    verbs::version::{PLUGIN, operator_build, plugin_build},
};

/// The findings, and the versions for the heading.
pub(super) struct Installation {
    pub(super) findings: Vec<Finding>,
    pub(super) operators: Fact<Vec<Deployment>>,
    pub(super) server: Fact<String>,
}

fn warning(check: Check, message: impl Into<String>) -> Finding {
    Finding::new(check, Level::Warning, "", message)
}

fn kinds() -> [ApiResource; 4] {
    [
        kind_of::<ReleaseTarget>(),
        kind_of::<Release>(),
        kind_of::<Rollback>(),
        kind_of::<AutomatedRollbackPolicy>(),
    ]
}

/// Runs all checks of the installation.
pub(super) async fn findings(
    cluster: &Cluster,
    prefix: AnnotationPrefix,
    namespace: Option<&str>,
) -> Installation {
    let (served, schema, operators, server, permissions) = futures::join!(
        served(cluster),
        schema(cluster, &prefix),
        cluster.operators(),
        cluster.server_version(),
        permissions(cluster, namespace),
    );
    let mut findings = vec![served];
    findings.extend(schema);
    findings.extend(operator(&operators));
    for operator in operators.items() {
        findings.extend(operator_build(cluster, operator).await.as_ref().and_then(other_build));
    }
    findings.push(permissions);
    for operator in operators.items() {
        findings.extend(super::notifications::findings(cluster, operator).await);
    }
    Installation { findings, operators, server }
}

async fn served(cluster: &Cluster) -> Finding {
    let lists = kinds().map(|kind| async move {
        let params = ListParams::default().limit(1);
        let namespace = Some(cluster.namespace.as_str());
        (resource(&kind), cluster.list(&kind, namespace, &params).await)
    });
    let answers = join_all(lists).await;
    let mut missing = Vec::new();
    let mut unknown = Vec::new();
    for (name, answer) in answers {
        match answer.map_err(Why::from) {
            Err(Why::NotServed(_)) => missing.push(name),
            // The permissions check reports what the user may not list.
            Ok(_) | Err(Why::Forbidden(_)) => {}
            Err(why) => unknown.push(format!("{name}: {}", why.describe())),
        }
    }
    if !missing.is_empty() {
        let message = format!("not served in {VERSION}: {}", missing.join(", "));
        return Finding::new(Check::Served, Level::Error, "", message).fix(INSTALL);
    }
    if !unknown.is_empty() {
        return warning(Check::Served, unknown.join("; "));
    }
    Finding::new(Check::Served, Level::Ok, "", format!("CRDs installed, served {VERSION}"))
}

async fn schema(cluster: &Cluster, prefix: &AnnotationPrefix) -> Option<Finding> {
    let api: Api<CustomResourceDefinition> = Api::all(cluster.client.clone());
    let api = &api;
    let reads = kinds().map(|kind| async move {
        let name = resource(&kind);
        let attempt = format!("get customresourcedefinitions.apiextensions.k8s.io \"{name}\"");
        let found = cluster.within(&attempt, api.get_metadata(&name)).await;
        (name, found)
    });
    let mut older = Vec::new();
    let mut unread = None;
    for (name, found) in join_all(reads).await {
        match found {
            Ok(crd) => {
                if schema_version_in(&crd.metadata, prefix)
                    .is_none_or(|found| found < SCHEMA_VERSION)
                {
                    older.push(name);
                }
            }
            Err(error) => unread = Some(Why::from(error)),
        }
    }
    match unread {
        _ if !older.is_empty() => {
            let message = format!("older than this version of Belay: {}", older.join(", "));
            Some(
                warning(Check::Schema, message)
                    .fix("upgrade Belay's chart, with crds.install: true"),
            )
        }
        // The check for served kinds has already reported these.
        Some(Why::Failed(_) | Why::NotServed(_)) => None,
        Some(why) => {
            let message = format!("schemas of the CRDs: unknown: {}", why.describe());
            Some(warning(Check::Schema, message))
        }
        None => {
            let message = format!("schemas of the CRDs in version {SCHEMA_VERSION}");
            Some(Finding::new(Check::Schema, Level::Ok, "", message))
        }
    }
}

fn operator(operators: &Fact<Vec<Deployment>>) -> Vec<Finding> {
    let all = match operators {
        Fact::Known(all) if all.is_empty() => {
            let message = "no Deployment of the operator was found";
            return vec![
                warning(Check::Operator, message)
                    .fix("look for it: kubectl get deploy -A -l app.kubernetes.io/name=belay"),
            ];
        }
        Fact::Known(all) => all,
        Fact::Unknown(why) => {
            let message = format!("operator: unknown: {}", why.describe());
            return vec![warning(Check::Operator, message)];
        }
    };
    let mut findings = Vec::new();
    for one in all {
        let (space, name) = (one.namespace().unwrap_or_default(), one.name_any());
        let wanted = one.spec.replicas.unwrap_or(1);
        let ready = one.status.ready_replicas;
        let level = if ready > 0 { Level::Ok } else { Level::Error };
        let message = format!("operator {space}/{name} {ready}/{wanted} ready");
        let finding = Finding::new(Check::Operator, level, "", message);
        findings.push(if level == Level::Ok {
            finding
        } else if wanted == 0 {
            finding.fix(format!("kubectl scale deploy/{name} -n {space} --replicas=1"))
        } else {
            finding.fix(format!("kubectl logs deploy/{name} -n {space}"))
        });
    }
    findings
}

fn other_build(operator: &Build) -> Option<Finding> {
    let plugin = plugin_build();
    let (relation, fix) = match skew(PLUGIN, &operator.version) {
        Skew::PluginIsOlder => ("older", "update the plugin"),
        Skew::PluginIsNewer => ("newer", "update the operator"),
        Skew::None if plugin.differs_from(operator) => ("another build", "update the older one"),
        Skew::None => return None,
    };
    let message = format!("the plugin ({plugin}) is {relation} than the operator ({operator})");
    Some(warning(Check::Skew, message).fix(fix))
}

/// The permissions that the plugin needs: verb, group, resource, and whether it is optional.
const PERMISSIONS: [(&str, &str, &str, bool); 9] = [
    ("list", GROUP, "releasetargets", false),
    ("list", GROUP, "releases", false),
    ("list", GROUP, "rollbacks", false),
    ("create", GROUP, "rollbacks", false),
    ("get", "apps", "deployments", false),
    ("patch", "apps", "deployments", false),
    ("list", "apps", "replicasets", true),
    ("list", "", "pods", true),
    ("list", "", "secrets", true),
];

/// Checks the user's permissions in one namespace, or in all.
async fn permissions(cluster: &Cluster, namespace: Option<&str>) -> Finding {
    let api: Api<SelfSubjectAccessReview> = Api::all(cluster.client.clone());
    let api = &api;
    let asks = PERMISSIONS.map(|(verb, group, resource, optional)| async move {
        let review = SelfSubjectAccessReview {
            spec: SelfSubjectAccessReviewSpec {
                resource_attributes: Some(ResourceAttributes {
                    verb: Some(verb.to_owned()),
                    group: Some(group.to_owned()),
                    resource: Some(resource.to_owned()),
                    namespace: namespace.map(ToOwned::to_owned),
                    ..ResourceAttributes::default()
                }),
                ..SelfSubjectAccessReviewSpec::default()
            },
            ..SelfSubjectAccessReview::default()
        };
        let attempt = format!("create {}", SelfSubjectAccessReview::plural(&()));
        let asked = cluster.within(&attempt, api.create(&PostParams::default(), &review)).await;
        let allowed = asked.map(|review| review.status.is_some_and(|status| status.allowed));
        (format!("{verb} {resource}"), optional, allowed)
    });
    let mut denied = Vec::new();
    let mut partly = Vec::new();
    for (what, optional, allowed) in join_all(asks).await {
        match allowed {
            Ok(true) => {}
            Ok(false) if optional => partly.push(what),
            Ok(false) => denied.push(what),
            Err(error) => {
                let message = format!("your rights: unknown: {}", error.message);
                return warning(Check::Permissions, message);
            }
        }
    }
    let place = namespace
        .map_or_else(|| "in all namespaces".to_owned(), |name| format!("in namespace {name}"));
    if !denied.is_empty() {
        denied.extend(partly);
        let message = format!("you may not: {} ({place})", denied.join(", "));
        return warning(Check::Permissions, message).fix("ask for a RoleBinding to the role edit; to roll back, it also needs the chart's rbac.editCanRollback");
    }
    if !partly.is_empty() {
        let message = format!(
            "you may not: {} ({place}): parts of answers will be unknown",
            partly.join(", ")
        );
        return warning(Check::Permissions, message);
    }
    Finding::new(Check::Permissions, Level::Ok, "", format!("you may run every command ({place})"))
}
