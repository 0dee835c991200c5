//! Reads users' files: objects as kubectl does, in YAML or JSON, and certificates. A file may be
//! in UTF-8 or UTF-16.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use encoding_rs::{Encoding, UTF_8};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::Value;
use serde_saphyr::options::DuplicateKeyPolicy;

use crate::dialect::{self, Preserve};

/// Size limit of a file, in bytes.
pub const MAX_BYTES: u64 = 64 << 20;
/// How deeply mappings and sequences may be nested.
const MAX_DEPTH: usize = 64;
/// The most nodes that aliases may add to a document.
const MAX_ALIASED_NODES: usize = 100_000;

/// Why a file cannot be read. No variant quotes the content, which may be a Secret.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it is over {} MiB", MAX_BYTES >> 20)]
    TooLarge,
    #[error("it is neither UTF-8 nor UTF-16 with a byte order mark")]
    Encoding,
    #[error("it is nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("its aliases expand to more than {MAX_ALIASED_NODES} nodes")]
    Aliases,
    #[error("it is not valid YAML or JSON at line {line}, column {column}")]
    Syntax {
        /// Counted from 1.
        line: u64,
        /// Counted from 1.
        column: u64,
    },
    /// Holds the document's number, counted from 1.
    #[error("document {0} is not an object")]
    NotAnObject(usize),
    #[error("there is no object in it")]
    Empty,
    #[error("expected PEM CERTIFICATE blocks")]
    NoCertificate,
}

/// Reads a file, up to the size limit.
pub fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    let mut bytes = Vec::new();
    // One byte more than the limit shows whether the file exceeds it.
    let length = File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if length as u64 > MAX_BYTES { Err(FileError::TooLarge) } else { Ok(bytes) }
}

/// Reads the certificates in a PEM file. There must be at least one.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    parse_certificates(&read(path)?)
}

fn parse_certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileError> {
    // The comments between the blocks may be in any encoding.
    let (text, _encoding, _is_malformed) = UTF_8.decode(bytes);
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        // The parser's error can quote the file, which may be a private key.
        Ok(_) | Err(_) => Err(FileError::NoCertificate),
    }
}

/// Parses the objects in a file, flattening Lists and arrays.
///
/// # Errors
///
/// Fails if the file is malformed, exceeds a limit, or has no document. An empty List is valid.
pub fn parse_objects(bytes: &[u8]) -> Result<Vec<Value>, FileError> {
    let mut documents = parse_documents(&decode_text(bytes)?)?;
    documents.retain(|document| !document.is_null());
    if documents.is_empty() {
        return Err(FileError::Empty);
    }

    let mut objects = Vec::new();
    for (number, document) in (1..).zip(documents) {
        collect_objects(document, number, &mut objects)?;
    }
    Ok(objects)
}

/// Adds `value` to `objects`, or its items if it is a List or an array.
fn collect_objects(
    mut value: Value,
    document_number: usize,
    objects: &mut Vec<Value>,
) -> Result<(), FileError> {
    let has_list_kind = value["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
    if has_list_kind && value["items"].is_array() {
        value = value["items"].take();
    }

    match value {
        Value::Array(items) => {
            for item in items {
                collect_objects(item, document_number, objects)?;
            }
        }
        Value::Object(_) => objects.push(value),
        Value::Null => {}
        _ => return Err(FileError::NotAnObject(document_number)),
    }
    Ok(())
}

/// Decodes UTF-8 or UTF-16, and removes the byte order mark. PowerShell's `>` writes UTF-16, and
/// Notepad adds a mark to UTF-8.
///
/// # Errors
///
/// Fails if the text is malformed.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, FileError> {
    let (text, _encoding, is_malformed) = UTF_8.decode(bytes);

    // UTF-16 without a byte order mark can be valid UTF-8, but is then full of NUL characters.
    if is_malformed || text.contains('\0') {
        return Err(FileError::Encoding);
    }
    Ok(text)
}

/// Whether the bytes start with the byte order mark of UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some_and(|(encoding, _length)| encoding != UTF_8)
}

/// Parses YAML or JSON documents, without flattening Lists.
///
/// # Errors
///
/// Fails if the text is malformed or exceeds a limit.
pub fn parse_documents(text: &str) -> Result<Vec<Value>, FileError> {
    // JSON may be indented with tabs, which YAML does not allow.
    if let Ok(values) = serde_json::Deserializer::from_str(text).into_iter().collect() {
        return Ok(values);
    }

    match parse_standard_yaml(text) {
        Ok(values) if !dialect::may_be_misread(text) => Ok(values),
        // The text is, or may be, written in the dialect that only Go's parser accepts.
        Ok(_) | Err(FileError::Syntax { .. }) => {
            // Concatenated files keep their byte order marks. kubectl accepts that, since it parses
            // each document separately.
            let text = text.replace("---\n\u{feff}", "---\n").replace("---\r\n\u{feff}", "---\r\n");
            parse_standard_yaml(&dialect::to_standard_yaml(&text, Preserve::Values))
        }
        Err(error) => Err(error),
    }
}

fn parse_standard_yaml(text: &str) -> Result<Vec<Value>, FileError> {
    // These options follow Go's parser, which lets the last of repeated keys win and reads `0644`
    // as octal. A snippet in an error would quote the file. The file's size already limits
    // everything but depth and alias expansion.
    let options = serde_saphyr::options! {
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        non_finite_float_policy: serde_saphyr::options::NonFiniteFloatPolicy::AsString,
        legacy_octal_numbers: true,
        with_snippet: false,
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: MAX_ALIASED_NODES },
        budget: serde_saphyr::budget! {
            max_depth: MAX_DEPTH,
            max_documents: usize::MAX,
            // A node takes at most two events of the parser, for its start and its end.
            max_events: text.len() * 2 + MAX_ALIASED_NODES * 2,
            max_nodes: usize::MAX,
            enforce_alias_anchor_ratio: false,
        },
    };

    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| to_file_error(&error))
}

fn to_file_error(error: &serde_saphyr::Error) -> FileError {
    // The parser wraps errors that occur inside an alias, so only the message identifies them.
    let message = error.to_string().to_lowercase();
    if message.contains("depth") || message.contains("recursion limit") {
        return FileError::TooDeep;
    }
    if message.contains("replay") || message.contains("budget") {
        return FileError::Aliases;
    }

    match error.location() {
        Some(location) => FileError::Syntax { line: location.line(), column: location.column() },
        None => FileError::Syntax { line: 1, column: 1 },
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[test]
    fn certificates_are_found_however_the_file_was_saved() {
        let pem = "-----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----\n";
        let windows = format!("\u{feff}{}", pem.replace('\n', "\r\n"));
        let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let with_latin1_comment = [b"# Z\xfcrich\n", pem.as_bytes()].concat();

        for bytes in [pem.as_bytes(), windows.as_bytes(), &utf16, &with_latin1_comment] {
            assert_eq!(parse_certificates(bytes).unwrap(), [CertificateDer::from(vec![1, 2, 3])]);
        }
    }

    #[rstest]
    #[case::documents("---\nkind: Ä\n---\n---\nkind: B\n", &["Ä", "B"])]
    #[case::list("kind: List\nitems:\n- kind: A\n- kind: B\n", &["A", "B"])]
    #[case::empty_list("kind: List\nitems: []\n", &[])]
    #[case::typed_list("kind: PodList\nitems:\n- kind: Pod\n---\nkind: C\n", &["Pod", "C"])]
    #[case::json("{\n\t\"kind\": \"A\"\n}\n[{\"kind\": \"B\"}]", &["A", "B"])]
    #[case::not_a_list("kind: AllowList\n", &["AllowList"])]
    #[case::joined_files("kind: A\n---\n\u{feff}kind: B\n", &["A", "B"])]
    #[case::a_key_twice("kind: A\nkind: B\n", &["B"])]
    #[case::a_merge_key("base: &base {kind: A}\n<<: *base\n", &["A"])]
    fn objects_are_found_however_the_file_was_saved(#[case] text: &str, #[case] expected: &[&str]) {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16 =
            |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect::<Vec<_>>();

        for bytes in [
            text.as_bytes(),
            windows.as_bytes(),
            &utf16(u16::to_le_bytes),
            &utf16(u16::to_be_bytes),
        ] {
            let parsed = parse_objects(bytes).unwrap();
            let kinds: Vec<_> =
                parsed.iter().map(|object| object["kind"].as_str().unwrap()).collect();
            assert_eq!(kinds, expected);
        }
    }

    #[rstest]
    #[case::lone_dashes("[-f, -, {to: -}]", json!(["-f", "-", { "to": "-" }]))]
    #[case::colons("[it's:, é:]", json!(["it's:", "é:"]))]
    #[case::colon_after_a_key("{a: b:}", json!({ "a": "b:" }))]
    #[case::colon_in_quotes("['a:,', \"b:]\"]", json!(["a:,", "b:]"]))]
    #[case::apostrophes(r#""\'a\' \\' \"b\"""#, json!(r#"'a' \' "b""#))]
    #[case::comment("'7'#was 6", json!("7"))]
    #[case::tabs("[\n\ta,\n\tb]", json!(["a", "b"]))]
    fn yaml_that_only_go_accepts_has_the_same_value(#[case] value: &str, #[case] expected: Value) {
        let parsed = parse_documents(&format!("a: 1\n---\nargs: {value}\n")).unwrap();
        assert_eq!(parsed[1]["args"], expected);
    }

    #[rstest]
    #[case::empty("# nothing\n", "no object")]
    #[case::scalar("a: 1\n---\nhunter2", "document 2 is not an object")]
    #[case::sequence("- a\n", "not an object")]
    #[case::broken("a: 1\n---\nb: *hunter2\n", "line 3")]
    #[case::half_a_character(b"\xff\xfea", "UTF-16")]
    #[case::lone_surrogate(b"\xff\xfe\x00\xd8a\0", "UTF-16")]
    #[case::latin1(b"a: hunter2\xe4", "UTF-8")]
    #[case::no_byte_order_mark(b"a\0:\0", "byte order mark")]
    #[case::aliases(
        format!("x: &a [{}]\nz: [{}]", "a, ".repeat(3000), "*a, ".repeat(3000)),
        "aliases expand"
    )]
    #[case::flow_nesting(format!("x: {}", "[".repeat(100_000)), "64 levels")]
    #[case::block_nesting("- ".repeat(100_000), "64 levels")]
    fn error_names_the_cause_without_quoting_the_file(
        #[case] bytes: impl AsRef<[u8]>,
        #[case] words: &str,
    ) {
        let error = parse_objects(bytes.as_ref()).unwrap_err().to_string();
        assert!(error.contains(words) && !error.contains("hunter2"), "{error}");
    }
}
