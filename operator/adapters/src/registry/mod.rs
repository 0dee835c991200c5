//! Checks whether an image exists in a registry, reads its digest, platforms and date, and lists
//! tags.
//!
//! - [`Keyring`] finds the credentials that a kubelet would use for an image.
//! - [`HostPolicy`] decides which hosts may be contacted. A name is resolved once, and the
//!   connection goes to the addresses that were checked.
//! - [`Registry`] sends a HEAD for one image with one credential, and fetches a token if the
//!   registry asks for one. It does not store pods' credentials, so one tenant's token or response
//!   cannot reach another.
//!
//! `oci-client` parses references and manifests. Its client is not used, because it resolves names
//! and follows redirects without checks, and reads responses without a size limit.

mod cache;
mod challenge;
mod content;
mod credential;
mod error;
mod exchange;
mod head;
mod hosts;
mod identity;
mod image;
mod keyring;
mod own;
mod pace;
mod paging;
mod pull_secret;
mod realm;
mod resolver;
mod sessions;
mod tags;
mod throttles;
mod token;

pub(crate) use self::resolver::CheckedResolver;
pub use self::{
    cache::Member,
    content::Content,
    credential::PullCredential,
    error::{RegistryError, Stage},
    exchange::{Access, Registry, Settings},
    head::{Checked, Head},
    hosts::{AllowedHost, HostPolicy, InvalidHost, Refusal},
    identity::{Cloud, Identity},
    image::{Image, InvalidImage, Platform},
    keyring::Keyring,
    own::{Credentials, Tried},
    pull_secret::{PullSecret, UnreadableSecret},
    resolver::Lookup,
};
