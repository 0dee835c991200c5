//! Checks whether an image exists in a registry, reads its digest, platforms and date, and lists
//! tags.
//!
//! - [`Keyring`] finds the credentials that a kubelet would use for an image.
//! - [`HostPolicy`] decides which hosts may be contacted. A name is resolved once, and the
//!   connection goes to the addresses that were checked.
//! - [`Registry`] sends a HEAD for one image with one credential, and fetches a token if the
//!   registry asks for one. A token is reused only with the credential that it was fetched with, so
//!   no tenant gets another's.
//!
//! `oci-client` parses manifests. Its client is not used, because it resolves names and follows
//! redirects without checks, and reads responses without a size limit.
//!
//! The operator and the kubectl plugin both use this crate. It is internal, and its items may
//! change in any version.

mod access;
mod address;
mod cache;
mod challenge;
mod client;
mod content;
mod credential;
mod credential_order;
mod error;
mod exchange;
mod head;
mod hosts;
mod identity;
mod image;
mod keyring;
mod login_check;
mod manifest;
mod overload;
mod pace;
mod paging;
mod patience;
mod places;
mod pull_secret;
mod realm;
mod reply;
mod resolver;
mod sessions;
mod settings;
pub mod support;
mod tags;
mod throttles;
mod token;

pub use self::{
    access::Access,
    client::Registry,
    content::Content,
    credential::{PullCredential, REFRESH_TOKEN_USER},
    credential_order::{CredentialResult, WorkloadCredentials},
    error::{OperatorCredentialError, RegistryError, RequestKind, ResponseProblem},
    head::{ImageCheck, ImagePresence},
    hosts::{AllowedHost, HostPolicy, HostRefusal, InvalidHost, belongs_to_registry},
    identity::{Cloud, CloudIdentity},
    image::{Image, InvalidImage, Platform},
    keyring::Keyring,
    manifest::IndexMember,
    patience::Patience,
    pull_secret::{PullSecret, SecretProblem, UnreadableSecret},
    resolver::{DnsLookup, checked_client_builder},
    settings::RegistrySettings,
};
