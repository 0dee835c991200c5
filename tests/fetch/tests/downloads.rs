//! Tests the program against a mock channel on the loopback interface.

use std::{
    fs,
    io::{BufRead as _, BufReader, Cursor, Write as _},
    net::TcpListener,
    process::{Command, Output},
    thread,
};

use anyhow::Result;
use bzip2::{Compression, write::BzEncoder};
use data_encoding::HEXLOWER;
use ruzstd::encoding::{CompressionLevel, compress};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use zip::{ZipWriter, write::SimpleFileOptions};

const CONDA: &str = "linux-64/tool-1-0.conda";
const TAR_BZ2: &str = "linux-64/tool-1-0.tar.bz2";

/// A package with the one file `tool`.
fn package(name: &str) -> Result<Vec<u8>> {
    let folder = tempfile::tempdir()?;
    let tool = folder.path().join("tool");
    fs::write(&tool, "a program")?;
    let mut files = tar::Builder::new(Vec::new());
    files.append_path_with_name(tool, "tool")?;
    let files = files.into_inner()?;

    if name == TAR_BZ2 {
        let mut encoder = BzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&files)?;
        return Ok(encoder.finish()?);
    }

    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file("metadata.json", SimpleFileOptions::default())?;
    zip.write_all(br#"{"conda_pkg_format_version": 2}"#)?;
    zip.start_file("pkg-tool-1-0.tar.zst", SimpleFileOptions::default())?;
    compress(files.as_slice(), &mut zip, CompressionLevel::Fastest);
    Ok(zip.finish()?.into_inner())
}

fn response(status: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// Runs the program with the digest of `pinned`, against a server that sends `response` and then
/// closes the connection.
fn fetch(name: &str, pinned: &[u8], response: Vec<u8>) -> Result<(Output, TempDir)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let channel = format!("http://{}/channel", listener.local_addr()?);
    let expected = format!("GET /channel/{name} HTTP/1.1");
    thread::spawn(move || {
        let (mut stream, _) = listener.accept()?;
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert_eq!(head[0], expected);
        stream.write_all(&response)
    });
    let folder = tempfile::tempdir()?;
    let sha256 = HEXLOWER.encode(&Sha256::digest(pinned));
    let output = Command::new(env!("CARGO_BIN_EXE_belay-fetch"))
        .args([&channel, name, &sha256])
        .arg(folder.path())
        .env("NO_PROXY", "127.0.0.1")
        .output()?;
    Ok((output, folder))
}

#[test]
fn both_formats_are_unpacked() -> Result<()> {
    for name in [CONDA, TAR_BZ2] {
        let package = package(name)?;
        let (output, folder) = fetch(name, &package, response("200 OK", &package))?;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(fs::read_to_string(folder.path().join("tool"))?, "a program");
        assert_eq!(fs::read_dir(folder.path())?.count(), 1);
    }
    Ok(())
}

#[test]
fn a_broken_download_says_why_and_leaves_nothing() -> Result<()> {
    let package = package(CONDA)?;
    let mut cut_short = response("200 OK", &package);
    cut_short.pop();
    let changed = [package.as_slice(), b"more"].concat();
    for (response, cause) in [
        (Vec::new(), "error sending request"),
        (response("404 Not Found", b""), "the server answered 404"),
        (response("503 Service Unavailable", b""), "the server answered 503"),
        (cut_short, "it stopped after"),
        (response("200 OK", b"<h1>Log in to this network</h1>"), "its SHA-256 is"),
        (response("200 OK", &changed), "its SHA-256 is"),
    ] {
        let (output, folder) = fetch(CONDA, &package, response)?;
        let error = String::from_utf8(output.stderr)?;
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.contains(CONDA) && error.contains(cause), "{cause}: {error}");
        assert_eq!(fs::read_dir(folder.path())?.count(), 0, "{cause}");
    }
    Ok(())
}
