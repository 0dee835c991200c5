//! The operator's own registry credentials. The caller decides which tenants may use them.

use futures::{FutureExt as _, StreamExt as _, stream};

use super::{Checked, Head, Image, Keyring, PullCredential, PullSecret, Registry};
use crate::credential_file;

const NAME: &str = "of the operator (registry.credentials)";

impl Registry {
    /// Runs [`Registry::check`] with the pod's credentials, then with the operator's. A cloud token
    /// is fetched only after all other credentials have failed.
    ///
    /// # Errors
    /// One of the operator's credentials is unavailable, and the image was not found without it.
    pub async fn check_as_operator(
        &self,
        image: &Image,
        mut credentials: Vec<PullCredential>,
    ) -> Result<Checked, String> {
        let mounted = self.mounted(image).await.map(|found| credentials.extend(found));
        let mut identity = Ok(());
        let token = async {
            let mut token = None;
            if let Some(tokens) = &self.tokens {
                identity = tokens.credential(self, image).await.map(|found| token = found);
            }
            stream::iter(token)
        };
        let credentials = stream::iter(credentials).chain(token.flatten_stream()).boxed();
        let checked = self.check_each(image, credentials).await;
        if !matches!(checked.head, Ok(Head::Found { .. })) {
            mounted.and(identity)?;
        }
        Ok(checked)
    }

    /// Reads the file on every call, because its Secret may be rotated.
    async fn mounted(&self, image: &Image) -> Result<Vec<PullCredential>, String> {
        let Some(path) = &self.credentials_file else { return Ok(Vec::new()) };
        let failed = |why: &str| format!("read the pull secret {NAME}: {why}");
        let text = credential_file::read(path).await.map_err(|error| failed(&error.to_string()))?;
        let secret = PullSecret::parse(NAME, &text).map_err(|error| failed(error.problem))?;
        Ok(Keyring::new([secret]).lookup(image))
    }
}
