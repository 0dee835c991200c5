//! Compares belay with the tools that people use for the same job today. The figures are for the
//! guide, so small differences do not matter.
//!
//! They use wall-clock time, which is what a user notices. The tools are so slow that a few pairs
//! suffice.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;

use super::{
    LARGE, SMALL, against,
    bed::Bed,
    few,
    stream::{self, CHART_TAG, LIVE_TAG, Size, Stream},
};
use crate::bench::{meter::Job, stats::Ratio};

/// Pairs of runs for the kubectl and yq script.
const PAIRS: usize = 40;

/// Pairs of runs for a tool that takes seconds.
const SLOW_PAIRS: usize = 9;

/// kustomize's time is quadratic in the number of documents: two minutes for the large stream, but
/// seconds for this one. belay gets the same input.
const KUSTOMIZE: Size = Size { documents: 600, bytes: 1_000_000 };

/// A manifest with one target, its live object, and the belay job for it.
struct OneTarget {
    bed: Bed,
    stream: Stream,
    belay: Job,
}

impl OneTarget {
    fn new(size: Size) -> Result<Self> {
        let bed = Bed::start()?;
        let stream = stream::stream(size, 1);
        bed.targets(&stream.targets)?;
        let input = bed.workspace.file("stream.yaml", &stream.bytes)?;
        let belay = bed.belay(&input)?.expecting(&*stream.preserved);
        Ok(Self { bed, stream, belay })
    }

    fn index(&self) -> usize {
        self.stream.targets.first().copied().unwrap_or_default()
    }

    /// The expression that sets the image of the target.
    fn expression(&self, image: &str) -> String {
        format!(
            "(select(.kind == \"Deployment\" and .metadata.name == \"{}\") | \
             .spec.template.spec.containers[] | select(.name == \"app\") | .image) = {image}",
            stream::name(self.index())
        )
    }

    /// Fails if the tool did not make the same edit as belay, because the times are then not
    /// comparable.
    fn require_edited(&self, job: &Job) -> Result<()> {
        let output = fs::read_to_string(job.output()).context("read what the tool wrote")?;
        let repository = stream::repository(self.index());
        let has = |tag: &str| output.contains(&format!("{repository}:{tag}"));
        ensure!(has(LIVE_TAG) && !has(CHART_TAG), "the tool did not set the image of {repository}");
        Ok(())
    }
}

/// Compares with a script that reads the live image with kubectl and writes it with yq.
pub(super) fn kubectl_and_yq() -> Result<Ratio> {
    let target = OneTarget::new(SMALL)?;
    let bed = &target.bed;
    let name = stream::name(target.index());
    let script = format!(
        "set -e\n\
         image=$('{kubectl}' get deployment {name} -n {namespace} \
         -o 'jsonpath={{.spec.template.spec.containers[?(@.name==\"app\")].image}}')\n\
         IMAGE=$image exec '{yq}' '{expression}'\n",
        kubectl = bed.tool(Binary::Kubectl)?.display(),
        yq = bed.tool(Binary::Yq)?.display(),
        namespace = bed.namespace,
        expression = target.expression("strenv(IMAGE)"),
    );
    let input = bed.workspace.file("stream.yaml", &target.stream.bytes)?;
    let script = bed.workspace.file("script.sh", &script)?;
    let job = bed.workspace.job("/bin/sh".as_ref(), &input)?.args([script]);
    let job = job.env("KUBECONFIG", &bed.kubeconfig);

    let ratio = against(&target.belay, &job, |usage| usage.wall, PAIRS)?;
    target.require_edited(&job)?;
    Ok(ratio)
}

/// Compares with yq alone on the large stream. yq is given the image.
pub(super) fn yq() -> Result<Vec<f64>> {
    let target = OneTarget::new(LARGE)?;
    let bed = &target.bed;
    let input = bed.workspace.file("stream.yaml", &target.stream.bytes)?;
    let image = format!("\"{}:{LIVE_TAG}\"", stream::repository(target.index()));
    let job = bed.workspace.job(&bed.tool(Binary::Yq)?, &input)?.args([target.expression(&image)]);

    let ratios = few(&target.belay, &job, |usage| usage.wall, SLOW_PAIRS)?;
    target.require_edited(&job)?;
    Ok(ratios)
}

/// Compares with `kubectl kustomize` on a smaller stream. An `images` entry gives it the image.
pub(super) fn kustomize() -> Result<Vec<f64>> {
    let target = OneTarget::new(KUSTOMIZE)?;
    let bed = &target.bed;
    let repository = stream::repository(target.index());
    let folder =
        bed.workspace.file("kustomize/stream.yaml", &target.stream.bytes)?.with_file_name("");
    let kustomization =
        format!("resources: [stream.yaml]\nimages:\n- name: {repository}\n  newTag: {LIVE_TAG}\n");
    bed.workspace.file("kustomize/kustomization.yaml", &kustomization)?;
    let nothing = bed.workspace.file("nothing", "")?;
    let job = bed.workspace.job(&bed.tool(Binary::Kubectl)?, &nothing)?;
    let job = job.args(["kustomize"]).args([folder]);

    let ratios = few(&target.belay, &job, |usage| usage.wall, SLOW_PAIRS)?;
    target.require_edited(&job)?;
    Ok(ratios)
}
