//! The parts of a Deployment's schema that affect ownership: `x-kubernetes-list-type` and
//! `x-kubernetes-map-type`, as of Kubernetes 1.37.
//!
//! In `managedFields`, an atomic list looks the same as a map that was empty when it was written.
//! This table tells them apart. For a field that it lacks, a lookup guesses from the other entries.

use crate::Element;

/// The schema to assume for an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Schema {
    /// A Deployment. This also suits other workloads, for the fields that they share with it.
    #[default]
    Deployment,
    /// Any object. Only `metadata` is described.
    Metadata,
}

/// How ownership works below a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Structure {
    /// Each field or map key has its own owners.
    Granular,
    /// The value is owned as a whole.
    Atomic,
    /// A list whose items are identified by these key fields. Each item has its own owners.
    Associative(&'static [&'static str]),
    /// A list of distinct scalars, each with its own owners.
    Set,
}

/// A node of the schema.
#[derive(Debug)]
pub(crate) struct FieldType {
    pub(crate) structure: Structure,
    /// The types of a struct's fields.
    fields: Fields,
    /// The type of a list's items.
    item: Option<&'static Self>,
}

impl FieldType {
    /// Returns a child's type, if the table has it.
    pub(crate) fn child(&self, element: &Element) -> Option<&'static Self> {
        match element {
            Element::Field(name) => self.field(name),
            Element::Key(_) | Element::Value(_) | Element::Index(_) => self.item,
        }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&'static Self> {
        self.fields.iter().find(|(field, _)| *field == name).map(|(_, field_type)| *field_type)
    }

    pub(crate) fn item(&self) -> Option<&'static Self> {
        self.item
    }
}

impl Schema {
    pub(crate) fn root(self) -> &'static FieldType {
        match self {
            Self::Deployment => &DEPLOYMENT,
            Self::Metadata => &OBJECT,
        }
    }

    /// Returns the structure of the field at a path, if the schema describes it.
    pub fn structure_at(self, path: &[Element]) -> Option<Structure> {
        let field_type = path.iter().try_fold(self.root(), FieldType::child)?;
        Some(field_type.structure)
    }
}

/// Whether the API server never tracks this field's ownership.
pub(crate) fn is_untracked(path: &[Element]) -> bool {
    let [Element::Field(first), rest @ ..] = path else { return false };
    match (first.as_ref(), rest) {
        ("apiVersion" | "kind", _) => true,
        ("metadata", [Element::Field(second), ..]) => UNTRACKED_METADATA.contains(&second.as_ref()),
        _ => false,
    }
}

const UNTRACKED_METADATA: [&str; 9] = [
    "name",
    "namespace",
    "creationTimestamp",
    "selfLink",
    "uid",
    "clusterName",
    "generation",
    "managedFields",
    "resourceVersion",
];

/// Returns the API server's default for an omitted key field.
pub(crate) fn default_of_key(name: &str) -> Option<&'static str> {
    if name == "protocol" { Some("TCP") } else { None }
}

type Fields = &'static [(&'static str, &'static FieldType)];

const fn granular(fields: Fields) -> FieldType {
    FieldType { structure: Structure::Granular, fields, item: None }
}

const fn list(keys: &'static [&'static str], item: &'static FieldType) -> FieldType {
    FieldType { structure: Structure::Associative(keys), fields: &[], item: Some(item) }
}

/// A granular map, or a struct whose fields the table does not describe.
static MAP: FieldType = granular(&[]);
static ATOMIC: FieldType = FieldType { structure: Structure::Atomic, fields: &[], item: None };
static SET: FieldType = FieldType { structure: Structure::Set, fields: &[], item: None };
static OWNERS: FieldType = list(&["uid"], &ATOMIC);
static NAMED: FieldType = list(&["name"], &MAP);

static METADATA: FieldType = granular(&[
    ("annotations", &MAP),
    ("finalizers", &SET),
    ("labels", &MAP),
    ("ownerReferences", &OWNERS),
]);
static OBJECT: FieldType = granular(&[("metadata", &METADATA)]);

static DEPLOYMENT: FieldType =
    granular(&[("metadata", &METADATA), ("spec", &SPEC), ("status", &STATUS)]);
static SPEC: FieldType =
    granular(&[("selector", &ATOMIC), ("strategy", &STRATEGY), ("template", &TEMPLATE)]);
static STRATEGY: FieldType = granular(&[("rollingUpdate", &MAP)]);
static STATUS: FieldType = granular(&[("conditions", &CONDITIONS)]);
static CONDITIONS: FieldType = list(&["type"], &MAP);
static TEMPLATE: FieldType = granular(&[("metadata", &METADATA), ("spec", &POD)]);

static POD: FieldType = granular(&[
    ("affinity", &AFFINITY),
    ("containers", &CONTAINERS),
    ("dnsConfig", &DNS),
    ("ephemeralContainers", &CONTAINERS),
    ("hostAliases", &HOST_ALIASES),
    ("imagePullSecrets", &PULL_SECRETS),
    ("initContainers", &CONTAINERS),
    ("nodeSelector", &ATOMIC),
    ("overhead", &MAP),
    ("readinessGates", &ATOMIC),
    ("resourceClaims", &NAMED),
    ("resources", &RESOURCES),
    ("schedulingGates", &NAMED),
    ("securityContext", &POD_SECURITY),
    ("tolerations", &ATOMIC),
    ("topologySpreadConstraints", &SPREAD),
    ("volumes", &VOLUMES),
]);
static AFFINITY: FieldType = granular(&[
    ("nodeAffinity", &NODE_AFFINITY),
    ("podAffinity", &POD_AFFINITY),
    ("podAntiAffinity", &POD_AFFINITY),
]);
static NODE_AFFINITY: FieldType = granular(&[
    ("preferredDuringSchedulingIgnoredDuringExecution", &ATOMIC),
    ("requiredDuringSchedulingIgnoredDuringExecution", &ATOMIC),
]);
static POD_AFFINITY: FieldType = granular(&[
    ("preferredDuringSchedulingIgnoredDuringExecution", &ATOMIC),
    ("requiredDuringSchedulingIgnoredDuringExecution", &ATOMIC),
]);
static DNS: FieldType =
    granular(&[("nameservers", &ATOMIC), ("options", &ATOMIC), ("searches", &ATOMIC)]);
static HOST_ALIASES: FieldType = list(&["ip"], &HOST_ALIAS);
static HOST_ALIAS: FieldType = granular(&[("hostnames", &ATOMIC)]);
static PULL_SECRETS: FieldType = list(&["name"], &ATOMIC);
static POD_SECURITY: FieldType = granular(&[("supplementalGroups", &ATOMIC), ("sysctls", &ATOMIC)]);
static SPREAD: FieldType = list(&["topologyKey", "whenUnsatisfiable"], &SPREAD_CONSTRAINT);
static SPREAD_CONSTRAINT: FieldType =
    granular(&[("labelSelector", &ATOMIC), ("matchLabelKeys", &ATOMIC)]);
static VOLUMES: FieldType = list(&["name"], &VOLUME);
static VOLUME: FieldType = granular(&[
    ("configMap", &VOLUME_FILES),
    ("csi", &VOLUME_CSI),
    ("downwardAPI", &VOLUME_FILES),
    ("emptyDir", &MAP),
    ("projected", &VOLUME_PROJECTED),
    ("secret", &VOLUME_FILES),
]);
static VOLUME_FILES: FieldType = granular(&[("items", &ATOMIC)]);
static VOLUME_CSI: FieldType =
    granular(&[("nodePublishSecretRef", &ATOMIC), ("volumeAttributes", &MAP)]);
static VOLUME_PROJECTED: FieldType = granular(&[("sources", &ATOMIC)]);

static CONTAINERS: FieldType = list(&["name"], &CONTAINER);
static CONTAINER: FieldType = granular(&[
    ("args", &ATOMIC),
    ("command", &ATOMIC),
    ("env", &ENV),
    ("envFrom", &ATOMIC),
    ("lifecycle", &LIFECYCLE),
    ("livenessProbe", &PROBE),
    ("ports", &PORTS),
    ("readinessProbe", &PROBE),
    ("resizePolicy", &ATOMIC),
    ("resources", &RESOURCES),
    ("restartPolicyRules", &ATOMIC),
    ("securityContext", &SECURITY),
    ("startupProbe", &PROBE),
    ("volumeDevices", &DEVICES),
    ("volumeMounts", &MOUNTS),
]);
static ENV: FieldType = list(&["name"], &ENV_VAR);
static ENV_VAR: FieldType = granular(&[("valueFrom", &VALUE_FROM)]);
static VALUE_FROM: FieldType = granular(&[
    ("configMapKeyRef", &ATOMIC),
    ("fieldRef", &ATOMIC),
    ("fileKeyRef", &ATOMIC),
    ("resourceFieldRef", &ATOMIC),
    ("secretKeyRef", &ATOMIC),
]);
static LIFECYCLE: FieldType = granular(&[("postStart", &PROBE), ("preStop", &PROBE)]);
static PROBE: FieldType = granular(&[("exec", &EXEC), ("httpGet", &HTTP_GET)]);
static EXEC: FieldType = granular(&[("command", &ATOMIC)]);
static HTTP_GET: FieldType = granular(&[("httpHeaders", &ATOMIC)]);
static PORTS: FieldType = list(&["containerPort", "protocol"], &MAP);
static RESOURCES: FieldType = granular(&[("claims", &NAMED), ("limits", &MAP), ("requests", &MAP)]);
static SECURITY: FieldType = granular(&[("capabilities", &CAPABILITIES)]);
static CAPABILITIES: FieldType = granular(&[("add", &ATOMIC), ("drop", &ATOMIC)]);
static DEVICES: FieldType = list(&["devicePath"], &MAP);
static MOUNTS: FieldType = list(&["mountPath"], &MAP);

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::{Query, Segment};

    fn elements(path: &str) -> Vec<Element> {
        let query: Query = path.parse().unwrap();
        let to_element = |segment: &Segment| match segment {
            Segment::One(element) => element.clone(),
            Segment::All => Element::Index(0),
        };
        query.segments().iter().map(to_element).collect()
    }

    const NAME: Structure = Structure::Associative(&["name"]);

    #[rstest]
    #[case("metadata.labels", Structure::Granular)]
    #[case("metadata.finalizers", Structure::Set)]
    #[case("metadata.ownerReferences[uid=u]", Structure::Atomic)]
    #[case("spec.selector", Structure::Atomic)]
    #[case("status.conditions", Structure::Associative(&["type"]))]
    #[case("spec.template.metadata.annotations", Structure::Granular)]
    #[case("spec.template.spec.containers", NAME)]
    #[case("spec.template.spec.initContainers", NAME)]
    #[case("spec.template.spec.ephemeralContainers", NAME)]
    #[case("spec.template.spec.volumes", NAME)]
    #[case("spec.template.spec.imagePullSecrets", NAME)]
    #[case("spec.template.spec.resourceClaims", NAME)]
    #[case("spec.template.spec.schedulingGates", NAME)]
    #[case("spec.template.spec.hostAliases", Structure::Associative(&["ip"]))]
    #[case(
        "spec.template.spec.topologySpreadConstraints",
        Structure::Associative(&["topologyKey", "whenUnsatisfiable"])
    )]
    #[case("spec.template.spec.topologySpreadConstraints[*].labelSelector", Structure::Atomic)]
    #[case("spec.template.spec.tolerations", Structure::Atomic)]
    #[case("spec.template.spec.readinessGates", Structure::Atomic)]
    #[case("spec.template.spec.nodeSelector", Structure::Atomic)]
    #[case("spec.template.spec.overhead", Structure::Granular)]
    #[case("spec.template.spec.containers[name=a]", Structure::Granular)]
    #[case("spec.template.spec.containers[name=a].args", Structure::Atomic)]
    #[case("spec.template.spec.containers[name=a].command", Structure::Atomic)]
    #[case("spec.template.spec.containers[name=a].envFrom", Structure::Atomic)]
    #[case("spec.template.spec.containers[name=a].resizePolicy", Structure::Atomic)]
    #[case("spec.template.spec.containers[name=a].restartPolicyRules", Structure::Atomic)]
    #[case(
        "spec.template.spec.containers[name=a].securityContext.capabilities.add",
        Structure::Atomic
    )]
    #[case("spec.template.spec.containers[name=a].env", NAME)]
    #[case(
        "spec.template.spec.containers[name=a].env[name=X].valueFrom.fieldRef",
        Structure::Atomic
    )]
    #[case(
        "spec.template.spec.containers[name=a].env[name=X].valueFrom.secretKeyRef",
        Structure::Atomic
    )]
    #[case(
        "spec.template.spec.containers[name=a].ports",
        Structure::Associative(&["containerPort", "protocol"])
    )]
    #[case(
        "spec.template.spec.containers[name=a].volumeMounts",
        Structure::Associative(&["mountPath"])
    )]
    #[case(
        "spec.template.spec.containers[name=a].volumeDevices",
        Structure::Associative(&["devicePath"])
    )]
    #[case("spec.template.spec.containers[name=a].resources.claims", NAME)]
    #[case("spec.template.spec.containers[name=a].resources.limits", Structure::Granular)]
    #[case("spec.template.spec.containers[name=a].resources.requests", Structure::Granular)]
    fn described_field_has_its_structure(#[case] path: &str, #[case] structure: Structure) {
        assert_eq!(Schema::Deployment.structure_at(&elements(path)), Some(structure));
    }

    #[rstest]
    #[case("spec.replicas")]
    #[case("spec.template.spec.containers[name=a].image")]
    #[case("metadata.labels.app")]
    fn scalar_field_has_no_structure(#[case] path: &str) {
        assert_eq!(Schema::Deployment.structure_at(&elements(path)), None);
    }

    #[test]
    fn another_kind_has_only_metadata() {
        assert_eq!(Schema::Metadata.structure_at(&elements("spec.selector")), None);
        let labels = Schema::Metadata.structure_at(&elements("metadata.labels"));
        assert_eq!(labels, Some(Structure::Granular));
    }
}
