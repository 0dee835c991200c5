//! Selects the credentials that a kubelet would try for an image, in the same order.
//!
//! The rules are those of `k8s.io/kubernetes/pkg/credentialprovider`, with one exception. The
//! kubelet treats a key's path as a plain prefix, so `ghcr.io/org` also matches `ghcr.io/org-evil`.
//! Here the prefix must end at a slash.

use k8s_openapi::api::core::v1::{PodSpec, ServiceAccount};

use super::{Image, PullCredential, PullSecret, pull_secret::SecretEntry};

/// The credentials of all pull secrets of a pod.
#[derive(Debug, Default)]
pub struct Keyring {
    /// The most specific key comes first.
    entries: Vec<KeyringEntry>,
}

#[derive(Debug)]
struct KeyringEntry {
    key: RegistryKey,
    /// In the order of their Secrets.
    credentials: Vec<PullCredential>,
}

impl Keyring {
    /// Collects the credentials of `secrets`, which must be in the order of
    /// [`Keyring::secret_names`].
    pub fn new(secrets: impl IntoIterator<Item = PullSecret>) -> Self {
        let mut entries: Vec<KeyringEntry> = Vec::new();
        for secret_entry in secrets.into_iter().flat_map(|secret| secret.entries) {
            let SecretEntry { key, credential } = secret_entry;
            // Like the kubelet, ignore invalid keys.
            let Some(key) = RegistryKey::parse(&key) else { continue };
            match entries.iter_mut().find(|entry| entry.key == key) {
                Some(entry) => entry.credentials.push(credential),
                None => entries.push(KeyringEntry { key, credentials: vec![credential] }),
            }
        }

        // In reverse order, `ghcr.io/acme` comes before its prefix `ghcr.io`.
        entries.sort_by(|left, right| right.key.text.cmp(&left.key.text));
        Self { entries }
    }

    /// Returns the names of a pod's pull secrets, which are in the pod's namespace. If the pod
    /// names none, they are those of its ServiceAccount, which admission would copy into the pod.
    /// Callers skip missing Secrets, as the kubelet does.
    pub fn secret_names(pod: &PodSpec, account: Option<&ServiceAccount>) -> Vec<String> {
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
            .entries
            .iter()
            .filter(|entry| entry.key.matches(registry, &path))
            .flat_map(|entry| entry.credentials.clone())
            .collect();

        // `docker login` writes this key for Docker Hub.
        if matching.is_empty() && matches!(registry, "docker.io" | "index.docker.io") {
            let default = self.entries.iter().find(|entry| entry.key.text == "index.docker.io");
            return default.map(|entry| entry.credentials.clone()).unwrap_or_default();
        }
        matching
    }
}

/// A key of a pull secret: `HOST[:PORT][/PATH]`. The host's labels may contain `*`.
#[derive(Debug, PartialEq, Eq)]
struct RegistryKey {
    /// The whole key, without a scheme and an API version.
    text: String,
    host: String,
    port: Option<String>,
    path: String,
}

impl RegistryKey {
    fn parse(text: &str) -> Option<Self> {
        let without_scheme =
            text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or(text);
        let without_query = without_scheme.split(['?', '#']).next()?;
        let path_start = without_query.find('/').unwrap_or(without_query.len());
        let (authority, path) = without_query.split_at(path_start);
        let path = normalize_path(path);

        let without_user = authority.rsplit('@').next()?;
        let authority = without_user.to_ascii_lowercase();
        if authority.is_empty() || !authority.bytes().all(is_allowed_in_host) {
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
        self.port.as_deref() == port && self.matches_host(host) && self.covers_path(path)
    }

    /// Whether `host` matches the key's pattern. A `*` never spans a dot, so both must have the
    /// same number of labels.
    fn matches_host(&self, host: &str) -> bool {
        let globs = self.host.split('.');
        let labels = host.split('.');
        globs.clone().count() == labels.clone().count()
            && globs.zip(labels).all(|(glob, label)| label_matches(glob, label))
    }

    fn covers_path(&self, path: &str) -> bool {
        let Some(rest) = path.strip_prefix(self.path.as_str()) else { return false };
        rest.is_empty() || rest.starts_with('/') || self.path.ends_with('/')
    }
}

/// Like the kubelet, ignores a leading API version, as in `https://index.docker.io/v1/`.
fn normalize_path(path: &str) -> &str {
    let path = match path.strip_prefix("/v1").or_else(|| path.strip_prefix("/v2")) {
        Some(rest) if rest.starts_with('/') => rest,
        _ => path,
    };
    if path == "/" { "" } else { path }
}

/// The kubelet parses a key as a URL, in whose host Go rejects a backslash, `^` and a backtick.
/// Brackets would enclose an IPv6 address or a class of characters, which Belay does not match.
fn is_allowed_in_host(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"[]\\^`".contains(&byte)
}

fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (authority, None),
    }
}

/// Whether a DNS label matches a pattern in which `*` matches any text.
fn label_matches(glob: &str, label: &str) -> bool {
    let Some((prefix, mut glob)) = glob.split_once('*') else { return glob == label };
    let Some(mut label) = label.strip_prefix(prefix) else { return false };

    // Match each text between two stars as early as possible.
    while let Some((literal, rest_of_glob)) = glob.split_once('*') {
        let Some((_, rest_of_label)) = label.split_once(literal) else { return false };
        label = rest_of_label;
        glob = rest_of_glob;
    }
    label.ends_with(glob)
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
                        let credential = PullCredential::new(secret, *user, "password");
                        SecretEntry { key: (*key).to_owned(), credential }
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
        assert_eq!(Keyring::secret_names(&pod, account.as_ref()), expected);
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
