//! Recognizes an image that the post-renderer has *lent* to Helm.
//!
//! Under server-side apply, a Helm rollback conflicts on an image that the operator owns. Before a
//! rollback, however, Helm takes over all that the entry `helm`/`Update` of `managedFields` owns.
//! So the post-renderer moves the operator's ownership there for one upgrade:
//!
//! - The operator's entry keeps a *claim* in place of the image. That is a key below the image
//!   which holds its value, such as `v:"web:1.1.0"`. A claim never conflicts, but it keeps the API
//!   server from removing the image, and it stops counting when somebody changes the image.
//! - Helm's entry also shares the annotation `release`. It loses that with the operator's next
//!   update, or once a rollback has applied its manifest, which ends the loan.
//!
//! An upgrade with `--accept-image` gets a loan too, so that Helm can return to a revision without
//! an image. The accepted image then stays without an owner, and the claim names the earlier one.

use belay_ownership::{Element, Entry, FieldPath, Identity, Literal, Operation, Ownership};

/// The field manager that borrows an image.
pub const BORROWER: &str = "helm";

/// The loan of one image, which has not changed since it was lent.
#[derive(Debug, Clone, Copy)]
pub struct Loan<'a> {
    /// The operator's entry in `managedFields`.
    pub lender: Entry<'a>,
    ownership: &'a Ownership,
}

impl<'a> Loan<'a> {
    /// Finds the loan of the field at `path`, whose live value is `image`.
    pub fn find(ownership: &'a Ownership, path: &FieldPath, image: &str) -> Option<Self> {
        let claim = path.clone().join(Element::Value(image.into()));
        let lender = ownership.entries().find(|entry| entry.has(&claim))?;
        Some(Self { lender, ownership })
    }

    /// Whether a rollback has ended the loan, so that the operator can take the image back. Before
    /// that, the rollback would conflict with the operator.
    pub fn has_ended(self, release_key: &str) -> bool {
        let release = FieldPath::of_fields(["metadata", "annotations", release_key]);
        let mut entries = self.ownership.entries();
        !entries.any(|entry| entry.manager() == BORROWER && entry.has(&release))
    }
}

/// A claim below an image, whether or not the image has changed since.
#[derive(Debug, Clone)]
pub struct Claim<'a> {
    pub lender: Entry<'a>,
    /// The image that was lent.
    pub image: String,
}

impl<'a> Claim<'a> {
    pub fn find(ownership: &'a Ownership, path: &FieldPath) -> Option<Self> {
        for lender in ownership.at(path).below {
            for owned in lender.paths() {
                if let Some([Element::Value(Literal::Text(image))]) =
                    owned.elements().strip_prefix(path.elements())
                {
                    return Some(Self { lender, image: image.to_string() });
                }
            }
        }
        None
    }
}

/// Whether this is the entry that a lent image is moved to.
pub fn is_borrower(owner: &Identity) -> bool {
    owner.manager() == BORROWER
        && owner.operation() == Operation::Update
        && owner.subresource().is_empty()
}

/// Returns the owners that an image has once it is returned. For an image that is not lent, these
/// are its present owners.
pub fn owners_after_return<'a>(
    ownership: &'a Ownership,
    path: &FieldPath,
    image: &str,
) -> Vec<Entry<'a>> {
    let mut owners: Vec<_> = ownership.at(path).owners.iter().map(|owner| owner.entry).collect();
    if let Some(loan) = Loan::find(ownership, path, image) {
        owners.retain(|owner| !is_borrower(owner.identity()));
        owners.insert(0, loan.lender);
    }
    owners
}
