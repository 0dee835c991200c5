//! AutomatedRollbackPolicy: rolls a target back when a condition of its active Release changes.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    conditions::ReleaseCondition,
    duration::Duration,
    limits,
    rollback::{Driver, timeout_rules},
    schema::{self, RootSchema, immutable},
    values::{NamedValue, named_values},
};

named_values! {
    "trigger status";
    /// The condition status that triggers a policy.
    pub enum TriggerStatus [default True] {
        /// Trigger when the condition is true.
        True = "True",
        /// Trigger when the condition is false.
        False = "False",
    }
}

/// The desired behaviour of a policy.
#[expect(clippy::duplicated_attributes, reason = "each printer column has a type of its own")]
#[derive(CustomResource, Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq)]
#[kube(
    group = "belay.dev",
    version = "v1alpha1",
    kind = "AutomatedRollbackPolicy",
    plural = "automatedrollbackpolicies",
    shortname = "arbp",
    category = "belay",
    namespaced,
    schema = "manual",
    status = "PolicyStatus",
    derive = "PartialEq",
    doc = "Rolls a target back when a condition of its active Release is met.",
    selectable = ".spec.targetName",
    printcolumn(
        name = "Target",
        type_ = "string",
        json_path = ".spec.targetName",
        description = "The watched target"
    ),
    printcolumn(
        name = "Enabled",
        type_ = "boolean",
        json_path = ".spec.enabled",
        description = "The value of spec.enabled"
    ),
    printcolumn(
        name = "Automated",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Automated")].status"#,
        description = "Whether the policy will create Rollbacks"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Automated")].reason"#,
        description = "The reason of the Automated condition"
    ),
    printcolumn(
        name = "Blocked",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="RollbackBlocked")].status"#,
        description = "Whether the policy should roll back but cannot"
    ),
    printcolumn(
        name = "Condition",
        type_ = "string",
        json_path = ".spec.trigger.conditionType",
        description = "The watched condition",
        priority = 1
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".spec.trigger.conditionStatus",
        description = "The status that triggers a rollback",
        priority = 1
    ),
    printcolumn(
        name = "Fired",
        type_ = "date",
        json_path = ".status.lastAutomatedRollbackTime",
        description = "When the policy last created a Rollback"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct PolicySpec {
    /// The target that the policy watches. Immutable.
    #[schemars(
        length(min = 1, max = limits::TARGET_NAME),
        pattern(schema::SUBDOMAIN),
        extend("x-kubernetes-validations" = immutable())
    )]
    pub target_name: String,

    /// Whether the policy may create Rollbacks.
    pub enabled: bool,

    /// The condition that triggers a rollback.
    #[serde(default)]
    pub trigger: Trigger,

    /// The template for the Rollbacks that the policy creates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_template: Option<RollbackTemplate>,
}

impl JsonSchema for AutomatedRollbackPolicy {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "AutomatedRollbackPolicy".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        schema::root(RootSchema {
            description: "Rolls a target back when a condition of its active Release is met.",
            properties: vec![
                ("spec", generator.subschema_for::<PolicySpec>()),
                ("status", generator.subschema_for::<PolicyStatus>()),
            ],
            required: &["spec"],
            rules: &[],
        })
    }
}

/// A condition of the active Release, and the status that triggers a rollback.
#[derive(Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Trigger {
    /// The type of any Release condition, including one that another controller sets.
    #[serde(default = "default_condition_type")]
    #[schemars(
        length(min = 1, max = schema::CONDITION_TYPE_LENGTH),
        pattern(schema::CONDITION_TYPE)
    )]
    pub condition_type: String,

    /// The status that triggers a rollback: `True` or `False`.
    #[serde(default)]
    pub condition_status: TriggerStatus,
}

fn default_condition_type() -> String {
    ReleaseCondition::RollbackRequired.as_str().to_owned()
}

impl Default for Trigger {
    fn default() -> Self {
        Self {
            condition_type: default_condition_type(),
            condition_status: TriggerStatus::default(),
        }
    }
}

/// A template for Rollbacks.
#[derive(Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RollbackTemplate {
    /// Labels and annotations for each Rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<TemplateMetadata>,

    /// Fields of each Rollback's spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spec: Option<TemplateSpec>,
}

/// Labels and annotations of Rollbacks.
#[derive(Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct TemplateMetadata {
    /// Labels for each Rollback.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub labels: BTreeMap<String, String>,

    /// Annotations for each Rollback.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::annotations")]
    pub annotations: BTreeMap<String, String>,
}

/// Fields of a Rollback's spec.
#[derive(Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct TemplateSpec {
    /// The driver that carries out the Rollback. Defaults to `native`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<Driver>,

    /// Options for the driver.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::any_map")]
    pub deployment_options: BTreeMap<String, Value>,

    /// How long the Rollback may take, from `1s` to `24h`. Defaults to `30m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = timeout_rules()))]
    pub timeout: Option<Duration>,
}

/// The observed state of a policy.
#[derive(Serialize, Deserialize, JsonSchema, Debug, Clone, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct PolicyStatus {
    /// When the policy last created a Rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::Time>")]
    pub last_automated_rollback_time: Option<Time>,

    /// The Release for which the policy last triggered a rollback. The policy stays off until an
    /// update deploys a newer Release, and that Release's condition has the opposite of the
    /// trigger's status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = limits::OBJECT_NAME), pattern(schema::SUBDOMAIN))]
    pub latched_for: Option<String>,

    /// The current conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}
