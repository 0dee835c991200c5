//! Parses the annotation `may-differ`, which names the workloads that may stay on the chart's
//! version.

use std::str::FromStr;

use belay_api::names::is_dns1123_subdomain;

/// A list of workloads, each written as `KIND/NAME`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MayDiffer(Vec<(String, String)>);

impl MayDiffer {
    pub fn contains(&self, kind: &str, name: &str) -> bool {
        self.0
            .iter()
            .any(|(own_kind, own_name)| own_kind.eq_ignore_ascii_case(kind) && own_name == name)
    }
}

impl FromStr for MayDiffer {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut workloads = Vec::new();
        for entry in text.split(',') {
            let (kind, name) = entry.trim().split_once('/').unwrap_or_default();
            if kind.is_empty() || !is_dns1123_subdomain(name) {
                return Err("expected a list such as daemonset/agent,cronjob/tidy");
            }
            workloads.push((kind.to_owned(), name.to_owned()));
        }
        Ok(Self(workloads))
    }
}
