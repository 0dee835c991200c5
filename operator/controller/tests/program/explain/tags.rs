//! `explain` for a registry's tags.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
};

use super::support::{candidates, failure, github, json};

/// Starts a registry that answers every request with these tags, and returns its address.
fn registry(tags: &[&str]) -> String {
    let body = serde_json::json!({ "tags": tags }).to_string();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            BufReader::new(&connection).lines().map_while(Result::ok).find(String::is_empty);
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}", body.len());
            write!(connection, "{head}\r\nconnection: close\r\n\r\n{body}").unwrap();
        }
    });
    address
}

#[test]
fn tags_are_explained_without_github() {
    let github = github(&[]);
    let host = registry(&["1.0.0", "1.1.0", "1.1.0-slim", "2.0.0", "9999", "latest"]);
    let repo = format!("oci://{host}/acme/web");
    let allow = format!("--allow-host=http://{host}");
    let explained = json(&github, &[&repo, &allow, "--range=^1", "--running=1.0.0"]);
    let expected = ["2.0.0 Range", "1.1.0 free", "1.0.0 Lower"].map(str::to_owned).to_vec();
    assert_eq!(candidates(&explained), (expected, Some("1.1.0")));
    let explained = json(&github, &[&repo, &allow, "--tag-pattern={version}-slim"]);
    assert_eq!(candidates(&explained).1, Some("1.1.0-slim"));
    let (message, _) = failure(&github, &[&repo, &allow]);
    assert!(message.contains("range"), "{message}");
    assert_eq!(github.log().len(), 0);
}
