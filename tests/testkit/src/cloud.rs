//! A mock of the token services and private registries of AWS, Google and Azure, on one loopback
//! port.
//!
//! Requests and answers have the shapes of each cloud's API reference and SDK. Every secret here
//! contains [`SECRET`], so that tests can search for it.

use std::{
    collections::BTreeMap,
    fs,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};
use http::{Response, request::Parts};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use crate::{cluster::pki::Authority, https::JsonServer};

/// A registry in a region that does not exist.
pub const ECR: &str = "123456789012.dkr.ecr.xx-test-1.amazonaws.com";
/// Part of every key, token and password.
pub const SECRET: &str = "s3cr3t";
const GET_TOKEN: &str = "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken";

/// The mock's settings and what it has received.
#[derive(Debug, Default)]
pub struct State {
    /// How far its clock is ahead of the machine's.
    pub ahead: SignedDuration,
    /// Each `USER:PASSWORD` that the registry accepts, with its expiry.
    pub logins: BTreeMap<String, Timestamp>,
    /// The paths of the registry's authenticated requests.
    pub authorized: Vec<String>,
    /// Where the repositories `redirect` and `realm` send their clients.
    pub elsewhere: String,
}

/// A running server. Dropping it stops it.
#[derive(Debug)]
pub struct ScriptedCloud {
    pub server: JsonServer,
    state: Arc<Mutex<State>>,
    pod_token: NamedTempFile,
}

impl ScriptedCloud {
    /// With an authority, serves TLS for [`ECR`] and loopback.
    pub fn start(authority: Option<&Authority>) -> anyhow::Result<Self> {
        let serving = authority.map(|authority| authority.server("cloud", &[ECR])).transpose()?;
        let state = Arc::<Mutex<State>>::default();
        let pod_token = NamedTempFile::new()?;
        fs::write(&pod_token, "pod-s3cr3t\n")?;

        let shared = Arc::clone(&state);
        let server = JsonServer::answering(serving.as_ref(), "cloud", move |head, body| {
            let mut state = shared.lock().unwrap_or_else(PoisonError::into_inner);
            if head.uri.path().starts_with("/v2/") {
                return state.registry(head);
            }
            match state.token(head, body) {
                Some(answer) => Ok(Response::new(answer)),
                None => Response::builder().status(403).body(
                    "<Error><Code>AccessDenied</Code><Message>pod-s3cr3t</Message></Error>"
                        .to_owned(),
                ),
            }
        })?;
        Ok(Self { server, state, pod_token })
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The environment of a pod that has every cloud identity, with all endpoints at `url`.
    pub fn environment(&self, url: &str) -> BTreeMap<String, String> {
        let file = self.pod_token.path().to_string_lossy();
        let all = [
            ("AWS_ENDPOINT_URL_STS", &*format!("{url}/sts")),
            ("AWS_ENDPOINT_URL_ECR", &format!("{url}/ecr")),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &format!("{url}/v1/credentials")),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &file),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", &file),
            ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/belay"),
            ("GCE_METADATA_HOST", url.rsplit('/').next().unwrap_or(url)),
            ("AZURE_AUTHORITY_HOST", &format!("{url}/")),
            ("AZURE_TENANT_ID", "tenant"),
            ("AZURE_CLIENT_ID", "client"),
            ("AZURE_FEDERATED_TOKEN_FILE", &file),
        ];
        all.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }
}

fn header<'h>(head: &'h Parts, name: &str) -> &'h str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

impl State {
    /// The mock's current time.
    pub fn now(&self) -> Timestamp {
        Timestamp::now() + self.ahead
    }

    /// A new password in the form of a JWT, and when it expires.
    fn issue(&mut self, user: &str, hours: i64) -> (String, Timestamp) {
        let expires = self.now() + SignedDuration::from_hours(hours);
        let parts = [
            json!({ "alg": "RS256" }),
            json!({ "exp": expires.as_second(), "jti": self.logins.len() }),
        ];
        let password =
            parts.map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes()) + ".").concat()
                + SECRET;
        self.logins.insert(format!("{user}:{password}"), expires);
        (password, expires)
    }

    /// Checks an AWS signature's scope and time. The operator's unit test checks the signature
    /// itself against another SDK.
    fn is_signed(&self, head: &Parts) -> bool {
        let time = header(head, "x-amz-date").parse::<Timestamp>();
        header(head, "x-amz-security-token") == "session/s3cr3t="
            && time.is_ok_and(|time| {
                let scope = format!(
                    "AWS4-HMAC-SHA256 Credential=id/{}/xx-test-1/ecr/aws4_request",
                    time.strftime("%Y%m%d")
                );
                time.duration_since(self.now()).abs() < SignedDuration::from_mins(5)
                    && header(head, "authorization").starts_with(&scope)
            })
    }

    fn token(&mut self, head: &Parts, body: &[u8]) -> Option<String> {
        let fields: Vec<_> =
            form_urlencoded::parse(body).map(|(name, value)| format!("{name}={value}")).collect();
        let has_fields = |wanted: &[&str]| {
            header(head, "content-type") == "application/x-www-form-urlencoded"
                && wanted.iter().all(|prefix| fields.iter().any(|field| field.starts_with(prefix)))
        };

        let sts = [
            "Action=AssumeRoleWithWebIdentity",
            "Version=2011-06-15",
            "RoleArn=arn:",
            "RoleSessionName=",
            "WebIdentityToken=pod-s3cr3t",
        ];
        let entra = [
            "grant_type=client_credentials",
            "client_id=client",
            "client_assertion=pod-s3cr3t",
            "client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
            "scope=https://containerregistry.azure.net/.default",
        ];
        let acr =
            ["grant_type=access_token", "service=", "tenant=tenant", "access_token=entra-s3cr3t"];

        let answer = match (head.method.as_str(), head.uri.path()) {
            ("POST", "/sts") if has_fields(&sts) => return Some(ASSUMED.to_owned()),
            ("GET", "/v1/credentials") if header(head, "authorization") == "pod-s3cr3t" => {
                json!({
                    "AccessKeyId": "id", "SecretAccessKey": SECRET, "Token": "session/s3cr3t=",
                })
            }
            ("POST", "/ecr")
                if header(head, "x-amz-target") == GET_TOKEN && self.is_signed(head) =>
            {
                let (password, expires) = self.issue("AWS", 12);
                json!({ "authorizationData": [{
                    "authorizationToken": BASE64.encode(format!("AWS:{password}").as_bytes()),
                    "expiresAt": expires.as_duration().as_secs_f64(),
                }] })
            }
            ("GET", "/computeMetadata/v1/instance/service-accounts/default/token")
                if header(head, "metadata-flavor") == "Google" =>
            {
                json!({ "access_token": self.issue("oauth2accesstoken", 1).0, "expires_in": 3600 })
            }
            ("POST", "/tenant/oauth2/v2.0/token") if has_fields(&entra) => {
                json!({ "access_token": "entra-s3cr3t" })
            }
            ("POST", "/oauth2/exchange") if has_fields(&acr) => {
                json!({ "refresh_token": self.issue("00000000-0000-0000-0000-000000000000", 3).0 })
            }
            _ => return None,
        };
        Some(answer.to_string())
    }

    /// Serves every image whose name does not contain `missing`, to authenticated clients.
    fn registry(&mut self, head: &Parts) -> http::Result<Response<String>> {
        let login =
            BASE64.decode(header(head, "authorization").trim_start_matches("Basic ").as_bytes());
        let login = String::from_utf8_lossy(&login.unwrap_or_default()).into_owned();

        let path = head.uri.path();
        if !login.is_empty() {
            self.authorized.push(path.to_owned());
        }

        let index = json!({ "schemaVersion": 2, "manifests": [] }).to_string();
        let answer = Response::builder();
        let answer = if path.contains("/redirect/") {
            answer.status(307).header("location", &self.elsewhere)
        } else if path.contains("/realm/") {
            answer
                .status(401)
                .header("www-authenticate", format!("Bearer realm={:?}", self.elsewhere))
        } else if self.logins.get(&login).is_none_or(|expires| *expires <= self.now()) {
            answer.status(401).header("www-authenticate", "Basic realm=\"registry\"")
        } else if path.contains("missing") {
            answer.status(404)
        } else {
            answer.header(
                "docker-content-digest",
                format!("sha256:{}", HEXLOWER.encode(&Sha256::digest(&index))),
            )
        };
        answer.body(index)
    }
}

const ASSUMED: &str = "<AssumeRoleWithWebIdentityResponse>
  <AssumeRoleWithWebIdentityResult>
    <Credentials>
      <SessionToken>session/s3cr3t=</SessionToken>
      <SecretAccessKey>s3cr3t</SecretAccessKey>
      <AccessKeyId>id</AccessKeyId>
    </Credentials>
  </AssumeRoleWithWebIdentityResult>
</AssumeRoleWithWebIdentityResponse>";
