//! Whether Helm will apply on the client side or on the server side.

use belay_engine::post_render::Apply;

use crate::{
    cluster::{ApplyMethod, RecordAnswer},
    helm::ServerSide as HelmServerSide,
    locate::Source,
    program::{Setting, cli::ServerSide, observe::Observed},
    report::Fact,
    scan::{FILENAME_ANNOTATION, Manifest},
};

/// How Helm applies, as far as no cluster need be asked.
pub(super) fn stated(
    setting: &Setting,
    manifest: &Manifest<'_>,
) -> Result<Option<(Apply, String)>, String> {
    // Helm 4 marks each document with its template; Helm 3 knows no server-side apply. What
    // `helm template` printed is marked by neither, so there the release's record has to tell.
    let is_marked = match &manifest.targets[..] {
        [] => memchr::memmem::find(manifest.input, FILENAME_ANNOTATION.as_bytes()).is_some(),
        targets => targets.iter().any(|target| target.filename.is_some()),
    };
    let helm_3 = !setting.cli.explain && !is_marked;
    let helm = setting.parent.helm();
    let flag = helm.and_then(|helm| helm.server_side);
    let contradiction = |ours: &str, helms: &str| {
        Err(format!(
            "how Helm applies: --server-side says {ours}, but {helms}; belay must know how Helm \
             applies, so make them agree or leave --server-side out"
        ))
    };
    let option = match setting.cli.server_side {
        ServerSide::Auto => None,
        ServerSide::True => Some(Apply::ServerSide),
        ServerSide::False => Some(Apply::ClientSide),
    };
    match (option, flag) {
        (Some(Apply::ServerSide), _) if helm_3 && helm.is_some() => {
            return contradiction("true", "this is Helm 3, which applies on the client side");
        }
        (Some(Apply::ServerSide), Some(HelmServerSide::False)) => {
            return contradiction("true", "helm's command line says false");
        }
        (Some(Apply::ClientSide), Some(HelmServerSide::True)) => {
            return contradiction("false", "helm's command line says true");
        }
        _ => {}
    }
    Ok(match (option, flag) {
        (Some(apply), _) => Some((apply, "--server-side".to_owned())),
        (None, _) if helm_3 => Some((Apply::ClientSide, "the input is Helm 3's".to_owned())),
        (None, Some(HelmServerSide::True)) => {
            Some((Apply::ServerSide, Source::HelmCommandLine.to_string()))
        }
        (None, Some(HelmServerSide::False)) => {
            Some((Apply::ClientSide, Source::HelmCommandLine.to_string()))
        }
        (None, Some(HelmServerSide::Auto) | None) => None,
    })
}

/// How Helm applied last time, by the release's newest record; and where that answer comes from.
pub(super) fn recorded(setting: &Setting, observed: &Observed) -> (Apply, String) {
    match observed.record(setting) {
        RecordAnswer::Method(ApplyMethod::ServerSide, name, _) => {
            (Apply::ServerSide, format!("the record {name}"))
        }
        RecordAnswer::Method(ApplyMethod::ClientSide, name, _) => {
            (Apply::ClientSide, format!("the record {name}"))
        }
        RecordAnswer::Silent(why) => (Apply::Unknown, why.clone()),
    }
}

pub(super) fn fact(apply: Apply, from: &str) -> Fact {
    let word = match apply {
        Apply::ClientSide => "client-side",
        Apply::ServerSide => "server-side",
        Apply::Unknown => "unknown",
    };
    Fact::new(word, from)
}
