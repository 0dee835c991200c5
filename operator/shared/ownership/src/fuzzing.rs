//! This crate's fuzz target.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{
    Answer, Entry, FieldPath, Lookup, MAX_ANSWERS, Ownership, Query, Segment, State, Via,
    conflict::ReportedConflict,
};

/// How many of an input's paths are looked up again. More would only slow the fuzzer down.
const MAX_PATHS: usize = 64;

/// Separates `managedFields` from the live object.
const SEPARATOR: &[u8] = b"\n---\n";

/// Decodes and queries `data`, which has three parts: a query on the first line, `managedFields` as
/// JSON, and, after a `---` line, a live object.
///
/// # Panics
///
/// Panics if a printed path does not parse back, an entry appears in more than one of an answer's
/// `owners`, `parents` and `below`, the order of entries changes an answer, or a lookup misses an
/// entry's own field.
pub fn fuzz(data: &[u8]) {
    let (line, rest) = split_once(data, b"\n");
    let (entries, live) = split_once(rest, SEPARATOR);
    let line = String::from_utf8_lossy(line);
    let live: Option<Value> = serde_json::from_slice(live).ok();

    let query = check_query(&line);
    // The line also serves as a message of the API server, whose parser must not panic either.
    let _ = ReportedConflict::of_cause("FieldManagerConflict", &line, "");

    let from_bytes = Ownership::from_json(entries);
    if let (Ok(ownership), Some(query)) = (&from_bytes, &query) {
        check_lookup(ownership, &ownership.lookup(query, live.as_ref()));
    }

    let Ok(value) = serde_json::from_slice::<Value>(entries) else { return };
    let Ok(ownership) = Ownership::from_value(&value) else {
        assert!(from_bytes.is_err(), "bytes are read where the value is not");
        return;
    };
    assert!(from_bytes.is_ok(), "the value is read where bytes are not");
    check_entries(&ownership);

    if let Value::Array(mut entries) = value {
        entries.reverse();
        let Ok(reversed) = Ownership::from_value(&Value::Array(entries)) else {
            panic!("reversed entries are not read");
        };
        check_order_is_irrelevant(&ownership, &reversed, query.as_ref(), live.as_ref());
    }
}

/// The second part is empty if `data` lacks the separator.
fn split_once<'d>(data: &'d [u8], separator: &[u8]) -> (&'d [u8], &'d [u8]) {
    match data.windows(separator.len()).position(|window| window == separator) {
        Some(start) => (&data[..start], &data[start + separator.len()..]),
        None => (data, &[]),
    }
}

fn check_query(line: &str) -> Option<Query> {
    let query: Query = line.parse().ok()?;
    assert!(!query.segments().is_empty(), "an empty query");

    let printed = query.to_string();
    // The printed query may exceed the parser's size limit.
    if printed.len() <= crate::MAX_PATH_BYTES {
        assert_eq!(printed.parse().as_ref(), Ok(&query), "{printed}");
    }
    Some(query)
}

fn check_lookup(ownership: &Ownership, lookup: &Lookup<'_>) {
    assert!(!lookup.answers.is_empty(), "no answer");
    assert!(lookup.answers.len() <= MAX_ANSWERS, "too many answers");
    let owned_paths: Vec<_> = ownership.entries().map(|entry| (entry, entry.paths())).collect();

    let mut paths = BTreeSet::new();
    for answer in &lookup.answers {
        assert!(paths.insert(&answer.path), "two answers for {}", answer.path);
    }

    for answer in lookup.answers.iter().take(MAX_PATHS) {
        check_answer(answer);
        for (entry, owned) in &owned_paths {
            check_claim(answer, *entry, owned);
        }
    }
}

/// Checks an answer against one owner's list of paths.
fn check_claim(answer: &Answer<'_>, entry: Entry<'_>, owned: &[FieldPath]) {
    // `depth` is how many elements of the path the owner's entry has.
    let asked = answer.path.elements();
    let mut depth = asked.len();
    while depth > 0 && !owned.iter().any(|path| path.elements().starts_with(&asked[..depth])) {
        depth -= 1;
    }
    // Whether the entry owns that prefix of the path itself, and not only fields below it.
    let is_member = depth > 0 && owned.iter().any(|path| path.elements() == &asked[..depth]);

    let owner = answer.owners.iter().find(|owner| owner.entry == entry);
    let via = owner.map(|owner| &owner.via);
    let is_in_parents = answer.parents.contains(&entry);
    let is_in_below = answer.below.contains(&entry);

    match (depth == asked.len(), is_member) {
        (true, true) => {
            assert_eq!(via, Some(&Via::Field), "{} is exactly {entry:?}'s", answer.path);
        }
        (true, false) => assert!(is_in_below, "{entry:?} has something below {}", answer.path),
        (false, true) => match via {
            Some(Via::Atomic(whole)) => assert_eq!(whole.elements(), &asked[..depth]),
            other => {
                assert!(is_in_parents && other.is_none(), "{entry:?} claims above {}", answer.path);
            }
        },
        (false, false) => {
            assert!(
                via.is_none() && !is_in_parents && !is_in_below,
                "{entry:?} has no part in {}",
                answer.path
            );
        }
    }
}

fn check_answer(answer: &Answer<'_>) {
    let owners = answer.owners.iter().map(|owner| owner.entry.identity());
    let parents = answer.parents.iter().map(|entry| entry.identity());
    let below = answer.below.iter().map(|entry| entry.identity());
    let mut all: Vec<_> = owners.chain(parents).chain(below).collect();
    let count = all.len();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), count, "one identity in two classes");

    let owned = !answer.owners.is_empty();
    match answer.state {
        State::Owned => assert!(owned, "owned by nobody"),
        State::Unowned | State::NoManagedFields => assert!(!owned, "unowned with owners"),
        State::Untracked => {}
    }
}

fn check_entries(ownership: &Ownership) {
    for entry in ownership.entries() {
        let paths = entry.paths();
        assert_eq!(paths.len(), entry.len(), "the count is not that of the paths");
        assert!(entry.compare(&paths).is_empty(), "an entry differs from itself");
        for path in paths.iter().take(MAX_PATHS) {
            assert!(entry.has(path), "{path} is not in its entry");
            let answer = ownership.at(path);
            check_answer(&answer);
            let is_owner = answer.owners.iter().any(|owner| owner.entry == entry);
            assert!(is_owner, "{path} is not its entry's");
            check_printed(path);
        }
    }
}

fn check_printed(path: &FieldPath) {
    let printed = path.to_string();
    if printed.len() > crate::MAX_PATH_BYTES {
        return;
    }

    let query = Query::from(path);
    let parsed: Result<Query, _> = printed.parse();
    assert_eq!(parsed.as_ref(), Ok(&query), "{printed}");
    for (segment, element) in query.segments().iter().zip(path.elements()) {
        assert!(matches!(segment, Segment::One(converted) if converted == element));
    }
}

fn check_order_is_irrelevant(
    ownership: &Ownership,
    reversed: &Ownership,
    query: Option<&Query>,
    live: Option<&Value>,
) {
    if ownership.undecodable().iter().any(|entry| entry.problem.depends_on_order()) {
        return;
    }
    assert_eq!(ownership.undecodable(), reversed.undecodable(), "the order changes the problems");

    let Some(query) = query else { return };
    let answers = ownership.lookup(query, live).answers;
    let reversed_answers = reversed.lookup(query, live).answers;

    // Entries of different objects compare by identity.
    for (answer, reversed) in answers.iter().zip(&reversed_answers) {
        let path = &answer.path;
        assert_eq!(*path, reversed.path, "the order changes the paths");
        assert_eq!(answer.owners, reversed.owners, "the order changes the owners of {path}");
        assert_eq!(answer.parents, reversed.parents, "the order changes the claims on {path}");
        assert_eq!(answer.below, reversed.below, "the order changes what is below {path}");
    }
    assert_eq!(answers.len(), reversed_answers.len(), "the order changes the answers");
}
