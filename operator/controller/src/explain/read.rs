//! Reads the source once for `belay-operator explain`, with the same clients as the operator.

use anyhow::{Context as _, Result, anyhow, bail};
use belay_adapters::{
    forge::{Forge, LastPoll, PollResult},
    registry::{CredentialResult, HostPolicy, Image, WorkloadCredentials},
};
use belay_clock::Clock;
use belay_engine::{
    observed::{Fact, SourceAnswer},
    selection::{Pin, ReleaseQuery, SourceQuery, TagQuery, Versions},
};

use super::print::ExplainedRepository;
use crate::{
    cli,
    config::{ForgeConfig, RegistryConfig},
    forge::{RepoAccess, source_fact},
};

/// Reads GitHub's releases. `query_after` takes the first answer, which has the latest release, and
/// returns the query again. If that query asks for more, GitHub is read a second time.
pub(super) async fn releases(
    arguments: &cli::Explain,
    first: ReleaseQuery,
    query_after: impl Fn(&PollResult) -> Option<SourceQuery>,
    clock: Clock,
) -> Result<(ExplainedRepository, Versions)> {
    // The poll interval does not matter for a single read.
    let interval = belay_api::Duration::default();
    let client = ForgeConfig::from_arguments(&arguments.github, interval, &HostPolicy::default())
        .and_then(|config| config.build_client(clock))
        .context("prepare to ask GitHub")?;
    let is_anonymous = client.is_anonymous();

    let github = Forge::new(client);
    let mut query = first;
    let mut result = github.read(&query.repo, &query.wanted).await;
    if let Some(SourceQuery::Releases(second)) = query_after(&result)
        && second != query
    {
        query = second;
        result = github.read(&query.repo, &query.wanted).await;
    }

    let repo = &query.repo;
    // The user reads with their own credential, so no rule on private repositories applies.
    let access = RepoAccess { may_be_private: true, is_anonymous };
    // Present the result as the poller would. There is no next poll, so its time does not matter.
    let last_poll = LastPoll { next_due: result.started_at, result, is_quota_low: false };
    let fact = source_fact(&last_poll, &query, access);
    let answer = match fact {
        Some(Fact::Known { value, .. }) => value,
        Some(Fact::Unknown { reason, .. }) => bail!("read {repo}: {reason}"),
        // GitHub has not given all that the query asks for.
        None => SourceAnswer::NotFound,
    };

    match (answer, last_poll.result.identity) {
        (SourceAnswer::Found { releases, .. }, Ok(identity)) => {
            let repository = ExplainedRepository {
                name: identity.full_name,
                id: identity.id,
                private: identity.is_private,
                renamed: identity.is_renamed,
                anonymous: is_anonymous,
                registry: false,
            };
            Ok((repository, releases))
        }
        (SourceAnswer::Throttled { until }, _) => {
            bail!("read {repo}: GitHub asks not to be called before {until}")
        }
        (SourceAnswer::Denied { status, .. }, _) => bail!(
            "read {repo}: GitHub refuses the credential for {repo} ({status}); check the token or \
             App"
        ),
        _ => {
            let audience = if is_anonymous {
                "to those without a token; a private one needs --github-token-file"
            } else {
                "to this token"
            };
            bail!("read {repo}: GitHub shows no repository of this name {audience}")
        }
    }
}

/// Lists a registry's tags, or reads the digest of a mutable tag.
pub(super) async fn tags(
    arguments: &cli::Explain,
    TagQuery { repository, filter, mutable_tag }: TagQuery,
    clock: Clock,
) -> Result<(ExplainedRepository, Versions)> {
    // The user has named this host on their own machine, so it may have a private address.
    let hosts = arguments.allow_host.iter().cloned().chain(repository.host().parse().ok());
    let config = RegistryConfig {
        hosts: HostPolicy::new(hosts),
        ca_file: arguments.registry_ca_file.clone(),
        credentials_file: arguments.registry_credentials_file.clone(),
        ..RegistryConfig::default()
    };
    let registry = config.build_client(clock.clone()).context("prepare to ask the registry")?;
    let image = Image::parse(repository.spelled())?;

    let credentials = WorkloadCredentials { pod: Vec::new(), may_use_operator_credentials: true };
    let (outcome, secret_name) = if let Some(tag) = &mutable_tag {
        let result = registry.poll_digest(&image.with_tag(tag), credentials).await;
        let CredentialResult { outcome, secret_name } = result?;
        let to_versions =
            |digest| Versions::from_mutable_tag(tag, Pin { digest, since: clock.now() });
        (outcome.map(|digest| digest.map(to_versions)), secret_name)
    } else {
        let result = registry.list_tags(&image, credentials, &[filter]).await;
        let CredentialResult { outcome, secret_name } = result?;
        // There is one list for each filter, and only one filter was given.
        (outcome.map(|lists| lists?.pop()), secret_name)
    };

    let anonymous = secret_name.is_none();
    let hint = if anonymous { " without --registry-credentials-file" } else { "" };
    let missing = if mutable_tag.is_some() { "tag" } else { "repository" };
    let versions = match outcome {
        Ok(Some(versions)) => Ok(versions),
        Ok(None) => Err(anyhow!("the registry has no such {missing}")),
        Err(error) => Err(error.into()),
    };
    let versions = versions.with_context(|| format!("list {repository}{hint}"))?;

    let explained = ExplainedRepository {
        name: repository.to_string(),
        anonymous,
        registry: true,
        ..ExplainedRepository::default()
    };
    Ok((explained, versions))
}
