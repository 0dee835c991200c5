//! A tenant learns nothing from the operator's shared state: a forbidden resource looks like a
//! missing one.

use std::net::TcpListener;

use anyhow::{Result, ensure};
use belay_api::target::{Gate, StalledReason};
use belay_suite::operator::{
    Bed,
    support::{REPO, ask_for, ended, gated, release_name, rollback, stalled},
};
use belay_testkit::{cloud::ECR, github::NewRelease};

use crate::company::{Company, workload};

const PUBLIC: &str = "acme/public";

#[tokio::test]
async fn another_namespace_learns_and_reaches_nothing() -> Result<()> {
    let company = Company::start().await?;
    let shop = &company.shop;
    let tenant = &Bed::in_world(company.shop.world, "tenant").await?;
    let trap = TcpListener::bind("127.0.0.1:0")?;
    trap.set_nonblocking(true)?;
    let port = trap.local_addr()?.port();
    company.cloud.state().elsewhere = format!("https://localhost:{port}/");
    shop.github.create_repository(PUBLIC)?;
    for repo in [PUBLIC, REPO] {
        shop.github.publish(repo, NewRelease::new("v1.1.0"))?;
    }
    // From here on the operator has the private repository and a token in its caches.
    shop.wait_for_image("web", &format!("{ECR}/shop/web:1.1.0")).await?;

    let ecr = |path| format!("{ECR}/{path}");
    let denied = "is denied without a pull secret; see Belay's value registry.pullSecretNamespaces";
    let refused = "is not permitted; Belay's value allowHosts must list a private host, and \
                   registry.allow must be empty or list the repository";
    let images = [
        (tenant, "web", ecr("shop/private"), denied),
        (tenant, "missing", ecr("shop/missing"), denied),
        (shop, "other-path", ecr("shopping/private"), denied),
        (shop, "redirect", ecr("shop/redirect"), refused),
        (tenant, "redirect", ecr("shop/redirect"), refused),
        (tenant, "realm", ecr("shop/realm"), refused),
        (tenant, "port", format!("{ECR}:{port}/a"), refused),
        (tenant, "name", format!("localhost:{port}/a"), refused),
        (tenant, "address", format!("127.0.0.1:{port}/a"), refused),
        (tenant, "number", format!("2130706433:{port}/a"), refused),
    ];
    let repos = [("private", REPO), ("gone", "acme/gone")];
    for (bed, name, image, _) in &images {
        bed.create(&workload(name, PUBLIC, image), "helm").await?;
    }
    for (name, repo) in repos {
        tenant.create(&workload(name, repo, &ecr("shop/private")), "helm").await?;
    }
    for (bed, name, image, words) in &images {
        let message = gated(bed, name, "v1.1.0", Gate::RegistryDenied).await?.message;
        assert_eq!(message, Some(format!("{image}:1.1.0 {words}")));
    }
    for (name, repo) in repos {
        assert_eq!(
            stalled(tenant, name, StalledReason::NotAllowed).await?,
            format!(
                "{repo} is not permitted, or does not exist; if it is private, add {}={repo} to \
                 allowRepos in Belay's values",
                tenant.namespace
            )
        );
    }
    let mut answers = Vec::new();
    for to in [&*release_name(shop, "web", "v1.1.0").await?, "web-0000000"] {
        ask_for(tenant, rollback(to, to), |spec| spec.force = true).await?;
        answers.push(ended(tenant, to, "Rejected").await?.message);
    }
    assert_eq!(answers[0], answers[1]);
    assert_eq!(shop.live("web").await?, ecr("shop/web:1.1.0"));

    let authorized = company.cloud.state().authorized.clone();
    ensure!(authorized.iter().all(|path| path.starts_with("/v2/shop/web/")), "{authorized:?}");
    ensure!(trap.accept().is_err(), "{:?}", company.proxy.asked());
    let log = company.log(&company.leader().await?)?;
    ensure!(
        log.contains(&format!("is not named; to permit that, add localhost:{port} to allowHosts")),
        "{log}"
    );
    // The uninstall waits for both replicas.
    company.helm("uninstall")?.ok().await?;
    company.leader().await.unwrap_err();
    Ok(())
}
