//! Finds out which repository a name refers to.
//!
//! After `acme/web` is renamed, GitHub redirects the old name, but only until somebody creates a
//! new `acme/web`. Only the numeric id tells the two repositories apart.

use jiff::Timestamp;

use super::{RepoReader, Restart, fetched::unfollowed_redirect};
use crate::{
    forge::{ForgeResponse, ReadFailure, RepoIdentity, bodies::RepositoryBody},
    json_object::JsonObject,
};

impl RepoReader<'_> {
    /// Returns the cached identity if nothing has changed, and otherwise looks the name up.
    ///
    /// The outer error makes the poll start again. The inner one is a result of the poll.
    pub(super) async fn read_identity(
        &mut self,
        now: Timestamp,
    ) -> Result<Result<RepoIdentity, ReadFailure>, Restart> {
        if self.cache.is_verified(now)
            && let Some(identity) = &self.cache.identity
        {
            return Ok(Ok(identity.clone()));
        }

        let identity = match self.look_up_name().await? {
            Ok(identity) => identity,
            Err(failure) => return Ok(Err(failure)),
        };

        let previous = self.cache.identity.replace(identity.clone());
        if previous.is_some_and(|previous| previous.id != identity.id) {
            // The content may belong to the previous repository.
            self.cache.forget_pages();
            self.cache.non_backport_tag = None;
            return Err(Restart);
        }
        self.cache.verified_at = Some(now);
        Ok(Ok(identity))
    }

    /// Asks GitHub which repository has the name, and follows a rename.
    async fn look_up_name(&mut self) -> Result<Result<RepoIdentity, ReadFailure>, Restart> {
        let path = format!("/repos/{}", self.repo);
        let response = self.get_and_count::<JsonObject<RepositoryBody>>(&path).await;

        Ok(match response.into() {
            ForgeResponse::Found { page, .. } => {
                let JsonObject(repository) = page.value.as_ref();
                if self.cache.renamed_id.is_some_and(|id| id != repository.id) {
                    let renamed_id = None;
                    // Someone else has the name now, so the content that was read by id is not
                    // theirs.
                    self.cache.reset(renamed_id);
                    return Err(Restart);
                }
                self.cache.renamed_id = None;
                Ok(identity_of(repository))
            }
            ForgeResponse::Moved(Some(id)) if self.cache.renamed_id != Some(id) => {
                self.cache.reset(Some(id));
                return Err(Restart);
            }
            ForgeResponse::Moved(Some(id)) => self.look_up_id(id).await,
            ForgeResponse::Moved(None) => Err(unfollowed_redirect()),
            // The old name leads nowhere any more, but a renamed repository may still exist under
            // its id.
            ForgeResponse::Missing => match self.cache.renamed_id {
                Some(id) => self.look_up_id(id).await,
                None => Err(ReadFailure::Hidden),
            },
            ForgeResponse::Unknown { failure, .. } => Err(failure),
        })
    }

    /// Looks up a repository that was renamed.
    async fn look_up_id(&mut self, id: u64) -> Result<RepoIdentity, ReadFailure> {
        let response =
            self.get_and_count::<JsonObject<RepositoryBody>>(&format!("/repositories/{id}")).await;
        let page = match response.into() {
            ForgeResponse::Found { page, .. } => page,
            ForgeResponse::Missing => return Err(ReadFailure::Hidden),
            ForgeResponse::Moved(_) => return Err(unfollowed_redirect()),
            ForgeResponse::Unknown { failure, .. } => return Err(failure),
        };

        let JsonObject(repository) = page.value.as_ref();
        if repository.id != id {
            return Err(ReadFailure::unexpected("GitHub has another repository under the id"));
        }
        Ok(RepoIdentity { is_renamed: true, ..identity_of(repository) })
    }
}

fn identity_of(repository: &RepositoryBody) -> RepoIdentity {
    RepoIdentity {
        id: repository.id,
        full_name: belay_api::limits::clip(&repository.full_name, belay_api::limits::PRINCIPAL),
        is_private: repository.private,
        is_renamed: false,
    }
}
