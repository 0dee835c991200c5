//! Gets an ECR password. STS or the Pod Identity agent issues the pod's AWS keys, which sign the
//! request to ECR.

use std::time::Duration;

use aws_credential_types::Credentials;
use aws_sigv4::{
    http_request::{SignableBody, SignableRequest, SigningSettings, sign},
    sign::v4::SigningParams,
};
use belay_clock::after;
use data_encoding::BASE64;
use http::{HeaderMap, HeaderValue, header::AUTHORIZATION};
use jiff::Timestamp;
use serde_json::Value;
use tower::BoxError;

use super::{
    client::{TokenClient, no_token, with_form, xml_element},
    error::TokenError,
    token::Token,
};

const STS: &str = "AWS STS";
const AGENT: &str = "the EKS Pod Identity agent";
const ECR: &str = "ECR's API";
const ECR_HEADERS: [(&str, &str); 2] = [
    ("content-type", "application/x-amz-json-1.1"),
    ("x-amz-target", "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken"),
];
const ECR_BODY: &str = "{}";

/// An ECR region. One token is valid for the registries of all accounts in it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Region {
    name: String,
    /// The URL of ECR's API.
    api: String,
}

impl Region {
    /// Returns the region of an ECR registry, or `None` for any other host.
    pub(super) fn from_registry_host(host: &str) -> Option<Self> {
        let labels: Vec<_> = host.split('.').collect();
        let (name, api) = match labels[..] {
            [_, "dkr", service @ ("ecr" | "ecr-fips"), name, "amazonaws", "com"]
            | [_, "dkr", service @ "ecr", name, "amazonaws", "com", "cn"] => {
                (name, format!("https://api.{service}.{name}.{}", domain(name)))
            }
            [_, "dkr-ecr", name, "on", "aws"] => (name, format!("https://ecr.{name}.api.aws")),
            [_, "dkr-ecr-fips", name, "on", "aws"] => {
                (name, format!("https://ecr-fips.{name}.api.aws"))
            }
            [_, "dkr-ecr", name, "on", "amazonwebservices", "com", "cn"] => {
                (name, format!("https://ecr.{name}.api.amazonwebservices.com.cn"))
            }
            _ => return None,
        };
        let account = labels.first()?;

        // The labels must look like an account and a region, as in `123456789012` and `eu-west-1`,
        // because anyone can create a bucket under `s3.amazonaws.com`.
        let is_region = matches!(name.as_bytes(), [b'a'..=b'z', b'a'..=b'z', b'-', ..]);
        let is_account = account.len() == 12 && account.bytes().all(|byte| byte.is_ascii_digit());
        if is_region && is_account { Some(Self { name: name.to_owned(), api }) } else { None }
    }
}

/// Returns the domain of AWS's APIs in a region. China has its own.
fn domain(region: &str) -> &'static str {
    if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" }
}

pub(super) async fn fetch_token(
    client: &TokenClient,
    region: &Region,
) -> Result<Token, TokenError> {
    // A web identity token (IRSA) wins over the agent, as in AWS's SDKs.
    let has_web_identity = client.variable("AWS_WEB_IDENTITY_TOKEN_FILE").is_ok();
    let keys = match client.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
        Ok(agent) if !has_web_identity => fetch_keys_from_agent(client, agent).await?,
        _ => fetch_keys_from_sts(client, region).await?,
    };

    let url = client.variable("AWS_ENDPOINT_URL_ECR").unwrap_or(&region.api);
    let headers = signed_headers(url, &region.name, keys, client.clock.now())
        .map_err(|error| TokenError::Signature { service: ECR, error })?;
    let answer: Value =
        client.send_for_json(ECR, client.remote.post(url).headers(headers).body(ECR_BODY)).await?;
    parse_token(&answer["authorizationData"][0]).ok_or_else(|| no_token(ECR))
}

fn parse_token(data: &Value) -> Option<Token> {
    let encoded = data["authorizationToken"].as_str()?;
    let decoded = BASE64.decode(encoded.as_bytes()).ok()?;
    let login = String::from_utf8(decoded).ok()?;
    let (username, password) = login.split_once(':')?;

    let since_epoch = Duration::try_from_secs_f64(data["expiresAt"].as_f64()?).ok()?;
    Some(Token::new(username, password, after(Timestamp::UNIX_EPOCH, since_epoch)))
}

async fn fetch_keys_from_sts(
    client: &TokenClient,
    registry_region: &Region,
) -> Result<Credentials, TokenError> {
    // Prefer the cluster's region: an isolated network has a private endpoint only there.
    let region = client.variable("AWS_REGION").unwrap_or(&registry_region.name);
    let regional = format!("https://sts.{region}.{}", domain(region));
    let token = client.read_token_file("AWS_WEB_IDENTITY_TOKEN_FILE").await?;

    let request = with_form(
        client.remote.post(client.variable("AWS_ENDPOINT_URL_STS").unwrap_or(&regional)),
        &[
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", client.variable("AWS_ROLE_ARN")?),
            ("RoleSessionName", "belay-operator"),
            ("WebIdentityToken", &token),
        ],
    );
    let xml = client.send(STS, request).await?;
    let field = |name| xml_element(&xml, name);
    validate_keys(STS, field("AccessKeyId"), field("SecretAccessKey"), field("SessionToken"))
}

async fn fetch_keys_from_agent(client: &TokenClient, url: &str) -> Result<Credentials, TokenError> {
    let token = client.read_token_file("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").await?;
    let mut token = HeaderValue::try_from(token)
        .map_err(|_| TokenError::MalformedPodToken { service: AGENT })?;
    token.set_sensitive(true);

    let answer: Value =
        client.send_for_json(AGENT, client.local.get(url).header(AUTHORIZATION, token)).await?;
    let field = |name| answer[name].as_str();
    validate_keys(AGENT, field("AccessKeyId"), field("SecretAccessKey"), field("Token"))
}

/// Builds the keys from a response's fields. It accepts only visible ASCII, because the signing
/// crate panics on an invalid header value.
fn validate_keys(
    service: &'static str,
    id: Option<&str>,
    secret: Option<&str>,
    session: Option<&str>,
) -> Result<Credentials, TokenError> {
    let (Some(id), Some(secret), Some(session)) = (id, secret, session) else {
        return Err(no_token(service));
    };
    let mut bytes = [id, secret, session].into_iter().flat_map(str::bytes);
    if !bytes.all(|byte| byte.is_ascii_graphic()) {
        return Err(no_token(service));
    }
    Ok(Credentials::new(id, secret, Some(session.to_owned()), None, service))
}

fn signed_headers(
    url: &str,
    region: &str,
    keys: Credentials,
    now: Timestamp,
) -> Result<HeaderMap, BoxError> {
    let url = match url.parse::<reqwest::Url>() {
        Ok(url) if url.has_host() => url,
        _ => return Err("AWS_ENDPOINT_URL_ECR is not a URL".into()),
    };

    let identity = keys.into();
    let params = SigningParams::builder()
        .identity(&identity)
        .region(region)
        .name("ecr")
        .time(now.into())
        .settings(SigningSettings::default())
        .build()?;
    let signable = SignableRequest::new(
        "POST",
        url.as_str(),
        ECR_HEADERS.into_iter(),
        SignableBody::Bytes(ECR_BODY.as_bytes()),
    )?;

    let mut request = http::Request::builder();
    for (name, value) in ECR_HEADERS {
        request = request.header(name, value);
    }
    let mut request = request.body(())?;
    let (instructions, _signature) = sign(signable, &params.into())?.into_parts();
    instructions.apply_to_request_http1x(&mut request);
    let (head, ()) = request.into_parts();
    Ok(head.headers)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The expected header was computed by botocore, AWS's SDK for Python.
    #[test]
    fn the_signature_matches_that_of_the_python_sdk() {
        let keys = validate_keys(STS, Some("id"), Some("secret"), Some("session")).unwrap();
        let now = "2026-03-01T12:00:00Z".parse().unwrap();
        let headers =
            signed_headers("https://api.ecr.eu-west-1.amazonaws.com", "eu-west-1", keys, now)
                .unwrap();
        assert_eq!(
            headers[AUTHORIZATION],
            "AWS4-HMAC-SHA256 Credential=id/20260301/eu-west-1/ecr/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;x-amz-target, \
             Signature=924e9effdfaf0121f840779bd7a8859c63bfd3946501fcec24497d4cc271dc97"
        );
    }

    #[rstest]
    #[case("dkr.ecr.eu-west-1.amazonaws.com", "api.ecr.eu-west-1.amazonaws.com")]
    #[case("dkr.ecr-fips.us-gov-west-1.amazonaws.com", "api.ecr-fips.us-gov-west-1.amazonaws.com")]
    #[case("dkr.ecr.cn-north-1.amazonaws.com.cn", "api.ecr.cn-north-1.amazonaws.com.cn")]
    #[case("dkr-ecr.us-east-1.on.aws", "ecr.us-east-1.api.aws")]
    fn the_api_url_follows_from_the_registrys_host(#[case] registry: &str, #[case] api: &str) {
        assert_eq!(
            Region::from_registry_host(&format!("123456789012.{registry}")).unwrap().api,
            format!("https://{api}")
        );
    }
}
