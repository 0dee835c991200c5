//! Tries a pod's credentials in turn, and then the operator's own. The caller decides which
//! workloads may use the operator's.

use futures::{FutureExt as _, Stream, StreamExt as _, stream};

use super::{
    Image, Keyring, PullCredential, PullSecret, Registry, RegistryError,
    error::{OPERATORS_SECRET, OperatorCredentialError},
};
use crate::support::credential_file;

/// The credentials that a workload may use. Workloads with equal ones get the same responses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkloadCredentials {
    /// The credentials from its pull secrets, in the kubelet's order.
    pub pod: Vec<PullCredential>,
    /// Whether the operator's own are tried after them.
    pub may_use_operator_credentials: bool,
}

/// The result of trying several credentials. A success wins over a 404, and a 404 over a denial.
#[derive(Debug)]
pub struct CredentialResult<T> {
    /// What the request returned. A 404 is `Ok(None)`.
    pub outcome: Result<Option<T>, RegistryError>,
    /// The name of the Secret whose credential gave this result. It is `None` for an anonymous
    /// request.
    pub secret_name: Option<String>,
}

/// Tries the next credential after a denial or a 404, because some registries hide what a
/// credential may not read. The request is anonymous only if there are no credentials.
async fn try_each<T, F>(
    mut credentials: impl Stream<Item = PullCredential> + Unpin,
    attempt: impl Fn(Option<PullCredential>) -> F,
) -> CredentialResult<T>
where
    F: Future<Output = Result<Option<T>, RegistryError>>,
{
    let mut missing = None;
    let mut denied = None;
    while let Some(credential) = credentials.next().await {
        let secret_name = Some(credential.secret_name().to_owned());
        let result = CredentialResult { outcome: attempt(Some(credential)).await, secret_name };
        match result.outcome {
            Ok(None) => missing = Some(result),
            Err(RegistryError::Denied { .. }) => denied = Some(result),
            _ => return result,
        }
    }

    match missing.or(denied) {
        Some(result) => result,
        None => CredentialResult { outcome: attempt(None).await, secret_name: None },
    }
}

impl Registry {
    /// Runs `attempt` with each credential that the workload may use. A cloud token is fetched only
    /// after all other credentials have failed. If one of the operator's credentials is
    /// unavailable, that is the error, unless the attempt succeeded without it.
    pub(super) async fn with_credentials<T, F>(
        &self,
        image: &Image,
        credentials: WorkloadCredentials,
        attempt: impl Fn(Option<PullCredential>) -> F,
    ) -> Result<CredentialResult<T>, OperatorCredentialError>
    where
        F: Future<Output = Result<Option<T>, RegistryError>>,
    {
        let WorkloadCredentials { pod: mut credentials, may_use_operator_credentials } =
            credentials;
        let mut file_problem = None;
        if may_use_operator_credentials {
            match self.read_credentials_file(image).await {
                Ok(from_file) => credentials.extend(from_file),
                Err(problem) => file_problem = Some(problem),
            }
        }

        // This future runs only if the stream below is read to its end.
        let mut identity_problem = None;
        let cloud_token = async {
            let mut token = None;
            if may_use_operator_credentials && let Some(tokens) = &self.cloud_tokens {
                match tokens.fetch_credential(image).await {
                    Ok(credential) => token = credential,
                    Err(problem) => identity_problem = Some(problem),
                }
            }
            stream::iter(token)
        };
        let credentials = stream::iter(credentials).chain(cloud_token.flatten_stream()).boxed();
        let result = try_each(credentials, attempt).await;

        let has_succeeded = matches!(result.outcome, Ok(Some(_)));
        if !has_succeeded && let Some(problem) = file_problem.or(identity_problem) {
            return Err(problem);
        }
        Ok(result)
    }

    /// Returns the matching credentials from the operator's own file. It is read on every call,
    /// because its Secret may be rotated.
    async fn read_credentials_file(
        &self,
        image: &Image,
    ) -> Result<Vec<PullCredential>, OperatorCredentialError> {
        let Some(path) = &self.credentials_file else { return Ok(Vec::new()) };
        let text =
            credential_file::read(path).await.map_err(OperatorCredentialError::UnreadableFile)?;
        let secret = PullSecret::parse(OPERATORS_SECRET, &text)
            .map_err(|error| OperatorCredentialError::MalformedFile(error.problem))?;
        Ok(Keyring::new([secret]).lookup(image))
    }
}
