//! Validates token realms. The registry chooses the realm, and the credential is sent there.

use reqwest::Url;

use super::{
    HostPolicy, Refusal,
    hosts::{host_and_port, same_owner},
};

/// Checks the realm that a registry names against the host policy. To receive a credential, the
/// realm must also be on the registry's host, in its registrable domain, or listed in the
/// configuration. An anonymous request has nothing to leak, so any allowed host will do.
///
/// # Errors
/// `None` if the realm belongs to someone else, otherwise the host policy's refusal.
pub(crate) fn check(
    hosts: &HostPolicy,
    registry: &Url,
    realm: &Url,
    has_credential: bool,
) -> Result<(), Option<Refusal>> {
    if has_credential && !has_same_owner(registry, realm) && !hosts.lists_endpoint(realm) {
        return Err(None);
    }
    hosts.check(realm).map_err(Some)
}

pub(crate) fn has_same_owner(registry: &Url, realm: &Url) -> bool {
    host_and_port(registry)
        .zip(host_and_port(realm))
        .is_some_and(|(one, other)| same_owner(&one.0, &other.0))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::hub("https://index.docker.io", "https://auth.docker.io/token", true)]
    #[case::same("https://ghcr.io", "https://ghcr.io/token", true)]
    #[case::same_other_port("https://ghcr.io", "https://ghcr.io:8443/token", true)]
    #[case::parent("https://registry.gitlab.com", "https://gitlab.com/jwt/auth", true)]
    #[case::sibling("https://registry.acme.co.uk", "https://git.acme.co.uk/jwt/auth", true)]
    #[case::shared_suffix("https://registry.acme.co.uk", "https://evil.co.uk/", false)]
    #[case::shared_hosting("https://a.github.io", "https://b.github.io/", false)]
    #[case::elsewhere("https://ghcr.io", "https://evil.example/token", false)]
    #[case::suffix_trick("https://ghcr.io", "https://notghcr.io/token", false)]
    #[case::prefix_trick("https://ghcr.io", "https://ghcr.io.evil.example/token", false)]
    #[case::plain("https://ghcr.io", "http://ghcr.io/token", false)]
    #[case::user("https://ghcr.io", "https://a@ghcr.io/token", false)]
    #[case::loopback("https://ghcr.io", "https://127.0.0.1/token", false)]
    #[case::metadata("https://8.8.8.8", "https://169.254.169.254/token", false)]
    #[case::same_private("https://10.0.0.1", "https://10.0.0.1/token", false)]
    #[case::neighbour("https://8.8.8.8", "https://8.8.4.4/token", false)]
    #[case::no_web("https://ghcr.io", "file:///etc/passwd", false)]
    #[case::named("https://registry.corp:5000", "https://auth.other:444/token", true)]
    #[case::named_other_port("https://registry.corp:5000", "https://auth.other/token", false)]
    #[case::named_plain("http://registry.corp:5001", "http://registry.corp:5001/token", true)]
    #[case::plain_is_for_one_port("http://registry.corp:5001", "http://registry.corp:80/t", false)]
    fn a_realm_is_the_registrys_own_or_one_that_is_named(
        #[case] registry: &str,
        #[case] realm: &str,
        #[case] good: bool,
    ) {
        let named = ["registry.corp:5000", "http://registry.corp:5001", "auth.other:444"];
        let hosts = HostPolicy::new(named.iter().map(|it| it.parse().unwrap()));
        let found = check(&hosts, &registry.parse().unwrap(), &realm.parse().unwrap(), true);
        assert_eq!(found.is_ok(), good, "{found:?}");
    }

    #[rstest]
    #[case("https://ghcr.io/token", true)]
    #[case("http://ghcr.io/token", false)]
    #[case("https://127.0.0.1/token", false)]
    fn without_a_credential_any_public_host_may_give_the_token(
        #[case] realm: Url,
        #[case] good: bool,
    ) {
        let registry = "https://lscr.io".parse().unwrap();
        assert_eq!(check(&HostPolicy::default(), &registry, &realm, false).is_ok(), good);
    }
}
