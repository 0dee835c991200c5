//! The failures that the user can do something about.

use belay_connect::{error_chain, is_unknown_authority};
use belay_registry::{HostRefusal, Image, RegistryError, RequestKind, belongs_to_registry};
use jiff::{SignedDuration, Timestamp};

/// A registry that refuses manifests for longer than this has a quota, and not only a rate limit.
const MAX_PAUSE: SignedDuration = SignedDuration::from_mins(30);

/// Each `host` is `HOST[:PORT]`. The variants are in the order in which they are printed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// Why a credential could not be read.
    UnreadLogin(String),
    /// The registry has refused a password from this source, whatever the repository.
    RefusedLogin {
        registry: String,
        source: String,
        status: u16,
    },
    /// The registry has accepted no credential.
    NeedsLogin {
        registry: String,
    },
    UnknownAuthority,
    /// The proxy has answered 407 for this host, which has no port.
    RefusedProxyPassword {
        host: String,
    },
    /// The registry allows no more pulls for a long time.
    UsedUpPulls {
        registry: String,
        is_anonymous: bool,
    },
    /// A connection has failed, which may be a proxy's fault.
    NoConnection,
    /// The registry, or a host in its domain, has a private address.
    PrivateHost {
        host: String,
    },
    /// The host answers only without TLS, or the registry sends requests to it that way.
    PlainHttp {
        host: String,
    },
    /// The registry sends requests to a host of somebody else.
    ForeignHost {
        host: String,
        registry: String,
        is_token_server: bool,
    },
    LinkLocal {
        host: String,
    },
}

impl Obstacle {
    pub(super) fn from_error(error: &RegistryError, image: &Image) -> Option<Self> {
        let foreign = |host: &str, is_token_server| Self::ForeignHost {
            host: host.to_owned(),
            registry: image.registry().to_owned(),
            is_token_server,
        };

        match error {
            RegistryError::RealmRefused { realm, .. } => Some(foreign(realm, true)),
            RegistryError::NotAllowed { host, kind, refusal } => {
                let host = host.clone();
                Some(match refusal {
                    HostRefusal::InvalidUrl => return None,
                    _ if refusal.is_link_local() => Self::LinkLocal { host },
                    HostRefusal::NoTls { .. } => Self::PlainHttp { host },
                    _ if belongs_to_registry(&host, image.registry()) => Self::PrivateHost { host },
                    _ => foreign(&host, *kind == RequestKind::Token),
                })
            }
            RegistryError::ProxyRefusedPassword(refusal) => {
                Some(Self::RefusedProxyPassword { host: refusal.host.clone() })
            }
            RegistryError::Throttled { is_anonymous, .. } if are_pulls_used_up(error) => {
                let registry = image.registry().to_owned();
                Some(Self::UsedUpPulls { registry, is_anonymous: *is_anonymous })
            }
            RegistryError::Transport { .. } if is_unknown_authority(error) => {
                Some(Self::UnknownAuthority)
            }
            // That is how rustls describes an answer in plain HTTP.
            RegistryError::Transport { host, .. }
                if error_chain(error).contains("InvalidContentType") =>
            {
                Some(Self::PlainHttp { host: host.clone() })
            }
            RegistryError::Transport { .. } => Some(Self::NoConnection),
            _ => None,
        }
    }
}

fn are_pulls_used_up(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Throttled { kind: RequestKind::Manifest, until, .. }
        if until.duration_since(Timestamp::now()) > MAX_PAUSE)
}

/// Describes a failure in the same words for each repository of `registry`. People read it beside
/// that name, so a failed connection names only another host.
pub(super) fn describe(error: &RegistryError, registry: &str) -> String {
    match error {
        RegistryError::NotAllowed { refusal, .. } => refusal.to_string(),
        RegistryError::RealmRefused { realm, .. } => {
            format!("its token server {realm} does not belong to the registry")
        }
        RegistryError::Throttled { .. } if are_pulls_used_up(error) => {
            "its pulls are used up".to_owned()
        }
        RegistryError::Throttled { host, .. } => {
            format!("{host} limits the rate; try again later, or allow more time with --timeout")
        }
        RegistryError::ProxyRefusedPassword(refusal) => format!("{refusal} for {}", refusal.host),
        // The innermost cause is the one that a person can act on.
        RegistryError::Transport { host, source, .. } => {
            let causes = std::iter::successors(Some(source as &dyn std::error::Error), |cause| {
                cause.source()
            });
            let cause = causes.last().unwrap_or(source);
            if host == registry { cause.to_string() } else { format!("ask {host}: {cause}") }
        }
        RegistryError::Deadline { host, seconds } if host == registry => {
            format!("no whole answer within {seconds} s")
        }
        _ => error_chain(error),
    }
}

#[cfg(test)]
mod tests {
    use belay_registry::HostPolicy;
    use rstest::rstest;

    use super::*;

    /// The policy only judges the URL, so nothing is sent.
    #[rstest]
    #[case::registry("10.0.0.7:5000", "https://10.0.0.7:5000", "PrivateHost")]
    #[case::its_token_server("10.0.0.7:5000", "https://10.0.0.7", "PrivateHost")]
    #[case::foreign_token_server("r.example", "https://10.0.0.8", "ForeignHost")]
    #[case::link_local_registry("169.254.10.1", "https://169.254.10.1", "LinkLocal")]
    #[case::link_local_without_tls("r.example", "http://169.254.10.1", "LinkLocal")]
    #[case::without_tls("r.example", "http://auth.r.example", "PlainHttp")]
    fn only_a_registrys_own_private_host_is_harmless_to_allow(
        #[case] registry: &str,
        #[case] url: &str,
        #[case] expected: &str,
    ) {
        let refusal = HostPolicy::default().check(&url.parse().unwrap()).unwrap_err();
        let host = url.split_once("://").unwrap().1.to_owned();
        let error = RegistryError::NotAllowed { host, kind: RequestKind::Token, refusal };

        let image = Image::parse(&format!("{registry}/web")).unwrap();
        let obstacle = format!("{:?}", Obstacle::from_error(&error, &image).unwrap());
        assert!(obstacle.starts_with(expected), "{obstacle}");
    }
}
