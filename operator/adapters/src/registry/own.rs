//! The operator's own credentials. The caller decides for whom they are used.

use super::{Checked, Head, Image, Keyring, PullCredential, PullSecret, Registry};
use crate::credential_file;

const NAME: &str = "of the operator (registry.credentials)";

impl Registry {
    /// [`Registry::check`] with the pod's credentials, and then with the operator's.
    ///
    /// # Errors
    /// Which of the operator's credentials cannot be had, unless the image was found without it.
    pub async fn check_as_operator(
        &self,
        image: &Image,
        mut credentials: Vec<PullCredential>,
    ) -> Result<Checked, String> {
        let mounted = self.mounted(image).await.map(|found| credentials.extend(found));
        let identity = match &self.tokens {
            Some(tokens) => Box::pin(tokens.credential(self, image))
                .await
                .map(|found| credentials.extend(found)),
            None => Ok(()),
        };
        let checked = self.check(image, &credentials).await;
        if !matches!(checked.head, Ok(Head::Found { .. })) {
            mounted.and(identity)?;
        }
        Ok(checked)
    }

    /// The file is read each time, because its Secret may be renewed.
    async fn mounted(&self, image: &Image) -> Result<Vec<PullCredential>, String> {
        let Some(path) = &self.credentials_file else { return Ok(Vec::new()) };
        let failed = |why: &str| format!("read the pull secret {NAME}: {why}");
        let text = credential_file::read(path).await.map_err(|error| failed(&error.to_string()))?;
        let secret = PullSecret::parse(NAME, &text).map_err(|error| failed(error.problem))?;
        Ok(Keyring::new([secret]).lookup(image))
    }
}
