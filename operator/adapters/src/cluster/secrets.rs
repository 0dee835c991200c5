//! Reads the image pull secrets of a workload's pods.

use belay_clock::Clock;
use k8s_openapi::api::core::v1::{LocalObjectReference, PodSpec, Secret, ServiceAccount};
use kube::Client;

use super::{
    ErrorClass,
    send::{ApiSender, Namespaced, REQUEST_TIMEOUT},
};
use crate::registry::{Keyring, PullSecret, UnreadableSecret};

/// Why a workload's pull secrets could not be read. It never includes a Secret's content.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// The operator may not read a Secret or ServiceAccount.
    #[error(
        "{operation}: the operator lacks the permission, which a RoleBinding to its role \
         pull-secrets grants"
    )]
    Denied { operation: String },
    /// The request for a Secret or ServiceAccount failed for another reason.
    #[error("{operation}: {category}")]
    Request { operation: String, category: &'static str },
    /// The Secret is not a pull secret that a kubelet could parse.
    #[error("use Secret {namespace}/{}", .source.secret_name())]
    Content { namespace: String, source: UnreadableSecret },
}

/// Returns the credentials that a kubelet would use for a pod in `namespace` with these pull
/// secrets and this ServiceAccount (empty means `default`). Like the kubelet, it skips missing
/// Secrets. It also skips a ServiceAccount that it may not read.
///
/// Nothing is cached, because a Secret can change at any time.
///
/// # Errors
/// [`SecretsError`] if a read fails in any other way, or a Secret is invalid. Going on with the
/// rest would query the registry with fewer credentials than the pod has.
pub async fn read_keyring(
    client: &Client,
    namespace: &str,
    pull_secrets: &[String],
    service_account: &str,
) -> Result<Keyring, SecretsError> {
    // The system's clock will do. It only dates the end of a throttling delay, and `SecretsError`
    // does not keep that.
    let sender = ApiSender::new(client.clone(), Clock::system(), REQUEST_TIMEOUT);

    // `Keyring::secret_names` takes a pod, but reads only its pull secrets.
    let named = pull_secrets.iter().map(|name| LocalObjectReference { name: name.clone() });
    let pod = PodSpec { image_pull_secrets: Some(named.collect()), ..PodSpec::default() };

    let no_account = None;
    // A pod gets the pull secrets of its ServiceAccount only if it names none itself.
    let names_no_secrets = Keyring::secret_names(&pod, no_account).is_empty();
    let account = if names_no_secrets {
        get_service_account(&sender, namespace, service_account).await?
    } else {
        None
    };

    let mut secrets = Vec::new();
    for name in Keyring::secret_names(&pod, account.as_ref()) {
        let Some(secret) = get::<Secret>(&sender, namespace, &name).await? else { continue };
        let secret = PullSecret::from_secret(&secret)
            .map_err(|source| SecretsError::Content { namespace: namespace.to_owned(), source })?;
        secrets.push(secret);
    }
    Ok(Keyring::new(secrets))
}

async fn get_service_account(
    sender: &ApiSender,
    namespace: &str,
    name: &str,
) -> Result<Option<ServiceAccount>, SecretsError> {
    let name = if name.is_empty() { "default" } else { name };
    match get(sender, namespace, name).await {
        // A namespace that does not let the operator read ServiceAccounts can still use public
        // images.
        Err(SecretsError::Denied { .. }) => Ok(None),
        result => result,
    }
}

async fn get<K: Namespaced>(
    sender: &ApiSender,
    namespace: &str,
    name: &str,
) -> Result<Option<K>, SecretsError> {
    // Leave out the cause: a parse error may quote the Secret.
    sender.get_opt(namespace, name).await.map_err(|error| {
        let operation = error.to_string();
        match error.class() {
            ErrorClass::Denied => SecretsError::Denied { operation },
            _ => SecretsError::Request { operation, category: error.category() },
        }
    })
}

#[cfg(test)]
mod tests {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        cluster::fake::{Scripted, Server},
        registry::Image,
    };

    fn secret(name: &str, host: &str) -> Value {
        let auth = json!({ "username": name, "password": "hunter2" });
        content(name, &json!({ "auths": { host: auth } }).to_string())
    }

    fn content(name: &str, text: &str) -> Value {
        json!({
            "metadata": { "name": name }, "type": "kubernetes.io/dockerconfigjson",
            "data": { ".dockerconfigjson": STANDARD.encode(text) },
        })
    }

    async fn read(
        answers: Vec<Scripted>,
        named: &[&str],
        account: &str,
    ) -> (Result<Keyring, SecretsError>, Vec<String>) {
        let server = Server::answering(answers);
        let named: Vec<String> = named.iter().map(ToString::to_string).collect();
        let keyring = read_keyring(&server.client(), "shop", &named, account).await;
        let lines = server.lines();
        let prefix = "GET /api/v1/namespaces/shop/";
        let short = lines.iter().map(|line| line.strip_prefix(prefix).unwrap().to_owned());
        (keyring, short.collect())
    }

    fn secrets_for(keyring: &Keyring, image: &str) -> Vec<String> {
        let credentials = keyring.lookup(&Image::parse(image).unwrap());
        credentials.iter().map(|credential| credential.secret_name().to_owned()).collect()
    }

    #[tokio::test]
    async fn pull_secrets_are_read_in_order_and_missing_ones_are_skipped() {
        let answers = vec![
            Scripted::ok(&secret("a", "r.example")),
            Scripted::not_found("secrets", "b"),
            Scripted::ok(&secret("c", "r.example")),
        ];
        let (keyring, requests) = read(answers, &["a", "b", "", "c"], "robot").await;
        assert_eq!(requests, ["secrets/a", "secrets/b", "secrets/c"]);
        assert_eq!(secrets_for(&keyring.unwrap(), "r.example/web:1"), ["a", "c"]);
    }

    #[rstest]
    #[case::named("robot", "serviceaccounts/robot")]
    #[case::default("", "serviceaccounts/default")]
    #[tokio::test]
    async fn a_pod_without_pull_secrets_uses_those_of_its_service_account(
        #[case] account: &str,
        #[case] path: &str,
    ) {
        let account_object = json!({ "imagePullSecrets": [{ "name": "a" }] });
        let answers = vec![Scripted::ok(&account_object), Scripted::ok(&secret("a", "r.example"))];
        let (keyring, requests) = read(answers, &[], account).await;
        assert_eq!(requests, [path, "secrets/a"]);
        assert_eq!(secrets_for(&keyring.unwrap(), "r.example/web:1"), ["a"]);
    }

    #[rstest]
    #[case::missing(Scripted::not_found("serviceaccounts", "robot"))]
    #[case::not_granted(Scripted::refusal(403, "Forbidden", "no", json!({ "name": "robot" })))]
    #[tokio::test]
    async fn the_keyring_is_empty_without_a_readable_service_account(#[case] answer: Scripted) {
        let (keyring, requests) = read(vec![answer], &[], "robot").await;
        assert_eq!(requests.len(), 1);
        assert!(secrets_for(&keyring.unwrap(), "r.example/web:1").is_empty());
    }

    #[rstest]
    #[case::forbidden(
        Scripted::refusal(403, "Forbidden", "secrets \"a\" is forbidden", json!({ "name": "a" })),
        "read Secret shop/a: the operator lacks the permission, which a RoleBinding to its role \
         pull-secrets grants"
    )]
    #[case::unavailable(
        Scripted::refusal(503, "", "", json!({})),
        "read Secret shop/a: unavailable"
    )]
    #[case::no_secret(
        Scripted::Response(200, Vec::new(), r#"{"data":{"x":"hunter2!"}}"#.to_owned()),
        "read Secret shop/a: unreadable"
    )]
    #[case::no_pull_secret(Scripted::ok(&content("a", "hunter2")), "use Secret shop/a")]
    #[tokio::test]
    async fn an_unreadable_secret_is_an_error_that_does_not_quote_it(
        #[case] answer: Scripted,
        #[case] expected: &str,
    ) {
        let answers = vec![answer, Scripted::ok(&secret("b", "r.example"))];
        let (keyring, requests) = read(answers, &["a", "b"], "robot").await;
        let error = keyring.unwrap_err();
        assert_eq!(error.to_string(), expected);
        assert_eq!(requests.len(), 1);

        let mut whole = format!("{error:?}");
        let mut source = std::error::Error::source(&error);
        while let Some(cause) = source {
            whole = format!("{whole} {cause} {cause:?}");
            source = cause.source();
        }
        assert!(!whole.contains("hunter2"), "{whole}");
    }
}
