//! The environment variables that give Helm's flags their defaults, and those that Helm sets for a
//! plugin.

use std::path::PathBuf;

use belay_connect::helm_record::{StorageDriver, UnsupportedDriver};

use super::{KubeFlags, Secret, parse_bool};

/// Helm's environment variables, which are the same in Helm 3 and 4. An empty one counts as unset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Environment {
    /// `HELM_NAMESPACE` and `HELM_KUBE…`. Paths are relative to Helm's working directory, which is
    /// also ours.
    pub kube: KubeFlags,
    /// `HELM_DRIVER`, or the reason why that driver's records cannot be read.
    pub driver: Result<StorageDriver, UnsupportedDriver>,
    /// `HELM_PLUGIN_NAME`. Helm 4 sets it for a post-renderer. Under Helm 3 it is set only if a
    /// plugin started Helm.
    pub plugin_name: Option<String>,
}

pub fn read(variable: &dyn Fn(&str) -> Option<String>) -> Environment {
    let non_empty = |name| variable(name).filter(|value| !value.is_empty());
    let groups = variable("HELM_KUBEASGROUPS").unwrap_or_default();
    let groups = groups.trim_matches([',', ' ']);

    let kube = KubeFlags {
        // `KUBECONFIG` is a list of files. It is read later, unless a flag names a file.
        kubeconfig: None,
        namespace: non_empty("HELM_NAMESPACE"),
        kube_context: non_empty("HELM_KUBECONTEXT"),
        kube_apiserver: non_empty("HELM_KUBEAPISERVER"),
        kube_ca_file: non_empty("HELM_KUBECAFILE").map(PathBuf::from),
        kube_as_user: non_empty("HELM_KUBEASUSER"),
        // Like Helm, keep spaces around the inner commas.
        kube_as_group: match groups {
            "" => Vec::new(),
            groups => groups.split(',').map(str::to_owned).collect(),
        },
        kube_token: non_empty("HELM_KUBETOKEN").map(Secret::from),
        kube_tls_server_name: non_empty("HELM_KUBETLS_SERVER_NAME"),
        kube_insecure_skip_tls_verify: non_empty("HELM_KUBEINSECURE_SKIP_TLS_VERIFY")
            .is_some_and(|value| parse_bool(&value) == Some(true)),
    };
    Environment {
        kube,
        driver: StorageDriver::from_variable(non_empty("HELM_DRIVER").as_deref()),
        plugin_name: non_empty("HELM_PLUGIN_NAME"),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn read_from(variables: &[(&str, &str)]) -> Environment {
        read(&|name| {
            let variable = variables.iter().find(|(key, _)| *key == name);
            variable.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn every_variable_sets_its_own_field() {
        let expected = Environment {
            kube: KubeFlags {
                kubeconfig: None,
                namespace: Some("shop".into()),
                kube_context: Some("prod".into()),
                kube_apiserver: Some("https://prod:6443".into()),
                kube_ca_file: Some("certs/ca.pem".into()),
                kube_as_user: Some("deployer".into()),
                kube_as_group: vec!["ops".into(), "dev".into()],
                kube_token: Some("hunter2".to_owned().into()),
                kube_tls_server_name: Some("kube.example.com".into()),
                kube_insecure_skip_tls_verify: true,
            },
            driver: Ok(StorageDriver::ConfigMap),
            plugin_name: Some("belay".into()),
        };
        let environment = read_from(&[
            ("HELM_NAMESPACE", "shop"),
            ("HELM_KUBECONTEXT", "prod"),
            ("HELM_KUBEAPISERVER", "https://prod:6443"),
            ("HELM_KUBECAFILE", "certs/ca.pem"),
            ("HELM_KUBEASUSER", "deployer"),
            ("HELM_KUBEASGROUPS", "ops,dev"),
            ("HELM_KUBETOKEN", "hunter2"),
            ("HELM_KUBETLS_SERVER_NAME", "kube.example.com"),
            ("HELM_KUBEINSECURE_SKIP_TLS_VERIFY", "true"),
            ("HELM_DRIVER", "configmap"),
            ("HELM_PLUGIN_NAME", "belay"),
        ]);
        assert_eq!(environment, expected);
        assert!(!format!("{environment:?}").contains("hunter2"));
    }

    #[test]
    fn an_empty_variable_counts_as_unset() {
        let empty = read(&|_| Some(String::new()));
        assert_eq!(empty, read(&|_| None));
        assert_eq!(empty.driver, Ok(StorageDriver::Secret));
    }

    #[rstest]
    #[case("a", &["a"])]
    #[case("a,b", &["a", "b"])]
    #[case(", a,, b ,", &["a", "", " b"])]
    #[case(" , ", &[])]
    fn groups_are_split_at_commas_as_in_helm(#[case] variable: &str, #[case] groups: &[&str]) {
        assert_eq!(read_from(&[("HELM_KUBEASGROUPS", variable)]).kube.kube_as_group, groups);
    }

    #[rstest]
    #[case("1", true)]
    #[case("T", true)]
    #[case("True", true)]
    #[case("tRUE", false)]
    #[case("yes", false)]
    #[case("0", false)]
    fn a_value_that_is_not_a_boolean_counts_as_false(
        #[case] variable: &str,
        #[case] expected: bool,
    ) {
        let environment = read_from(&[("HELM_KUBEINSECURE_SKIP_TLS_VERIFY", variable)]);
        assert_eq!(environment.kube.kube_insecure_skip_tls_verify, expected);
    }

    #[rstest]
    #[case("secrets", Some(StorageDriver::Secret))]
    #[case("configmaps", Some(StorageDriver::ConfigMap))]
    #[case("sql", None)]
    #[case("Secret", None)]
    fn drivers_have_helms_names(#[case] variable: &str, #[case] driver: Option<StorageDriver>) {
        assert_eq!(read_from(&[("HELM_DRIVER", variable)]).driver.ok(), driver);
    }
}
