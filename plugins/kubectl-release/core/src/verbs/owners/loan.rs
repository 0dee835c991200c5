//! Shows an image that is lent to Helm as the operator's. Helm holds it only so that it can undo
//! its last upgrade, but the raw entries would suggest that Helm has taken it over.

use belay_ownership::{Entry, FieldPath};
use belay_render_rules::loan::{Loan, is_borrower};

use super::object::OwnedObject;

pub(super) const LENT: &str = "Helm owns it for now";
pub(super) const EXPLANATION: &str =
    "Helm owns the image for now, so that Helm can undo its last upgrade.";

impl OwnedObject {
    pub(super) fn loan_at(&self, path: &FieldPath) -> Option<Loan<'_>> {
        Loan::find(&self.ownership, path, path.value_in(&self.value)?.as_str()?)
    }

    /// The entry from which `owner` has borrowed the field, if it has.
    pub(super) fn lender_to(&self, owner: Entry<'_>, path: &FieldPath) -> Option<Entry<'_>> {
        if is_borrower(owner.identity()) { Some(self.loan_at(path)?.lender) } else { None }
    }

    /// Whether the entry exists only for a loan. Helm's own writes have a time.
    pub(super) fn is_loan(&self, entry: Entry<'_>) -> bool {
        entry.time().is_none()
            && entry.paths().iter().any(|path| self.lender_to(entry, path).is_some())
    }
}
