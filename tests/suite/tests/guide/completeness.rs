//! Pages that promise a complete list are complete.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    AnnotationPrefix,
    reasons::*,
    release::Verdict,
    target::{EventReason, ForgeBudget, Gate, Note, ProgressingReason, StalledReason, WaitReason},
    values::NamedValue,
};
use belay_components::{Component, Components};
use belay_engine::plan::pipeline_label;

use super::session::top;

/// The operator's source code, without its tests.
fn code_of_the_operator() -> Result<String> {
    let mut code = String::new();
    let mut folders = Vec::from(
        ["engine", "adapters", "controller"].map(|folder| top("operator").join(folder).join("src")),
    );
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|end| end == "rs") && !path.ends_with("tests.rs")
            {
                let text = fs::read_to_string(path)?;
                code.push_str(text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default());
            }
        }
    }
    Ok(code)
}

/// The values of a set on which the code and the reference disagree: used but listed as reserved,
/// or the reverse.
fn astray<T: NamedValue + std::fmt::Debug>(code: &str) -> Vec<String> {
    let set = std::any::type_name::<T>().rsplit("::").next().unwrap_or_default();
    let is_named = |value: &T| {
        let name = format!("{set}::{value:?}");
        code.match_indices(&name).any(|(at, _)| {
            !code[..at].ends_with(char::is_alphanumeric)
                && !code[at + name.len()..].starts_with(|next: char| next.is_alphanumeric())
        })
    };
    let all = T::ALL.iter().filter(|value| is_named(value) == T::RESERVED.contains(value));
    all.map(|value| format!("{set}::{value:?}")).collect()
}

#[test]
fn the_reference_has_the_words_that_the_operator_uses_and_no_others() -> Result<()> {
    let code = code_of_the_operator()?;
    let astray = [
        astray::<ActiveReason>(&code),
        astray::<HealthyReason>(&code),
        astray::<RollbackRequiredReason>(&code),
        astray::<AnalysisStartedReason>(&code),
        astray::<ContainersStartedReason>(&code),
        astray::<AvailableReason>(&code),
        astray::<BlockedReason>(&code),
        astray::<AnnotationsValidReason>(&code),
        astray::<ReleaseReadyReason>(&code),
        astray::<Verdict>(&code),
        astray::<InProgressReason>(&code),
        astray::<SucceededReason>(&code),
        astray::<Rejection>(&code),
        astray::<AutomatedReason>(&code),
        astray::<RollbackBlockedReason>(&code),
        astray::<TargetReadyReason>(&code),
        astray::<ProgressingReason>(&code),
        astray::<StalledReason>(&code),
        astray::<HeldReason>(&code),
        astray::<Note>(&code),
        astray::<Gate>(&code),
        astray::<WaitReason>(&code),
        astray::<ForgeBudget>(&code),
        astray::<EventReason>(&code),
    ];
    assert_eq!(astray.concat(), Vec::<String>::new());
    Ok(())
}

#[test]
fn what_is_supported_is_what_tests_run_against() -> Result<()> {
    let page = fs::read_to_string(top("docs/support.md"))?;
    let row = |of: &str| {
        let row = page.lines().find(|line| line.starts_with(&format!("| {of} |")));
        row.with_context(|| format!("no row {of}"))
    };
    let default = Components::for_kubernetes(Some(belay_components::DEFAULT_KUBERNETES))?;
    let newest = Components::for_kubernetes(Some("source"))?;
    for (of, component) in [
        ("Kubernetes", Component::Kubernetes),
        ("Helm 3", Component::Helm3),
        ("Helm 4", Component::Helm4),
        ("KEDA", Component::Keda),
    ] {
        let mut versions = vec![default.version(component)?, newest.version(component)?];
        versions.dedup();
        let versions = versions.join(" and ").replace('v', "");
        ensure!(row(of)?.ends_with(&format!("| {versions} |")), "{}, not {versions}", row(of)?);
    }
    for (of, file, before, after) in [
        ("Kubernetes", "charts/belay/Chart.yaml", "kubeVersion: \">=", ".0-0\""),
        ("Rust, to build", "rust-toolchain.toml", "channel = \"", ".0\""),
    ] {
        let text = fs::read_to_string(top(file))?;
        let (_, rest) = text.split_once(before).with_context(|| format!("{file}: {before}"))?;
        let (least, _) = rest.split_once(after).with_context(|| format!("{file}: {after}"))?;
        ensure!(row(of)?.starts_with(&format!("| {of} | {least}")), "{}, not {least}", row(of)?);
    }
    Ok(())
}

#[test]
fn every_annotation_that_a_page_names_exists() -> Result<()> {
    let reference = fs::read_to_string(top("docs/reference/annotations.md"))?;
    let mut pages = vec![top("README.md"), top("docs/support.md"), top("docs/security.md")];
    for folder in ["docs/guide", "docs/recipes", "docs/reference/rules", "docs/examples"] {
        for entry in fs::read_dir(top(folder))? {
            pages.extend(Some(entry?.path()).filter(|path| path.is_file()));
        }
    }
    for page in pages {
        let text = fs::read_to_string(&page)?;
        for (at, _) in text.match_indices("belay.dev/") {
            let name = text[at..].split(|c: char| !c.is_alphanumeric() && !"./-".contains(c));
            let name =
                name.into_iter().next().unwrap_or_default().trim_end_matches(['.', '/', '-']);
            let is_known = reference.contains(&format!("`{name}`"));
            let is_object = text[..at].ends_with(['.', '/', '"']);
            let is_api = name.starts_with("belay.dev/v1");
            let is_label = name == pipeline_label(&AnnotationPrefix::default());
            ensure!(is_known || is_label || is_object || is_api, "{} names {name}", page.display());
        }
    }
    Ok(())
}
