//! The identities that tests use with the API server, and their kubeconfigs.

use serde_json::{Value, json};

use super::pki::Identified;

/// How a client authenticates.
#[derive(Debug, Clone)]
pub enum Credential {
    /// A client certificate.
    Certificate(Identified),
    /// A bearer token, for example of a ServiceAccount.
    Token(String),
    /// A user entry copied from an existing kubeconfig.
    Entry(Value),
}

/// The user that a kubeconfig impersonates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Impersonation {
    pub user: String,
    /// UID, if one is to be sent.
    pub uid: Option<String>,
    pub groups: Vec<String>,
}

/// The content of a kubeconfig.
#[derive(Debug, Clone)]
pub struct Access {
    /// Base URL of the API server.
    pub server: String,
    /// The CA as PEM, or empty to use the system's.
    pub authority: String,
    pub credential: Credential,
    /// The user to impersonate.
    pub act_as: Option<Impersonation>,
    /// Namespace of the context.
    pub namespace: String,
}

impl Access {
    /// Returns JSON, which is valid YAML, so every tool can read it.
    pub fn kubeconfig(&self) -> Value {
        let encode = |pem: &str| base64(pem.as_bytes());
        let mut user = match &self.credential {
            Credential::Certificate(identity) => json!({
                "client-certificate-data": encode(&identity.certificate),
                "client-key-data": encode(&identity.key),
            }),
            Credential::Token(token) => json!({ "token": token }),
            Credential::Entry(entry) => entry.clone(),
        };

        if let Some(impersonated) = &self.act_as {
            user["as"] = json!(impersonated.user);
            if let Some(uid) = &impersonated.uid {
                user["as-uid"] = json!(uid);
            }
            if !impersonated.groups.is_empty() {
                user["as-groups"] = json!(impersonated.groups);
            }
        }

        let mut cluster = json!({ "server": self.server });
        if !self.authority.is_empty() {
            cluster["certificate-authority-data"] = json!(encode(&self.authority));
        }

        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "testbed",
            "clusters": [{ "name": "testbed", "cluster": cluster }],
            "users": [{ "name": "testbed", "user": user }],
            "contexts": [{ "name": "testbed", "context": {
                "cluster": "testbed", "user": "testbed", "namespace": self.namespace,
            }}],
        })
    }
}

/// Kubeconfigs use standard base64.
fn base64(bytes: &[u8]) -> String {
    serde_json::to_value(k8s_openapi::ByteString(bytes.to_vec()))
        .ok()
        .and_then(|value| value.as_str().map(str::to_owned))
        .unwrap_or_default()
}

/// Decodes standard base64.
pub(super) fn from_base64(text: &str) -> Result<Vec<u8>, serde_json::Error> {
    serde_json::from_value::<k8s_openapi::ByteString>(json!(text)).map(|bytes| bytes.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impersonation_is_written_to_the_user_entry() {
        let access = Access {
            server: "https://127.0.0.1:1".into(),
            authority: "ca".into(),
            credential: Credential::Token("t".into()),
            act_as: Some(Impersonation {
                user: "alice".into(),
                uid: Some("7".into()),
                groups: vec!["dev".into()],
            }),
            namespace: "shop".into(),
        };
        let user = access.kubeconfig()["users"][0]["user"].clone();
        assert_eq!(user, json!({"token": "t", "as": "alice", "as-uid": "7", "as-groups": ["dev"]}));
    }

    #[test]
    fn certificates_are_encoded() {
        assert_eq!(base64(b"ca\n"), "Y2EK");
    }
}
