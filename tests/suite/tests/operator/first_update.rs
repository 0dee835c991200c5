//! The first update of a Helm release waits for the annotation `checked`.

use anyhow::Result;
use belay_api::target::Gate;
use belay_suite::operator::Bed;

use crate::support::{gated, live};

#[tokio::test]
async fn a_helm_release_is_updated_once_it_is_checked() -> Result<()> {
    let bed = Bed::new("unchecked").await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("meta.helm.sh/release-name", "shop"), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;

    bed.release("v1.1.0").await?;
    gated(&bed, "web", "v1.1.0", Gate::NotChecked).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));

    bed.annotate("web", "checked", "no-hook".into()).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    assert_eq!(live(&bed, "web").await?["metadata"]["annotations"]["belay.dev/followed"], "app");
    operator.stop().await
}
