//! Finds the containers to which the operator last applied an image.
//!
//! Belay normally recognizes the followed containers by their image. After `kubectl set image` that
//! no longer works, but `managedFields` still shows which containers the operator has updated.

use belay_ownership::{FieldPath, Operation, Ownership};
use serde::{Deserialize, Serialize};

use crate::{
    ContainerName, LiveContainer, WorkloadKind,
    loan::{Claim, Loan},
    managers::writes_manifests,
};

/// The containers to which the operator last applied an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedContainers {
    /// The containers whose image the operator still owns, or has only lent to Helm.
    pub owned: Vec<ContainerName>,
    /// The containers whose image a person has changed since.
    pub edited: Vec<ContainerName>,
    /// Whether a Helm rollback has ended the loan of an image without changing that image.
    #[serde(rename = "loanEnded", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_loan_ended: bool,
    /// The image that was lent, if Helm has replaced it and a rollback has then left the new one
    /// without an owner.
    #[serde(rename = "unreturned", default, skip_serializing_if = "Option::is_none")]
    pub unreturned_image: Option<String>,
}

impl AppliedContainers {
    /// Finds these containers in `managedFields`. The operator's name can be configured, so it is
    /// recognized as the field manager that applied the annotation `release_key`.
    pub fn from_ownership(
        kind: WorkloadKind,
        containers: &[LiveContainer],
        ownership: &Ownership,
        release_key: &str,
    ) -> Self {
        let release_annotation = FieldPath::of_fields(["metadata", "annotations", release_key]);
        let operator_entry = ownership.entries().find(|entry| {
            entry.operation() == Operation::Apply
                && !writes_manifests(entry.manager())
                && entry.has(&release_annotation)
        });
        let Some(operator_entry) = operator_entry else { return Self::default() };

        let mut applied = Self::default();
        for LiveContainer { name, image: value } in containers {
            let image = kind.image_path(name);
            let loan = Loan::find(ownership, &image, value);
            applied.has_loan_ended |= loan.is_some_and(|loan| loan.has_ended(release_key));
            if loan.is_none()
                && !ownership.entries().any(|entry| entry.has(&image))
                && let Some(claim) = Claim::find(ownership, &image)
            {
                applied.unreturned_image = Some(claim.image);
            }

            // When a person takes the image, the operator's entry still has the container. That
            // shows that the operator had updated it.
            if operator_entry.has(&image) || loan.is_some() {
                applied.owned.push(name.clone());
            } else if operator_entry.has(&kind.container_path(name))
                && is_owned_by_person(ownership, &image)
            {
                applied.edited.push(name.clone());
            }
        }
        applied
    }
}

fn is_owned_by_person(ownership: &Ownership, field: &FieldPath) -> bool {
    ownership.entries().any(|entry| entry.has(field) && !writes_manifests(entry.manager()))
}
