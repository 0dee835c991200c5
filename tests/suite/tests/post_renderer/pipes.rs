//! Which manifests get the annotation `piped` on their way to kubectl.

use anyhow::Result;
use rstest::rstest;

use crate::{
    release::{Mode, Release},
    runs::Belay,
};

const FILE: &str = "apiVersion: apps/v1
kind: Deployment
metadata:
  name: till
  annotations: {belay.dev/repo: acme/till}
spec:
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers:
      - name: app
        image: till:3.2.0
";

/// The pod template shares the workload's annotations, so a mark there would restart the pods.
fn with_shared_annotations() -> String {
    FILE.replace("annotations: {", "annotations: &shared {")
        .replace("metadata: {labels", "metadata: {annotations: *shared, labels")
}

fn from_helm_4() -> String {
    FILE.replace("annotations: {", "annotations: {postrenderer.helm.sh/postrender-filename: a, ")
}

#[rstest]
#[case::the_operators_image(FILE, "", "", "till:3.2.1", true)]
#[case::with_the_report(FILE, "", "--report=json", "till:3.2.1", true)]
#[case::a_persons_image(FILE, "set image deployment/till app=till:3.1.0", "", "till:3.1.0", false)]
#[case::an_accepted_image(FILE, "", "--accept-image", "till:3.2.0", false)]
#[case::input_from_helm_4(&from_helm_4(), "", "", "till:3.2.1", false)]
#[case::shared_annotations(&with_shared_annotations(), "", "", "till:3.2.1", false)]
#[tokio::test]
async fn only_an_image_of_the_operator_is_marked(
    #[case] input: &str,
    #[case] change: &str,
    #[case] option: &str,
    #[case] image: &str,
    #[case] is_marked: bool,
) -> Result<()> {
    let release = Release::without_controllers(Mode::ServerSide).await?;
    let file = release.chart.path().join("till.yaml");
    std::fs::write(&file, FILE)?;
    release.kubectl(&format!("apply -f {}", file.display())).await?;
    release.apply_as_operator("till", &["app=till:3.2.1"]).await?;
    if !change.is_empty() {
        release.kubectl(change).await?;
    }

    let belay = Belay::with_kubeconfig(&release.cluster.admin_kubeconfig(), &release.namespace)?;
    let ended = belay.args(option.split_whitespace()).input(input).run().await?;

    let output: serde_json::Value = serde_yaml::from_slice(ended.passed())?;
    let pod = &output["spec"]["template"];
    assert_eq!(pod["spec"]["containers"][0]["image"], image);
    assert_eq!(output["metadata"]["annotations"]["belay.dev/piped"] == "true", is_marked);
    assert!(pod["metadata"]["annotations"]["belay.dev/piped"].is_null());
    Ok(())
}
