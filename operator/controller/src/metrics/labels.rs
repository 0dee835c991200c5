//! Keeps the number of series bounded.
//!
//! A counter keeps a series for every label value that it has ever seen. Values are therefore
//! `&'static str`, so that one built at run time does not compile. Namespaces are the exception,
//! and their number is limited.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

use prometheus_client::encoding::EncodeLabelSet;

/// The maximum number of `namespace` label values, because a cluster may create namespaces all day.
const MAX_NAMESPACES: usize = 500;
/// The label value for all further namespaces. It is not a valid namespace name.
const OTHER_NAMESPACES: &str = "_other";

/// Pairs of label name and value.
pub(super) type Labels<const N: usize> = [(&'static str, &'static str); N];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(super) struct RollbackLabels {
    pub(super) status: &'static str,
    pub(super) namespace: String,
    pub(super) driver: &'static str,
    pub(super) initiator_type: &'static str,
}

/// The namespaces that have their own label value.
#[derive(Debug, Default)]
pub(super) struct NamespaceLabels(Mutex<BTreeSet<String>>);

impl NamespaceLabels {
    pub(super) fn label(&self, namespace: &str) -> String {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !known.contains(namespace) {
            if known.len() >= MAX_NAMESPACES {
                return OTHER_NAMESPACES.to_owned();
            }
            known.insert(namespace.to_owned());
        }
        namespace.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_beyond_the_limit_share_one_label() {
        let namespaces = NamespaceLabels::default();
        for number in 0..MAX_NAMESPACES {
            let name = format!("n{number}");
            assert_eq!(namespaces.label(&name), name);
        }
        assert_eq!(namespaces.label("one-too-many"), OTHER_NAMESPACES);
        assert_eq!(namespaces.label("n0"), "n0");
    }
}
