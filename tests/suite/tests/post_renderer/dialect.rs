//! Generated YAML that bends the specification, with the real Helm as the judge of what it means.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_post_renderer::{
    scan,
    splice::{self, Action, Edit},
    verify,
};
use belay_suite::{helms::Major, random::SplitMix64};
use rstest::rstest;
use serde_json::Value;

use crate::runs::{CHART_IMAGE, Helm, LIVE, WEB_MANIFEST};

/// Ways to write the image.
const IMAGES: &[&str] = &[
    "web:1",
    "\"web:1\"#old",
    "'web:1'#",
    "\"web:1\"\t# old",
    "\tweb:1",
    ">-#old\n          web:1",
];

/// Values of the fields around it.
const VALUES: &[&str] = &[
    "plain",
    "[tar, -xf, -]",
    "[-, -,-]",
    "{from: -}",
    "[[-], '-]', \"-,\"]",
    "[a,\tb]",
    "{a:\tb}",
    "[\ta\t]",
    "[a,\n\tb]",
    "[\n\t\t\"a\",\n\t\t\"b\"\n\t]",
    "{a: b, # c\n\td: -}",
    "[a,\nb]",
    r#""it\'s \\\'é\' \"\\""#,
    r"['a\', -]",
    "\"7\"#was 6",
    "'é'#ü: [",
    "[a]#b",
    "{}#",
    "[a,#b\n          c]",
    "[#b\n          c]",
    "a#b",
    "|#c\n          [-] \"\\'\"#",
    "\"a\nb\"",
    "\"a\n\tb\"",
    "[a:b, c: d]",
    "{a: [b]}",
    "[a, b,]",
    "[echo, Status:, é:]",
    "{a: b:, c: d:}",
];

fn generated() -> Vec<String> {
    let (head, _) = WEB_MANIFEST.split_once("        image:").unwrap_or_default();
    let document = |before: &str, image: &str, after: &str| {
        format!("{head}        command: {before}\n        image: {image}\n        args: {after}\n")
    };
    let mut random = SplitMix64::new(1);
    let mut all: Vec<_> = VALUES.iter().map(|value| document("a", IMAGES[0], value)).collect();
    all.extend(IMAGES.iter().map(|image| document("a", image, "b")));
    for _ in 0..200 {
        let [before, image, after] =
            [VALUES, IMAGES, VALUES].map(|choices| *random.one_of(choices));
        all.push(
            document(before, image, after).replace('\n', random.one_of::<&str>(&["\n", "\r\n"])),
        );
    }
    all
}

/// What Helm's YAML reader makes of each text.
async fn read_by(helm: &Helm, texts: &[String]) -> Result<Vec<Value>> {
    let chart = tempfile::tempdir()?;
    fs::create_dir(chart.path().join("templates"))?;
    fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: reader, version: 1.0.0}")?;
    fs::write(chart.path().join("values.yaml"), serde_json::json!({ "texts": texts }).to_string())?;
    fs::write(
        chart.path().join("templates/all.yaml"),
        "read:\n{{ range .Values.texts }}- {{ fromYaml . | toJson }}\n{{ end }}",
    )?;
    let output = helm.tool().await?.arg("template").arg(chart.path()).ok().await?;
    let read = output
        .lines()
        .filter_map(|line| line.strip_prefix("- "))
        .map(serde_json::from_str)
        .collect::<Result<Vec<_>, _>>()?;
    ensure!(read.len() == texts.len(), "{output}");
    Ok(read)
}

fn edited(text: &[u8], action: Action<&str>) -> Result<String> {
    let manifest = scan::read(text, "belay.dev")?;
    let edits = [Edit::image(&manifest, 0, 0, action)];
    let spliced = splice::apply(&manifest, &edits)?;
    verify::check(&manifest, &edits, &spliced)?;
    Ok(String::from_utf8(spliced.bytes.into_owned())?)
}

#[rstest]
#[case::preserve(Major::Three, Action::Preserve(LIVE))]
#[case::strip(Major::Four, Action::Strip(LIVE))]
#[tokio::test]
async fn helm_reads_the_same_but_for_the_image(
    #[case] major: Major,
    #[case] action: Action<&'static str>,
) -> Result<()> {
    let helm = Helm::new(major).await?;
    let inputs = generated();
    let edit = |input: &String| {
        edited(input.as_bytes(), action).unwrap_or_else(|error| format!("# {error:#}"))
    };
    let outputs: Vec<_> = inputs.iter().map(edit).collect();
    let before = read_by(&helm, &inputs).await?;
    let after = read_by(&helm, &outputs).await?;
    let mut wrong = Vec::new();
    for (at, mut expected) in before.into_iter().enumerate() {
        let container =
            expected.pointer_mut("/spec/template/spec/containers/0").and_then(Value::as_object_mut);
        let container =
            container.with_context(|| format!("Helm does not read {:?}", inputs[at]))?;
        match action {
            Action::Preserve(image) => container.insert("image".to_owned(), image.into()),
            Action::Strip(..) => container.remove("image"),
        };
        if after[at] != expected {
            wrong.push(format!(
                "{:?} became {:?}",
                inputs[at].rsplit("command").next(),
                outputs[at]
            ));
        }
    }
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

#[rstest]
#[case::odd_line_break("x: \"a\u{2028}b\"\n".to_owned(), "not standard YAML")]
#[case::too_many_oddities(format!("x: [{}]\n", "-,".repeat(300)), "not standard YAML")]
#[case::aliases(format!("x: &a [{}]\nz: [{}]\n", "a,".repeat(900), "*a ,".repeat(900)), "400,000 nodes")]
fn what_cannot_be_edited_stops_only_an_edit(#[case] more: String, #[case] why: &str) {
    let text = format!("{WEB_MANIFEST}{more}");
    assert_eq!(
        scan::read(text.as_bytes(), "belay.dev").unwrap().workloads[0].name.as_deref(),
        Some("web")
    );
    for action in [Action::Preserve(LIVE), Action::Strip(LIVE)] {
        let error = edited(text.as_bytes(), action).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[rstest]
#[case("\u{85}")]
#[case("\u{2028}")]
fn a_line_break_that_only_helm_knows_hides_no_workload(#[case] line_break: &str) {
    let text = WEB_MANIFEST.replacen("apps/v1", &format!("apps/v1{line_break}"), 1);
    let error = edited(text.as_bytes(), Action::Preserve(LIVE)).unwrap_err().to_string();
    assert!(error.contains("not standard YAML"), "{error}");
}

#[rstest]
fn deep_nesting_is_named_whatever_stands_before_it(
    #[values("a", "[-]", "\"a\u{2028}\"")] before: &str,
) {
    let text =
        format!("{WEB_MANIFEST}w: {before}\nx: {}{}\n", "[".repeat(100_000), "]".repeat(100_000));
    let error = format!("{:#}", edited(text.as_bytes(), Action::Preserve(LIVE)).unwrap_err());
    assert!(error.contains("deeper than 512 levels"), "{error}");
}

#[test]
fn joined_files_may_keep_their_byte_order_marks() {
    let workload = &WEB_MANIFEST[WEB_MANIFEST.find("apiVersion").unwrap()..];
    let text = format!("\u{feff}kind: Other\r\n---\r\n\u{feff}{workload}");
    assert_eq!(
        edited(text.as_bytes(), Action::Preserve(LIVE)).unwrap(),
        text.replace(CHART_IMAGE, LIVE)
    );
}

#[test]
fn utf_16_is_never_passed_through_unread() {
    for (mark, bytes) in [
        ("\u{feff}", u16::to_le_bytes as fn(_) -> _),
        ("", u16::to_le_bytes),
        ("\u{feff}", u16::to_be_bytes),
    ] {
        let text: Vec<_> = format!("{mark}{WEB_MANIFEST}").encode_utf16().flat_map(bytes).collect();
        assert_eq!(scan::read(&text, "belay.dev").unwrap_err(), scan::ScanError::Utf16);
    }
}
