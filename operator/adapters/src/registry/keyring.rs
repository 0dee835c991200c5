//! Selects the credentials that a kubelet would try for an image, in the same order.
//!
//! The rules are those of `k8s.io/kubernetes/pkg/credentialprovider`, with one exception. The
//! kubelet treats a key's path as a plain prefix, so `ghcr.io/org` also matches `ghcr.io/org-evil`.
//! Here the prefix must end at a slash.

use k8s_openapi::api::core::v1::{PodSpec, ServiceAccount};

use super::{Image, PullCredential, PullSecret};

/// The credentials of all pull secrets of a pod.
#[derive(Debug, Default)]
pub struct Keyring {
    /// Most specific key first. Each key's credentials are in the order of their Secrets.
    index: Vec<(Key, Vec<PullCredential>)>,
}

impl Keyring {
    /// `secrets` must be in the order of [`Keyring::secrets`].
    pub fn new(secrets: impl IntoIterator<Item = PullSecret>) -> Self {
        let mut index: Vec<(Key, Vec<PullCredential>)> = Vec::new();
        for (text, credential) in secrets.into_iter().flat_map(|secret| secret.entries) {
            // Like the kubelet, ignore invalid keys.
            let Some(key) = Key::parse(&text) else { continue };
            match index.iter_mut().find(|(other, _)| *other == key) {
                Some((_, credentials)) => credentials.push(credential),
                None => index.push((key, vec![credential])),
            }
        }
        index.sort_by(|(left, _), (right, _)| right.text.cmp(&left.text));
        Self { index }
    }

    /// Returns the names of a pod's pull secrets, which are in the pod's namespace. If the pod
    /// names none, they are those of its ServiceAccount, which admission would copy into the pod.
    /// Callers skip missing Secrets, as the kubelet does.
    pub fn secrets(pod: &PodSpec, account: Option<&ServiceAccount>) -> Vec<String> {
        let mut references = pod.image_pull_secrets.as_deref().unwrap_or_default();
        if references.is_empty()
            && let Some(account) = account
        {
            references = account.image_pull_secrets.as_deref().unwrap_or_default();
        }
        let names = references.iter().map(|reference| reference.name.clone());
        names.filter(|name| !name.is_empty()).collect()
    }

    /// Returns the credentials to try for an image, in order. An empty list means anonymous access.
    pub fn lookup(&self, image: &Image) -> Vec<PullCredential> {
        let registry = image.registry();
        let path = format!("/{}", image.repository());
        let matching: Vec<_> = self
            .index
            .iter()
            .filter(|(key, _)| key.matches(registry, &path))
            .flat_map(|(_, credentials)| credentials.clone())
            .collect();

        // `docker login` writes this key for Docker Hub.
        if matching.is_empty() && matches!(registry, "docker.io" | "index.docker.io") {
            let default = self.index.iter().find(|(key, _)| key.text == "index.docker.io");
            return default.map(|(_, credentials)| credentials.clone()).unwrap_or_default();
        }
        matching
    }
}

/// A key of a pull secret: `HOST[:PORT][/PATH]`. The host's labels may contain `*`.
#[derive(Debug, PartialEq, Eq)]
struct Key {
    text: String,
    host: String,
    port: Option<String>,
    path: String,
}

impl Key {
    fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
        let rest = rest.unwrap_or(text);
        let rest = rest.split(['?', '#']).next()?;
        let (authority, path) = match rest.find('/') {
            Some(at) => rest.split_at(at),
            None => (rest, ""),
        };

        let authority = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
        let authority = authority.to_ascii_lowercase();

        // The kubelet ignores a leading API version, as in `https://index.docker.io/v1/`.
        let has_api_version = path.starts_with("/v1/") || path.starts_with("/v2/");
        let path = if has_api_version { path.get("/v1".len()..).unwrap_or(path) } else { path };
        let path = if path == "/" { "" } else { path };

        let is_valid = |byte: u8| byte.is_ascii_graphic() && !b"[]\\^`".contains(&byte);
        if authority.is_empty() || !authority.bytes().all(is_valid) {
            return None;
        }
        let (host, port) = split_port(&authority);
        if port.is_some_and(|port| !port.bytes().all(|byte| byte.is_ascii_digit())) {
            return None;
        }

        Some(Self {
            text: format!("{authority}{path}"),
            host: host.to_owned(),
            port: port.map(str::to_owned),
            path: path.to_owned(),
        })
    }

    fn matches(&self, registry: &str, path: &str) -> bool {
        let (host, port) = split_port(registry);
        self.port.as_deref() == port
            && self.host.split('.').count() == host.split('.').count()
            && self
                .host
                .split('.')
                .zip(host.split('.'))
                .all(|(glob, label)| label_matches(glob, label))
            && self.covers_path(path)
    }

    fn covers_path(&self, path: &str) -> bool {
        path.strip_prefix(self.path.as_str()).is_some_and(|rest| {
            rest.is_empty() || rest.starts_with('/') || self.path.ends_with('/')
        })
    }
}

fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    }
}

/// Whether a DNS label matches a pattern in which `*` matches any text.
fn label_matches(glob: &str, label: &str) -> bool {
    let Some((head, mut rest)) = glob.split_once('*') else { return glob == label };
    let Some(mut label) = label.strip_prefix(head) else { return false };
    while let Some((part, after)) = rest.split_once('*') {
        let Some(at) = label.find(part) else { return false };
        label = label.get(at + part.len()..).unwrap_or_default();
        rest = after;
    }
    label.ends_with(rest)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::LocalObjectReference;
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    fn keyring(secrets: &[&[(&str, &str)]]) -> Keyring {
        Keyring::new(secrets.iter().enumerate().map(|(number, entries)| {
            PullSecret {
                entries: entries
                    .iter()
                    .map(|(key, user)| {
                        let secret = format!("s{number}");
                        ((*key).to_owned(), PullCredential::new(secret, *user, "password"))
                    })
                    .collect(),
            }
        }))
    }

    fn users(keyring: &Keyring, image: &str) -> String {
        let credentials = keyring.lookup(&Image::parse(image).unwrap());
        credentials.iter().map(PullCredential::username).collect::<Vec<_>>().join(" ")
    }

    #[rstest]
    #[case::host("ghcr.io", "ghcr.io/acme/web", true)]
    #[case::other_host("ghcr.io", "quay.io/acme/web", false)]
    #[case::scheme("https://ghcr.io", "ghcr.io/acme/web", true)]
    #[case::plain_scheme("http://ghcr.io", "ghcr.io/acme/web", true)]
    #[case::slash("ghcr.io/", "ghcr.io/acme/web", true)]
    #[case::v1("https://ghcr.io/v1/", "ghcr.io/acme/web", true)]
    #[case::v2("https://ghcr.io/v2/", "ghcr.io/acme/web", true)]
    #[case::v2_and_path("https://ghcr.io/v2/acme", "ghcr.io/acme/web", true)]
    #[case::v1_without_slash("https://ghcr.io/v1", "ghcr.io/acme/web", false)]
    #[case::capitals("GHCR.io", "ghcr.io/acme/web", true)]
    #[case::path("ghcr.io/acme", "ghcr.io/acme/web", true)]
    #[case::path_slash("ghcr.io/acme/", "ghcr.io/acme/web", true)]
    #[case::whole_path("ghcr.io/acme/web", "ghcr.io/acme/web", true)]
    #[case::longer_path("ghcr.io/acme/web/x", "ghcr.io/acme/web", false)]
    #[case::not_at_a_slash("ghcr.io/acme", "ghcr.io/acme-evil/web", false)]
    #[case::not_at_a_slash_either("ghcr.io/acme/we", "ghcr.io/acme/web", false)]
    #[case::other_path("ghcr.io/other", "ghcr.io/acme/web", false)]
    #[case::port("registry.test:5000", "registry.test:5000/web", true)]
    #[case::no_port("registry.test", "registry.test:5000/web", false)]
    #[case::port_only("registry.test:5000", "registry.test/web", false)]
    #[case::port_443("registry.test:443", "registry.test/web", false)]
    #[case::glob("*.azurecr.io", "acme.azurecr.io/web", true)]
    #[case::glob_within("ac*e.azurecr.io", "acme.azurecr.io/web", true)]
    #[case::glob_two_labels("*.azurecr.io", "a.b.azurecr.io/web", false)]
    #[case::glob_no_label("*.azurecr.io", "azurecr.io/web", false)]
    #[case::glob_each_label("*.*.io", "acme.azurecr.io/web", true)]
    #[case::glob_other("*.azurecr.io", "azurecr.io.evil.test/web", false)]
    #[case::no_glob_in_path("ghcr.io/*", "ghcr.io/acme/web", false)]
    #[case::suffix("cr.io", "ghcr.io/acme/web", false)]
    #[case::prefix("ghcr.io", "ghcr.io.evil.test/acme/web", false)]
    #[case::user("https://me@ghcr.io", "ghcr.io/acme/web", true)]
    #[case::empty("", "ghcr.io/acme/web", false)]
    #[case::no_host("/acme", "ghcr.io/acme/web", false)]
    #[case::blank("ghcr.io ", "ghcr.io/acme/web", false)]
    #[case::bad_port("ghcr.io:x", "ghcr.io/acme/web", false)]
    #[case::hub("docker.io", "nginx", true)]
    #[case::hub_index("index.docker.io", "nginx", true)]
    #[case::hub_v1("https://index.docker.io/v1/", "nginx", true)]
    #[case::hub_written_out("https://index.docker.io/v1/", "docker.io/acme/web", true)]
    #[case::hub_path("docker.io/acme", "acme/web", true)]
    #[case::hub_registry_1("registry-1.docker.io", "nginx", false)]
    #[case::hub_is_no_other("https://index.docker.io/v1/", "ghcr.io/acme/web", false)]
    fn a_key_matches_an_image_as_for_the_kubelet(
        #[case] key: &str,
        #[case] image: &str,
        #[case] is_match: bool,
    ) {
        let users = users(&keyring(&[&[(key, "u")]]), image);
        assert_eq!(users, if is_match { "u" } else { "" });
    }

    #[test]
    fn more_specific_keys_come_first_and_all_that_match_are_tried() {
        let keyring = keyring(&[
            &[("ghcr.io", "host"), ("ghcr.io/acme", "org"), ("ghcr.io/acme/web", "image")],
            &[("ghcr.io/acme", "second"), ("*.io", "glob"), ("quay.io", "other")],
        ]);
        assert_eq!(users(&keyring, "ghcr.io/acme/web"), "image org second host glob");
        assert_eq!(users(&keyring, "ghcr.io/acme/api"), "org second host glob");
        assert_eq!(users(&keyring, "ghcr.io/other/x"), "host glob");
    }

    #[test]
    fn spellings_of_the_same_key_are_merged() {
        let keyring = keyring(&[&[("https://ghcr.io", "a")], &[("ghcr.io/v2/", "b")]]);
        assert_eq!(users(&keyring, "ghcr.io/acme/web"), "a b");
    }

    #[test]
    fn docker_hubs_default_key_applies_only_if_no_other_matches() {
        let keyring = keyring(&[&[("https://index.docker.io/v1/", "hub"), ("docker.io/a", "a")]]);
        assert_eq!(users(&keyring, "a/web"), "a");
        assert_eq!(users(&keyring, "b/web"), "hub");
    }

    #[rstest]
    #[case::pod(&["a", "b"], Some(vec!["c"]), &["a", "b"])]
    #[case::account(&[], Some(vec!["c", "d"]), &["c", "d"])]
    #[case::neither(&[], None, &[])]
    #[case::empty_names(&["", "a"], Some(vec!["c"]), &["a"])]
    #[case::only_an_empty_name(&[""], Some(vec!["c"]), &[])]
    fn the_accounts_secrets_count_only_where_the_pod_names_none(
        #[case] pod: &[&str],
        #[case] account: Option<Vec<&str>>,
        #[case] expected: &[&str],
    ) {
        let list = |names: &[&str]| {
            let names = names.iter().map(|name| LocalObjectReference { name: (*name).to_owned() });
            Some(names.collect())
        };
        let pod = PodSpec { image_pull_secrets: list(pod), ..PodSpec::default() };
        let account = account.map(|names| ServiceAccount {
            image_pull_secrets: list(&names),
            ..ServiceAccount::default()
        });
        assert_eq!(Keyring::secrets(&pod, account.as_ref()), expected);
    }

    proptest! {
        #[test]
        fn any_key_is_parsed_or_ignored(key in "\\PC{0,40}") {
            let _ = users(&keyring(&[&[(&key, "u")]]), "ghcr.io/acme/web");
        }

        #[test]
        fn a_host_without_a_glob_matches_no_other_host(
            host in "[a-z]{1,8}(\\.[a-z]{1,8}){1,3}",
            other in "[a-z]{1,8}(\\.[a-z]{1,8}){1,3}",
        ) {
            prop_assume!(host != other);
            prop_assert_eq!(users(&keyring(&[&[(&host, "u")]]), &format!("{other}/a/b")), "");
        }
    }
}
