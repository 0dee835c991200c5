//! The demo's recording, `docs/demo.cast` (asciicast version 2).
//!
//! The recording is the output of a real run, with long waits shortened. Two recordings are equal
//! if their lines match after [`mask`] has hidden what differs between runs.

mod mask;

use std::{
    env, fs,
    io::{BufRead as _, BufReader},
    path::PathBuf,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use belay_testkit::helms::suite;
use serde_json::{Value, json};

use self::mask::{mask_ports, masked};
use super::tell;

/// Relative to the repository root.
const CAST: &str = "docs/demo.cast";

/// The terminal size for playback.
const SIZE: (u16, u16) = (120, 40);

/// Longer pauses between two lines are shortened to this.
const MAX_PAUSE: Duration = Duration::from_millis(1500);

/// A line of output, with the time when it was printed.
struct Line {
    at: Duration,
    text: String,
}

/// Runs the demo, and writes the recording. With `check`, it only compares the recording with the
/// demo's output.
pub(super) fn record(check: bool) -> Result<()> {
    let lines = play()?;

    if check {
        let written = fs::read_to_string(file(CAST)).with_context(|| format!("read {CAST}"))?;
        let written = texts(&written).with_context(|| format!("understand {CAST}"))?;
        let shown: Vec<String> = lines.into_iter().map(|line| line.text).collect();
        compare(&written, &shown)?;
        tell::say(&format!("{CAST} shows what was shown."));
        return Ok(());
    }

    fs::write(file(CAST), cast(&lines)).with_context(|| format!("write {CAST}"))?;
    tell::say(&format!("{CAST} is written."));
    Ok(())
}

/// Runs the demo as a child process, echoes its output, and timestamps each line.
fn play() -> Result<Vec<Line>> {
    let program = env::current_exe().context("find this program")?;
    let mut command = Command::new(program);
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().context("start the demo")?;

    let begun = Instant::now();
    let mut lines = vec![Line { at: Duration::ZERO, text: "$ cargo xtask demo".to_owned() }];
    for line in BufReader::new(child.stdout.take().context("no output")?).lines() {
        let line = line.context("read what the demo shows")?;
        println!("{line}");
        lines.push(Line { at: begun.elapsed(), text: mask_ports(&line) });
    }

    let status = child.wait().context("wait for the demo")?;
    ensure!(status.success(), "the demo ended with {status}");
    Ok(lines)
}

fn cast(lines: &[Line]) -> String {
    let (width, height) = SIZE;
    let mut cast =
        format!(r#"{{"version":2,"width":{width},"height":{height},"title":"cargo xtask demo"}}"#);
    cast.push('\n');

    let mut before = Duration::ZERO;
    let mut now = Duration::ZERO;
    for line in lines {
        now += line.at.saturating_sub(before).min(MAX_PAUSE);
        before = line.at;
        let seconds = (now.as_secs_f64() * 1000.0).round() / 1000.0;
        let event = json!([seconds, "o", format!("{}\r\n", line.text)]).to_string();
        cast.push_str(&event);
        cast.push('\n');
    }
    cast
}

/// The lines of output that a recording holds.
fn texts(cast: &str) -> Result<Vec<String>> {
    let mut lines = cast.lines();
    let header: Value = serde_json::from_str(lines.next().context("it is empty")?)?;
    ensure!(header["version"] == 2, "it is not asciicast, version 2");

    let mut shown = String::new();
    for line in lines {
        let (_, _, text): (f64, String, String) =
            serde_json::from_str(line).with_context(|| format!("read {line}"))?;
        shown.push_str(&text);
    }
    Ok(shown.lines().map(str::to_owned).collect())
}

/// Fails if the masked lines differ, and shows the difference.
fn compare(written: &[String], shown: &[String]) -> Result<()> {
    let written = masked(written);
    let shown = masked(shown);
    let same = written.iter().zip(&shown).take_while(|(old, new)| old == new).count();
    let old = &written[same..];
    let new = &shown[same..];
    if old.is_empty() && new.is_empty() {
        return Ok(());
    }

    let tail = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let removed = old[..old.len() - tail].iter().map(|line| format!("- {line}"));
    let added = new[..new.len() - tail].iter().map(|line| format!("+ {line}"));
    let difference: Vec<String> = removed.chain(added).collect();
    bail!(
        "the demo no longer shows what {CAST} does; with times, names and ports masked:\n{}\nif that is meant, run \
         `cargo xtask demo --record`, and commit {CAST}",
        difference.join("\n")
    )
}

/// Resolves a path from the repository root.
fn file(path: &str) -> PathBuf {
    suite("../..").join(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(texts: &[&str]) -> Vec<Line> {
        let seconds = [0, 1, 61, 61];
        let with_time = texts.iter().zip(seconds);
        with_time
            .map(|(text, at)| Line { at: Duration::from_secs(at), text: (*text).to_owned() })
            .collect()
    }

    #[test]
    fn a_recording_is_read_as_it_was_written_with_short_waits() {
        let cast = cast(&lines(&["$ demo", "one", "\"two\" ✔", ""]));
        let events: Vec<&str> = cast.lines().collect();
        assert_eq!(
            events,
            [
                r#"{"version":2,"width":120,"height":40,"title":"cargo xtask demo"}"#,
                r#"[0.0,"o","$ demo\r\n"]"#,
                r#"[1.0,"o","one\r\n"]"#,
                r#"[2.5,"o","\"two\" ✔\r\n"]"#,
                r#"[2.5,"o","\r\n"]"#,
            ]
        );
        assert_eq!(texts(&cast).unwrap(), ["$ demo", "one", "\"two\" ✔", ""]);
        texts("").unwrap_err();
        texts("{\"version\":1}\n").unwrap_err();
    }

    #[test]
    fn a_difference_is_shown_with_the_command_that_records_again() {
        let old = ["a 3s", "b", "c", "d"].map(str::to_owned);
        let new = ["a 4s", "B", "c"].map(str::to_owned);
        compare(&old, &old).unwrap();
        let error = compare(&old, &new).unwrap_err().to_string();
        let (_, differ) = error.split_once("masked:\n").unwrap();
        assert!(differ.starts_with("- b\n- c\n- d\n+ B\n+ c\nif that is meant"), "{error}");
        assert!(error.contains("cargo xtask demo --record"), "{error}");
    }
}
