//! The administrator's limits on what tenants can request with annotations.
//!
//! The operator's credentials can read more than any one team should. Without these rules, whoever
//! may annotate a workload could use them to read another team's private repository or images.

use belay_adapters::registry::Image;

use crate::cli::{CredentialRule, RegistryRule, RepoRule};

/// Which repositories, registries and credentials each namespace may use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowRules {
    /// Whether a private repository needs a matching rule.
    private_repos_need_rule: bool,
    repos: Vec<RepoRule>,
    registries: Vec<RegistryRule>,
    deployments: Vec<RepoRule>,
    /// Who may use the operator's own registry credentials. `None` means everyone.
    credentials: Option<Vec<CredentialRule>>,
}

impl AllowRules {
    /// Builds the rules. `shared_credential` says whether several tenants share one GitHub
    /// credential, which can see more than each of them should. In that case, and whenever `repos`
    /// is not empty, a private repository can be followed only if a rule allows it.
    pub fn new(
        shared_credential: bool,
        repos: Vec<RepoRule>,
        registries: Vec<RegistryRule>,
    ) -> Self {
        Self {
            private_repos_need_rule: shared_credential || !repos.is_empty(),
            repos,
            registries,
            deployments: Vec::new(),
            credentials: None,
        }
    }

    /// Sets the repositories in which Rollbacks may create GitHub deployments.
    #[must_use]
    pub fn with_deployments(self, deployments: Vec<RepoRule>) -> Self {
        Self { deployments, ..self }
    }

    /// Restricts the operator's own registry credentials to these rules.
    #[must_use]
    pub fn with_credentials_for(self, rules: Vec<CredentialRule>) -> Self {
        Self { credentials: Some(rules), ..self }
    }

    /// Whether the operator's own registry credentials may be used for this namespace and image.
    pub(crate) fn shares_credentials(&self, namespace: &str, image: &Image) -> bool {
        let Some(rules) = &self.credentials else { return true };
        rules.iter().any(|rule| rule.covers(namespace, image))
    }

    /// Returns the `repos` that a namespace may deploy, or `None` if there are no deployment rules.
    pub(crate) fn deployable_repos<'r>(
        &self,
        namespace: &str,
        repos: impl Iterator<Item = &'r str>,
    ) -> Option<Vec<String>> {
        if self.deployments.is_empty() {
            return None;
        }
        let allowed =
            repos.filter(|repo| self.deployments.iter().any(|rule| rule.covers(namespace, repo)));
        Some(allowed.map(str::to_owned).collect())
    }

    /// Whether a namespace's workloads may follow the repository `OWNER/NAME`. A public one is
    /// always allowed, because anyone can read it.
    pub fn may_follow(&self, namespace: &str, repo: &str, is_private: bool) -> bool {
        let needs_rule = is_private && self.private_repos_need_rule;
        !needs_rule || self.repos.iter().any(|rule| rule.covers(namespace, repo))
    }

    /// Whether Belay may query `repository` on `registry`, both spelled as in [`Image`]. Without
    /// rules, only the `live` registries are allowed: the kubelet already pulls the workload's
    /// images from them.
    pub fn may_query<'a>(
        &self,
        registry: &str,
        repository: &str,
        live: impl IntoIterator<Item = &'a str>,
    ) -> bool {
        if self.registries.is_empty() {
            return live.into_iter().any(|live_registry| live_registry == registry);
        }
        self.registries.iter().any(|rule| rule.covers(registry, repository))
    }

    /// Whether there are registry rules. Without them, the registries of the live images are
    /// allowed.
    pub(crate) fn lists_registries(&self) -> bool {
        !self.registries.is_empty()
    }

    /// Whether an image may be applied to a workload. The registry rules also bind Rollbacks, which
    /// skip the image check, and images that anyone wrote into a Release.
    pub fn may_run(&self, image: &str) -> bool {
        if self.registries.is_empty() {
            return true;
        }

        let Ok(image) = Image::parse(image) else { return false };
        self.registries.iter().any(|rule| rule.covers(image.registry(), image.repository()))
    }
}

#[cfg(test)]
mod tests {
    use std::str::FromStr;

    use rstest::rstest;

    use super::*;
    use crate::cli::InvalidValue;

    fn rules<T: FromStr<Err = InvalidValue>>(texts: &[&str]) -> Vec<T> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[rstest]
    // With one tenant or no credential, everything that GitHub shows may be followed.
    #[case::private(false, &[], "shop", "acme/web", true, true)]
    #[case::public(false, &[], "shop", "acme/web", false, true)]
    // Several tenants share a credential.
    #[case::shared_public(true, &[], "shop", "acme/web", false, true)]
    #[case::shared_private(true, &[], "shop", "acme/web", true, false)]
    #[case::listed(true, &["shop=acme/web"], "shop", "acme/web", true, true)]
    #[case::listed_capitals(true, &["shop=acme/web"], "shop", "Acme/WEB", true, true)]
    #[case::other_namespace(true, &["shop=acme/web"], "blog", "acme/web", true, false)]
    #[case::other_name(true, &["shop=acme/web"], "shop", "acme/web2", true, false)]
    #[case::other_owner(true, &["shop=acme/web"], "shop", "evil-acme/web", true, false)]
    #[case::public_needs_none(true, &["shop=acme/web"], "blog", "foo/bar", false, true)]
    #[case::star(true, &["team-*=acme/*"], "team-a", "acme/web.site", true, true)]
    #[case::star_is_not_all(true, &["team-*=acme/*"], "shop", "acme/web", true, false)]
    #[case::anything(true, &["*=*/*"], "shop", "acme/web", true, true)]
    #[case::question_mark(true, &["shop=acme/we?"], "shop", "acme/web", true, true)]
    #[case::question_mark_is_one(true, &["shop=acme/we?"], "shop", "acme/we", true, false)]
    #[case::second(true, &["a=x/y", "shop=acme/web"], "shop", "acme/web", true, true)]
    // Once there are rules, they apply to a single tenant too.
    #[case::one_tenant_with_rules(false, &["shop=acme/web"], "shop", "acme/api", true, false)]
    #[case::no_repository(true, &["*=*/*"], "shop", "acme", true, false)]
    fn a_private_repository_may_need_a_rule(
        #[case] shared: bool,
        #[case] listed: &[&str],
        #[case] namespace: &str,
        #[case] repo: &str,
        #[case] private: bool,
        #[case] expected: bool,
    ) {
        let allow = AllowRules::new(shared, rules(listed), Vec::new());
        assert_eq!(allow.may_follow(namespace, repo, private), expected);
    }

    #[rstest]
    #[case::live(&[], "ghcr.io/acme/web:1", &["ghcr.io"], true)]
    #[case::none_live(&[], "ghcr.io/acme/web:1", &[], false)]
    #[case::other_live(&[], "evil.example/acme/web:1", &["ghcr.io", "docker.io"], false)]
    #[case::hub(&[], "nginx", &["docker.io"], true)]
    #[case::other_port(&[], "localhost:5001/web", &["localhost:5000"], false)]
    #[case::host(&["ghcr.io"], "ghcr.io/acme/web:1", &[], true)]
    #[case::host_replaces_live(&["ghcr.io"], "docker.io/acme/web", &["docker.io"], false)]
    #[case::path(&["ghcr.io/acme"], "ghcr.io/acme/web", &[], true)]
    #[case::whole_path(&["ghcr.io/acme/web"], "ghcr.io/acme/web:1", &[], true)]
    #[case::other_path(&["ghcr.io/acme"], "ghcr.io/evil/web", &[], false)]
    #[case::part_of_a_word(&["ghcr.io/acme"], "ghcr.io/acme-evil/web", &[], false)]
    #[case::hub_path(&["docker.io/library"], "nginx:1", &[], true)]
    #[case::hub_by_another_name(&["index.docker.io"], "acme/web", &[], true)]
    #[case::capitals(&["GHCR.io"], "ghcr.io/acme/web", &[], true)]
    #[case::port(&["registry.corp:5000"], "registry.corp:5000/web", &[], true)]
    #[case::no_port(&["registry.corp"], "registry.corp:5000/web", &[], false)]
    fn only_listed_or_live_registries_may_be_queried(
        #[case] listed: &[&str],
        #[case] image: &str,
        #[case] live: &[&str],
        #[case] expected: bool,
    ) {
        let allow = AllowRules::new(true, Vec::new(), rules(listed));
        let image = Image::parse(image).unwrap();
        let live = live.iter().copied();
        assert_eq!(allow.may_query(image.registry(), image.repository(), live), expected);
    }

    #[rstest]
    #[case::no_list(&[], "evil.example/acme/web:1", true)]
    #[case::host(&["ghcr.io"], "ghcr.io/acme/web:1", true)]
    #[case::other_host(&["ghcr.io"], "evil.example/acme/web:1", false)]
    #[case::path(&["ghcr.io/acme"], "ghcr.io/acme/web:1", true)]
    #[case::other_path(&["ghcr.io/acme"], "ghcr.io/evil/web:1", false)]
    #[case::no_image(&["ghcr.io"], "[::1]:5000/web", false)]
    fn only_images_from_listed_registries_may_run(
        #[case] listed: &[&str],
        #[case] image: &str,
        #[case] expected: bool,
    ) {
        let allow = AllowRules::new(true, Vec::new(), rules(listed));
        assert_eq!(allow.may_run(image), expected);
    }
}
