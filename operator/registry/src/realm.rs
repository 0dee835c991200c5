//! Decides whether a token may be fetched from the realm that a registry names.
//!
//! The registry chooses the realm, and Belay sends the credential there. A faulty or hostile
//! response could otherwise hand a pull secret to any host.

use reqwest::Url;

use super::{HostPolicy, HostRefusal, hosts::have_same_owner};

/// Why no token is fetched from a realm.
#[derive(Debug)]
pub(crate) enum RealmError {
    /// The realm does not belong to the registry, so it must not get the credential.
    OtherOwner,
    /// The host policy forbids the realm.
    NotAllowed(HostRefusal),
}

/// Checks the realm that a registry names against the host policy. To receive a credential, the
/// realm must also be on the registry's host, in its registrable domain, or listed in the
/// configuration. An anonymous request has nothing to leak, so any allowed host will do.
pub(crate) fn check(
    hosts: &HostPolicy,
    registry: &Url,
    realm: &Url,
    has_credential: bool,
) -> Result<(), RealmError> {
    if has_credential && !have_same_owner(registry, realm) && !hosts.lists_endpoint(realm) {
        return Err(RealmError::OtherOwner);
    }
    hosts.check(realm).map_err(RealmError::NotAllowed)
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
    fn a_credential_goes_only_to_the_registrys_own_or_a_listed_realm(
        #[case] registry: &str,
        #[case] realm: &str,
        #[case] is_allowed: bool,
    ) {
        let named = ["registry.corp:5000", "http://registry.corp:5001", "auth.other:444"];
        let hosts = HostPolicy::new(named.iter().map(|host| host.parse().unwrap()));
        let result = check(&hosts, &registry.parse().unwrap(), &realm.parse().unwrap(), true);
        assert_eq!(result.is_ok(), is_allowed, "{result:?}");
    }

    #[rstest]
    #[case("https://ghcr.io/token", true)]
    #[case("http://ghcr.io/token", false)]
    #[case("https://127.0.0.1/token", false)]
    fn without_a_credential_any_public_host_may_give_the_token(
        #[case] realm: Url,
        #[case] is_allowed: bool,
    ) {
        let registry = "https://lscr.io".parse().unwrap();
        assert_eq!(check(&HostPolicy::default(), &registry, &realm, false).is_ok(), is_allowed);
    }
}
