//! Tests the plan on small charts. The test suite renders such charts with the real Helm.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use belay_api::{Release, shell::ClusterFlags, target::TargetStatus};
use belay_engine::{history, image::ImageRef, order::Order};
use belay_plugin_core::facts::chart_values::{
    Key,
    chart::ChartContainer,
    slot::{HealthyVersion, Role},
};
use rstest::rstest;
use serde_json::{Value, json};

use super::{
    healthy::Unhealthy,
    installation::{ContainerImage, FollowedImage},
    *,
};

const PLAIN: &str = "image: {{ .Values.image.repository }}:{{ .Values.image.tag }}";
/// A template that does not show which values it reads.
const OPAQUE: &str = "image: {{ $image }}";
const WEB: &str = "image: {repository: acme/web, tag: 1.0.0}";
const TWINS: &str = "{a: {image: {repository: acme/web, tag: 1.0.0}}, b: {image: {repository: acme/web, tag: 1.0.0}}}";

/// Replaces `OLD` and `NEW` with the hexadecimal digits of two digests.
fn digits(text: &str) -> String {
    text.replace("OLD", &"a".repeat(64)).replace("NEW", &"b".repeat(64))
}

/// A release of a chart with the `appVersion` 1.0.0.
///
/// Each workload is `NAME RENDERED RUNNING TEMPLATE`. `RUNNING` is `-` if Belay does not follow it,
/// and `!` if it has no healthy version. A name such as `api/web` lies in the subchart `api`.
/// The workload `idle` has no pods, and `job` is a Job.
fn installation(values: &str, workloads: &[&str]) -> Installation {
    let mut templates = Vec::new();
    let mut images = Vec::new();
    for workload in workloads {
        let workload = digits(workload);
        let words: Vec<_> = workload.splitn(4, ' ').collect();
        let (subchart, name) = words[0].split_once('/').unwrap_or(("", words[0]));
        let template = format!("templates/{name}.yaml");
        templates.push(json!({ "name": template, "data": BASE64_STANDARD.encode(words[3]) }));

        let running = words[2].parse::<ImageRef>().ok();
        let followed = FollowedImage {
            target: name.to_owned(),
            role: if name == "idle" { Role::WithoutPods } else { Role::WithPods },
            live: running.clone(),
            rank: Order::default()
                .rank_of_image(running.as_ref().and_then(ImageRef::tag).unwrap_or_default()),
            version: running
                .map(|image| HealthyVersion { is_mutable_tag: image.tag() == Some("main"), image })
                .ok_or(Unhealthy::Unproven),
        };
        let container = ChartContainer {
            kind: "Deployment".to_owned(),
            namespace: "shop".to_owned(),
            workload: name.to_owned(),
            name: "app".parse().unwrap(),
            rendered: words[1].parse().ok(),
            subchart: Key::from_names(subchart.split_terminator('.')),
            template,
            version_label: None,
            is_job: name == "job",
        };
        images.push(ContainerImage { container, followed: (words[2] != "-").then_some(followed) });
    }

    let values: Value = serde_yaml::from_str(&digits(values)).unwrap();
    let metadata = json!({ "appVersion": "1.0.0" });
    let chart =
        json!({ "chart": { "metadata": metadata, "values": values, "templates": templates } });
    let chart = serde_json::from_value(chart).unwrap();
    let mut installation = Installation {
        name: "shop".to_owned(),
        chart,
        images,
        notes: Vec::new(),
        left_out: Vec::new(),
        cluster_flags: ClusterFlags::default(),
    };
    installation.share_versions();
    installation
}

fn update(installation: &Installation, files: &[&str], keys: &str) -> Result<ValuesPlan, Error> {
    let parse = |text: &&str| ValuesFile::parse("values.yaml", text.as_bytes()).unwrap();
    let keys: Vec<_> = keys.split_whitespace().map(|key| key.parse().unwrap()).collect();
    installation.update(&files.iter().map(parse).collect::<Vec<_>>(), &keys)
}

/// What an empty file gets, as `KEY=VALUE` words.
fn written(installation: &Installation, keys: &str) -> Result<String, Error> {
    let values = update(installation, &[""], keys)?.files.remove(0).values;
    let leaves = Key::default().leaves(&values);
    let words: Vec<_> =
        leaves.iter().map(|key| format!("{key}={}", key.text_in(&values))).collect();
    Ok(words.join(" "))
}

#[rstest]
#[case::tag(WEB, "acme/web:1.0.0 acme/web:1.10", PLAIN, "image.tag=1.10")]
#[case::current(WEB, "acme/web:1.0.0 acme/web:1.0.0", PLAIN, "")]
#[case::not_recorded(WEB, "? acme/web:2.0.0", OPAQUE, "image.tag=2.0.0")]
#[case::number("image: {repository: db, tag: 16}", "db:16 db:17", PLAIN, "image.tag=17")]
#[case::registry_apart(
    "image: {registry: r.io, name: web, version: 1.0.0}",
    "r.io/web:1.0.0 r.io/web:2.0.0",
    OPAQUE,
    "image.version=2.0.0"
)]
#[case::flat_names(
    "{image: acme/web, imageTag: 1.0.0}",
    "acme/web:1.0.0 acme/web:2.0.0",
    OPAQUE,
    "imageTag=2.0.0"
)]
#[case::reference(
    "images: {web: 'acme/web:1.0.0'}",
    "acme/web:1.0.0 mirror.io/acme/web:2.0.0@sha256:NEW",
    OPAQUE,
    "images.web=acme/web:2.0.0"
)]
#[case::same_tag_elsewhere(
    "{image: {repository: acme/web, tag: ''}, proxy: {repository: acme/proxy, tag: 1.0.0}, app: {name: web, version: 1.0.0}}",
    "acme/web:1.0.0 acme/web:2.0.0",
    OPAQUE,
    "image.tag=2.0.0"
)]
#[case::app_version_runs(
    "image: {repository: acme/web, tag: ''}",
    "acme/web:1.0.0 acme/web:1.0.0",
    OPAQUE,
    ""
)]
#[case::undeclared_tag(
    "image: {repository: acme/web}",
    "acme/web:1.0.0 acme/web:2.0.0",
    "image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}",
    "image.tag=2.0.0"
)]
#[case::repository_in_template(
    "{}",
    "acme/web:1.0.0 acme/web:2.0.0",
    "image: acme/web:{{ .Values.tag | default .Chart.AppVersion }}",
    "tag=2.0.0"
)]
#[case::global(
    "{global: {tag: 1.0.0}, image: {repository: acme/web, tag: ''}}",
    "acme/web:1.0.0 acme/web:2.0.0",
    OPAQUE,
    "global.tag=2.0.0"
)]
#[case::affixes(WEB, "acme/web:v1.0.0-alpine acme/web:v2.0.0-alpine", OPAQUE, "image.tag=2.0.0")]
#[case::v_before_both(
    "image: {repository: acme/web, tag: ''}",
    "acme/web:v1.0.0 acme/web:v2.0.0",
    "image: acme/web:v{{ .Values.image.tag | default .Chart.AppVersion }}",
    "image.tag=2.0.0"
)]
#[case::v_before_the_default(
    "image: {repository: acme/web, tag: ''}",
    "acme/web:v1.0.0 acme/web:v2.0.0",
    "image: acme/web:{{ .Values.image.tag | default (printf \"v%s\" .Chart.AppVersion) }}",
    "image.tag=v2.0.0"
)]
#[case::v_before_the_default_within_printf(
    "image: {repository: acme/web, tag: ''}",
    "acme/web:v1.0.0 acme/web:v2.0.0",
    "image: {{ printf \"%s:%s\" .Values.image.repository (.Values.image.tag | default (print \"v\" .Chart.AppVersion)) }}",
    "image.tag=v2.0.0"
)]
#[case::v_before_both_within_printf(
    "image: {repository: acme/web, tag: ''}",
    "acme/web:v1.0.0 acme/web:v2.0.0",
    "image: {{ printf \"%s:v%s\" .Values.image.repository (default (printf \"%s\" .Chart.AppVersion) .Values.image.tag) }}",
    "image.tag=2.0.0"
)]
#[case::digest_key(
    "image: {repository: acme/web, tag: 1.0.0, digest: ''}",
    "acme/web:1.0.0 acme/web:2.0.0@sha256:NEW",
    OPAQUE,
    "image.tag=2.0.0"
)]
#[case::digest_key_in_use(
    "image: {repository: acme/web, tag: 1.0.0, digest: 'sha256:OLD'}",
    "acme/web@sha256:OLD acme/web:2.0.0@sha256:NEW",
    OPAQUE,
    "image.tag=2.0.0 image.digest=sha256:NEW"
)]
#[case::bare_digest(
    "image: {repository: acme/web, tag: main, sha: ''}",
    "acme/web:main acme/web:main@sha256:NEW",
    OPAQUE,
    "image.sha=NEW"
)]
#[case::old_digest(
    "image: {repository: acme/web, tag: 1.0.0, digest: 'sha256:OLD'}",
    "acme/web@sha256:OLD acme/web:2.0.0",
    OPAQUE,
    "image.tag=2.0.0 image.digest="
)]
#[case::only_a_digest(
    "image: {repository: acme/web, digest: 'sha256:OLD'}",
    "acme/web@sha256:OLD acme/web:2.0.0@sha256:NEW",
    OPAQUE,
    "image.digest=sha256:NEW"
)]
#[case::no_new_digest(WEB, "acme/web:1.0.0 acme/web:2.0.0@sha256:NEW", PLAIN, "image.tag=2.0.0")]
#[case::digest_after_the_tag(
    "image: {repository: acme/web, tag: '1.0.0@sha256:OLD'}",
    "acme/web:1.0.0@sha256:OLD acme/web:2.0.0@sha256:NEW",
    PLAIN,
    "image.tag=2.0.0@sha256:NEW"
)]
#[case::tag_in_a_label(WEB, "acme/web:1.0.0 acme/web:2.0.0@sha256:NEW", &format!("version: {{{{ .Values.image.tag }}}}\n{PLAIN}"), "image.tag=2.0.0")]
#[case::mutable_tag(
    "image: {repository: acme/web, tag: main}",
    "acme/web:main acme/web:main@sha256:NEW",
    PLAIN,
    "image.tag=main@sha256:NEW"
)]
#[case::mutable_tag_that_may_be_in_a_label(
    "image: {repository: acme/web, tag: main}",
    "acme/web:main acme/web:main@sha256:NEW",
    OPAQUE,
    ""
)]
fn the_version_is_written_as_the_chart_takes_it(
    #[case] values: &str,
    #[case] images: &str,
    #[case] template: &str,
    #[case] expected: &str,
) {
    let installation = installation(values, &[&format!("web {images} {template}")]);
    assert_eq!(written(&installation, ""), Ok(digits(expected)));
}

#[rstest]
#[case::by_template(TWINS, ["a acme/web:1.0.0 acme/web:2.0.0 image: {{ .Values.b.image.tag }}", "b acme/web:1.0.0 - image: {{ .Values.a.image.tag }}"], "", "b.image.tag=2.0.0")]
#[case::by_subchart(TWINS, ["a/x acme/web:1.0.0 acme/web:2.0.0 ", "b/y acme/web:1.0.0 acme/web:3.0.0 "], "", "a.image.tag=2.0.0 b.image.tag=3.0.0")]
#[case::all_agree(TWINS, ["a acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 acme/web:2.0.0 "], "", "a.image.tag=2.0.0 b.image.tag=2.0.0")]
#[case::by_key(TWINS, ["a acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 - "], "b.image.tag", "b.image.tag=2.0.0")]
#[case::by_target(TWINS, ["a acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 acme/web:3.0.0 "], "a=a.image.tag b=b.image.tag", "a.image.tag=2.0.0 b.image.tag=3.0.0")]
#[case::two_images_of_a_target("{web: {repository: acme/web, tag: '1'}, feed: {repository: acme/feed, tag: '1'}}", ["a acme/web:1 acme/web:2 ", "a acme/feed:1 acme/feed:3 "], "web.tag", "web.tag=2 feed.tag=3")]
#[case::copy_of_global("{global: {tag: 1.0.0}, a: {global: {tag: 1.0.0}}, library: {global: {tag: 1.0.0}}}", ["a/x acme/web:1.0.0 acme/web:2.0.0 ", "y acme/web:1.0.0 acme/web:2.0.0 "], "", "global.tag=2.0.0")]
#[case::one_is_unhealthy(TWINS, ["a/x acme/web:1.0.0 ! ", "b/y acme/web:1.0.0 acme/web:3.0.0 "], "", "b.image.tag=3.0.0")]
#[case::shared_with_an_unhealthy(WEB, ["a acme/web:1.0.0 ! ", "b acme/web:1.0.0 acme/web:3.0.0 "], "", "")]
#[case::a_job(TWINS, ["a acme/web:1.0.0 acme/web:2.0.0 ", "job acme/web:1.0.0 - "], "", "a.image.tag=2.0.0 b.image.tag=2.0.0")]
#[case::a_job_of_another_tag(&TWINS.replacen("1.0.0", "1.5.0", 1), ["a acme/web:1.5.0 acme/web:2.0.0 ", "job acme/web:1.0.0 - "], "", "a.image.tag=2.0.0")]
#[case::never_had_pods(WEB, ["idle acme/web:1.0.0 ! ", "b acme/web:1.0.0 acme/web:3.0.0 "], "", "image.tag=3.0.0")]
#[case::had_pods_earlier(WEB, ["idle acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 acme/web:3.0.0 "], "", "image.tag=3.0.0")]
fn each_workload_gets_its_own_key(
    #[case] values: &str,
    #[case] workloads: [&str; 2],
    #[case] keys: &str,
    #[case] expected: &str,
) {
    let installation = installation(values, &workloads);
    assert_eq!(written(&installation, keys).as_deref(), Ok(expected));

    let has_unhealthy =
        workloads.iter().any(|workload| workload.contains(" ! ") && !workload.starts_with("idle"));
    assert_eq!(update(&installation, &[""], keys).unwrap().is_complete, !has_unhealthy);
}

#[rstest]
#[case::it_stays("acme/feed:1.0.0", "image.tag=2.0.0 feed.tag=1.0.0")]
#[case::it_is_unhealthy("!", "")]
#[case::it_is_not_followed("-", "image.tag=2.0.0")]
fn an_image_that_falls_back_to_the_tag_of_another_is_considered(
    #[case] running: &str,
    #[case] expected: &str,
) {
    let values =
        "{image: {repository: acme/web, tag: 1.0.0}, feed: {repository: acme/feed, tag: ''}}";
    let template =
        "image: {{ .Values.feed.repository }}:{{ .Values.feed.tag | default .Values.image.tag }}";
    let web = format!("web acme/web:1.0.0 acme/web:2.0.0@sha256:NEW {PLAIN}");
    let installation =
        installation(values, &[&web, &format!("feed acme/feed:1.0.0 {running} {template}")]);
    assert_eq!(written(&installation, "").as_deref(), Ok(expected));
}

#[rstest]
#[case::unused_twin(TWINS, &["a acme/web:1.0.0 acme/web:2.0.0 "], "could be a.image.tag or b.image.tag")]
#[case::twins_differ(TWINS, &["a acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 - "], "--key a=a.image.tag")]
#[case::coincidence("{image: {repository: acme/web, tag: ''}, log: {tag: 1.0.0}}", &["a acme/web:1.0.0 acme/web:2.0.0 "], "log.tag or image.tag")]
#[case::unknown_v("image: {repository: acme/web, tag: ''}", &["a acme/web:v1.0.0 acme/web:v2.0.0 "], "could be image.tag")]
#[case::tag_is_not_read("image: {repository: acme/web, tag: ''}", &["a acme/web:1.0.0 acme/web:2.0.0 image: acme/web:{{ .Chart.AppVersion }}"], "could be image.tag")]
#[case::no_key("{}", &["a acme/web:1.0.0 acme/web:2.0.0 "], "no value names the image")]
#[case::one_key_two_versions(WEB, &["a acme/web:1.0.0 acme/web:2.0.0 ", "b acme/web:1.0.0 acme/web:1.0.0 "], "a needs \"2.0.0\", but b needs \"1.0.0\"")]
#[case::other_suffix(WEB, &["a acme/web:1.0.0-alpine acme/web:2.0.0-slim "], "as VALUE-alpine")]
#[case::other_repository(WEB, &["a acme/web:1.0.0 acme/next:2.0.0 "], "the chart renders acme/web")]
#[case::list_of_the_chart("all: [{image: 'acme/web:1.0.0'}]", &["a acme/web:1.0.0 acme/web:2.0.0 "], "does not merge lists")]
fn any_doubt_is_an_error(#[case] values: &str, #[case] workloads: &[&str], #[case] why: &str) {
    let error = written(&installation(values, workloads), "").unwrap_err().to_string();
    assert!(error.contains(why), "{error}");
}

fn web() -> Installation {
    let values = "{image: {repository: acme/web, tag: 1.0.0}, labels: {}}";
    installation(values, &[&format!("web acme/web:1.0.0 acme/web:1.10 {PLAIN}")])
}

#[rstest]
#[case::a_number(&["image: {tag: 1.10}"], "", &["image: {tag: \"1.10\"}"])]
#[case::last_that_sets(&["image: {tag: a}", "image: {tag: 'b'}", "c: d"], "", &["image: {tag: a}", "image: {tag: '1.10'}", "c: d"])]
#[case::else_the_last(&["image: {a: b}", "image:"], "", &["image: {a: b}", "image:\n  tag: \"1.10\""])]
#[case::helper_key(&["x-tag: &t 'a'\nimage: {tag: *t}"], "", &["x-tag: &t '1.10'\nimage: {tag: *t}"])]
#[case::named_alias(&["image: {tag: &t 'a'}\nlabels: {v: *t}"], "image.tag labels.v", &["image: {tag: &t '1.10'}\nlabels: {v: *t}"])]
fn the_file_that_counts_is_edited_once(
    #[case] files: &[&str],
    #[case] keys: &str,
    #[case] expected: &[&str],
) {
    let plan = update(&web(), files, keys).unwrap();
    let texts: Vec<_> = plan.files.iter().map(|file| file.text.as_str()).collect();
    assert_eq!(texts, expected);
    assert_eq!(update(&web(), expected, keys).unwrap().changes, Vec::<String>::new());
}

#[rstest]
#[case(&["image: {tag: &t a}\nlabels: {v: *t}"], "--key web=image.tag --key web=labels.v")]
#[case(&["labels: &l {a: b}\nimage: *l"], "also change labels.tag")]
#[case(&["image: {repository: acme/next, tag: a}"], "image.repository names another repository")]
#[case(&["image: {tag: a}", "image: ~"], "would still not see")]
fn an_edit_that_would_do_more_or_less_is_refused(#[case] files: &[&str], #[case] why: &str) {
    let error = update(&web(), files, "").unwrap_err().to_string();
    assert!(error.contains(why), "{error}");
}

#[rstest]
#[case("image.tag", false)]
#[case("imgae.tag", true)]
fn a_named_key_that_the_chart_lacks_gets_a_warning(#[case] key: &str, #[case] is_unknown: bool) {
    let notes = update(&web(), &[""], key).unwrap().notes;
    assert_eq!(notes.iter().any(|note| note.contains("check its spelling")), is_unknown);
}

#[rstest]
#[case::filled("''", json!({}), &["appVersion", "other environments"])]
#[case::overridden("0.9.0", json!({ "image": { "tag": "1.0.0" } }), &["--set overrides", "other environments"])]
#[case::up_to_date("'1.10'", json!({ "image": { "tag": "1.0.0" } }), &[])]
fn notes_say_what_the_diff_does_not_show(
    #[case] tag: &str,
    #[case] supplied: Value,
    #[case] expected: &[&str],
) {
    let mut installation = web();
    installation.chart.supplied = supplied;

    let notes = update(&installation, &[&format!("image: {{tag: {tag}}}")], "").unwrap().notes;

    assert_eq!(notes.len(), expected.len(), "{notes:?}");
    assert!(notes.iter().zip(expected).all(|(note, words)| note.contains(words)), "{notes:?}");
}

#[test]
fn a_new_file_has_the_versions_even_if_the_chart_has_them() {
    let current = installation(WEB, &["web acme/web:1.0.0 acme/web:1.0.0 "]);
    assert_eq!(
        current.new_file(&[]).unwrap().files[0].values,
        json!({ "image": { "tag": "1.0.0" } })
    );
}

#[rstest]
#[case::utf8(|text: &str| text.as_bytes().to_vec())]
#[case::marked(|text: &str| format!("\u{feff}{text}").into_bytes())]
#[case::little(|text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect())]
#[case::big(|text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect())]
fn a_file_is_edited_however_it_was_saved(#[case] encode: fn(&str) -> Vec<u8>) {
    let file = ValuesFile::parse("values.yaml", &encode("a: ä\r\n")).unwrap();
    let plan = web().update(&[file], &[]).unwrap();
    assert_eq!(plan.files[0].text, "a: ä\r\nimage:\r\n  tag: \"1.10\"\r\n");
}

#[rstest]
#[case(b"a: hunter2\n b: [", "line 2")]
#[case(b"a: hunter2\xe4", "neither UTF-8 nor UTF-16")]
#[case(b"a: hunter2\n---\nb: 1", "several YAML documents")]
#[case(b"- hunter2", "not a mapping")]
#[case(b"{apiVersion: v1, kind: Secret, metadata: {name: hunter2}}", "Kubernetes object")]
#[case(b"sops: {mac: hunter2}", "SOPS")]
fn a_bad_file_is_refused_without_quoting_it(#[case] bytes: &[u8], #[case] why: &str) {
    let error = ValuesFile::parse("values.yaml", bytes).unwrap_err().to_string();
    assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
}

/// The Releases after runs such as `1=Healthy 2=`, of which the last is still going on.
fn releases(runs: &str) -> Vec<Release> {
    let mut by_tag = std::collections::BTreeMap::<_, Vec<_>>::new();
    for (minute, run) in runs.split(' ').enumerate() {
        let (tag, verdict) = run.split_once('=').unwrap();
        let activations = by_tag.entry(tag).or_default();
        activations.push(json!({
            "ordinal": activations.len() + 1,
            "startTime": format!("2026-01-01T00:{minute:02}:00Z"),
            "verdict": (!verdict.is_empty()).then_some(verdict),
        }));
    }

    let release = |(tag, activations): (&str, Vec<Value>)| {
        serde_json::from_value(json!({
            "apiVersion": "belay.dev/v1alpha1", "kind": "Release", "metadata": { "name": tag },
            "config": { "targetName": "web", "revisions": [{ "name": "application", "id": tag }] },
            "status": { "activations": activations },
        }))
    };
    by_tag.into_iter().map(|entry| release(entry).unwrap()).collect()
}

#[rstest]
#[case::healthy("1=Healthy 2=Healthy", json!({}), Ok("2"))]
#[case::rolling_out("1=Healthy 2=Healthy 3=", json!({}), Ok("2"))]
#[case::failed("1=Healthy 2=Failed", json!({}), Ok("1"))]
#[case::rolling_back("1=Healthy 2=Healthy 1=", json!({}), Ok("1"))]
#[case::after_a_rollback("1=Healthy 2=Healthy 1=Healthy 3=", json!({}), Ok("1"))]
#[case::blocked("1=Healthy 2=Healthy 3=", json!({ "blocked": [{ "from": "2", "reason": "RolledBack" }] }), Ok("1"))]
#[case::first_rollout("1=", json!({}), Err(Unhealthy::Unproven))]
#[case::crashing("1=Healthy 2=Healthy", crashing(), Err(Unhealthy::Failing("2".into())))]
#[case::only_the_new_one_crashes("1=Healthy 2=", crashing(), Ok("1"))]
fn only_a_healthy_version_is_handed_over(
    #[case] runs: &str,
    #[case] mut status: Value,
    #[case] expected: Result<&str, Unhealthy>,
) {
    status["active"] = runs.rsplit(' ').next().unwrap().split('=').next().into();
    let status: TargetStatus = serde_json::from_value(status).unwrap();
    let releases = releases(runs);
    assert_eq!(healthy::choose_release(&status, releases.iter()).map(history::tag), expected);
}

fn crashing() -> Value {
    json!({ "conditions": [{
        "type": "CrashLoop", "status": "True", "reason": "CrashLoop", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }] })
}
