//! Apps and their installations.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;

use super::{Answer, Refusal, RouteCall, created};
use crate::github::{
    app::{App, Installation},
    auth::{Credential, Level},
    jwt, objects,
    state::NameLookup,
};

pub(super) fn app(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(&objects::app(call.state, authenticated(call)?, call.urls)))
}

/// `GET /app/installations`
pub(super) fn installations(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let app = authenticated(call)?;
    let installations: Vec<_> =
        call.state.installations.iter().filter(|installation| installation.app == app.id).collect();
    let url = format!("{}/app/installations", call.urls.api);
    Ok(call.page().answer(&installations, &url, call.query, |installation| {
        objects::installation(call.state, app, installation, call.urls)
    }))
}

/// `GET /app/installations/{installation_id}`
pub(super) fn installation(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let (app, installation) = of_path(call)?;
    Ok(Answer::ok(&objects::installation(call.state, app, installation, call.urls)))
}

/// `GET /repos/{owner}/{repo}/installation`
pub(super) fn of_repository(call: &RouteCall<'_>) -> Result<Answer, Refusal> {
    let app = authenticated(call)?;
    let repository = call.repository()?;
    let covers = |installation: &&Installation| {
        installation.app == app.id && installation.grants.covers(repository.id, &repository.owner)
    };
    let installation = call.state.installations.iter().find(covers).ok_or(Refusal::NotFound)?;
    Ok(Answer::ok(&objects::installation(call.state, app, installation, call.urls)))
}

/// Optional restrictions on a new token.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TokenRestrictions {
    repositories: Option<Vec<String>>,
    repository_ids: Option<Vec<u64>>,
    permissions: Option<BTreeMap<String, Level>>,
}

/// `POST /app/installations/{installation_id}/access_tokens`
pub(super) fn create_token(call: &mut RouteCall<'_>) -> Result<Answer, Refusal> {
    let (_, installation) = of_path(call)?;
    if installation.suspended_at.is_some() {
        return Err(Refusal::Forbidden("This installation has been suspended"));
    }

    let object = Value::Object(call.object()?);
    let requested: TokenRestrictions = serde_json::from_value(object).map_err(|error| {
        Refusal::Invalid { message: format!("Invalid request.\n\n{error}"), errors: None }
    })?;

    let id = installation.id;
    let mut grants = installation.grants.clone();
    let named = repositories(call, installation, &requested)?;
    if let Some(ids) = &named {
        grants.repositories = Some(ids.clone());
    }
    if let Some(permissions) = requested.permissions {
        if !permissions.iter().all(|(name, level)| grants.allows(name, *level)) {
            let message = "The permissions requested are not granted to this installation.";
            return Err(Refusal::Invalid { message: message.to_owned(), errors: None });
        }
        grants.permissions = permissions;
    }

    let token = call.state.create_installation_token(id, grants).cloned();
    let token = token.map_err(|_| Refusal::NotFound)?;
    let listed = named
        .as_ref()
        .map(|ids| ids.iter().filter_map(|id| call.state.repository(*id)).collect::<Vec<_>>());
    let body = objects::installation_token(call.state, &token, listed.as_deref(), call.urls);
    Ok(created(&body))
}

/// The repositories requested for a token. `None` means all of the installation's.
fn repositories(
    call: &RouteCall<'_>,
    installation: &Installation,
    requested: &TokenRestrictions,
) -> Result<Option<BTreeSet<u64>>, Refusal> {
    let TokenRestrictions { repositories, repository_ids, .. } = requested;
    if repositories.is_none() && repository_ids.is_none() {
        return Ok(None);
    }

    let by_name = |name: &String| match call.state.find(&format!("{}/{name}", installation.account))
    {
        Some(NameLookup::Here(id)) => Some(id),
        Some(NameLookup::Moved(_)) | None => None,
    };
    let named = repositories.iter().flatten().map(by_name);
    let numbered = repository_ids.iter().flatten().copied().map(Some);

    let covered = |id: &u64| {
        let repository = call.state.repository(*id);
        repository
            .is_some_and(|repository| installation.grants.covers(repository.id, &repository.owner))
    };
    let ids: Option<BTreeSet<_>> =
        named.chain(numbered).map(|id| id.filter(|id| covered(id))).collect();
    ids.map(Some).ok_or_else(|| Refusal::Invalid {
        message:
            "There is at least one repository that does not exist or is not accessible to the \
                  parent installation."
                .to_owned(),
        errors: None,
    })
}

/// The App that signed the request's JWT.
fn authenticated<'a>(call: &'a RouteCall<'_>) -> Result<&'a App, Refusal> {
    let Credential::App { slug } = &call.identity.credential else {
        return Err(Refusal::Rejected(jwt::Refused::Undecodable));
    };
    call.state.app(slug).map_err(|_| Refusal::NotFound)
}

fn of_path<'a>(call: &'a RouteCall<'_>) -> Result<(&'a App, &'a Installation), Refusal> {
    let app = authenticated(call)?;
    let id = call.matched.number("installation_id").ok_or(Refusal::NotFound)?;
    let is_wanted =
        |installation: &&Installation| installation.id == id && installation.app == app.id;
    let installation = call.state.installations.iter().find(is_wanted).ok_or(Refusal::NotFound)?;
    Ok((app, installation))
}
