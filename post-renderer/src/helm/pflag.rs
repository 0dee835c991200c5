//! Splits arguments into flags, values and positional arguments, as pflag does.
//!
//! This follows pflag 1.0.10, which Helm 3 and 4 both use, including its quirks: `-n=` has the
//! value `=`; a group that starts with an unknown letter, such as `-fnope.yaml`, is read letter by
//! letter; and `-test.…` is skipped.

use super::{
    flags::{self, Arity, Flag, Learned, Scope},
    invocation::ParseProblem,
};

/// A flag's value is invalid.
pub(super) struct BadValue;

/// Called for each flag, with its value if it has one.
pub(super) type Take<'t, 'a> =
    dyn FnMut(&'static Flag, Option<&'a str>) -> Result<(), BadValue> + 't;

#[derive(Default)]
pub(super) struct Parsed<'a> {
    /// The positional arguments.
    pub(super) names: Vec<&'a str>,
    pub(super) problem: Option<ParseProblem>,
    /// The first flag that is not known and might take the next argument, with its dashes.
    pub(super) unknown: Option<String>,
}

/// Parses all arguments but the one at index `skip`, as the command of this scope does.
///
/// [`Scope::Root`] gives Helm's first pass: it skips unknown flags and what looks like their
/// values, and stops silently at the first error.
pub(super) fn read<'a>(
    args: &'a [String],
    skip: Option<usize>,
    scope: Scope,
    learned: &Learned,
    take: &mut Take<'_, 'a>,
) -> Parsed<'a> {
    let mut reader =
        Reader { args, skip, next: 0, at: 0, scope, learned, take, parsed: Parsed::default() };
    while let Some(word) = reader.word() {
        reader.at = reader.next;
        let step = match word.strip_prefix('-') {
            None | Some("") => {
                reader.parsed.names.push(word);
                Ok(())
            }
            Some("-") => {
                while let Some(word) = reader.word() {
                    reader.parsed.names.push(word);
                }
                Ok(())
            }
            Some(rest) => match rest.strip_prefix('-') {
                Some(flag) => reader.long(flag),
                None => reader.group(rest),
            },
        };
        match step {
            Ok(()) => {}
            Err(_) if scope == Scope::Root => break,
            Err(problem) => {
                reader.parsed.problem.get_or_insert(problem);
            }
        }
    }
    reader.parsed
}

struct Reader<'r, 'a> {
    args: &'a [String],
    skip: Option<usize>,
    /// The index of the next argument.
    next: usize,
    /// The position of the current argument, counted from 1.
    at: usize,
    scope: Scope,
    learned: &'r Learned,
    take: &'r mut Take<'r, 'a>,
    parsed: Parsed<'a>,
}

impl<'a> Reader<'_, 'a> {
    fn peek(&mut self) -> Option<&'a str> {
        if self.skip == Some(self.next) {
            self.next += 1;
        }
        self.args.get(self.next).map(String::as_str)
    }

    fn word(&mut self) -> Option<&'a str> {
        let word = self.peek()?;
        self.next += 1;
        Some(word)
    }

    fn give(&mut self, flag: &'static Flag, value: Option<&'a str>) -> Result<(), ParseProblem> {
        (self.take)(flag, value).map_err(|BadValue| ParseProblem::Value { flag: flag.name })
    }

    /// Uses the next argument as the flag's value.
    fn give_next(&mut self, flag: &'static Flag) -> Result<(), ParseProblem> {
        let value = self.word().ok_or(ParseProblem::MissingValue { flag: flag.name })?;
        self.give(flag, Some(value))
    }

    fn learned(&self, name: &str) -> Option<&'static Flag> {
        self.learned.get(name).copied().filter(|flag| flag.known_to(self.scope))
    }

    /// Handles an unknown flag, whose value may be the next argument.
    fn unknown(&mut self, name: String) -> Result<(), ParseProblem> {
        if !self.learned.contains_key(&name) {
            self.parsed.unknown.get_or_insert(name);
        }
        if self.scope != Scope::Root {
            return Err(ParseProblem::UnknownFlag { argument: self.at });
        }
        if self.peek().is_some_and(|word| !word.starts_with('-')) {
            self.next += 1;
        }
        Ok(())
    }

    /// Parses `--flag…`. `text` has no leading dashes.
    fn long(&mut self, text: &'a str) -> Result<(), ParseProblem> {
        if text.starts_with(['-', '=']) {
            return Err(ParseProblem::Syntax { argument: self.at });
        }
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (text, None),
        };
        let dashed = format!("--{name}");
        let learned = || self.learned(&dashed).filter(|_| value.is_none());
        let Some(flag) = flags::long(name, self.scope).or_else(learned) else {
            return match value {
                _ if self.scope == Scope::Root && name == "help" => {
                    Err(ParseProblem::UnknownFlag { argument: self.at })
                }
                // With `=`, the value cannot be mistaken for a positional argument.
                Some(_) => Ok(()),
                None => self.unknown(dashed),
            };
        };
        match value {
            None if flag.arity == Arity::Value => self.give_next(flag),
            value => self.give(flag, value),
        }
    }

    /// Parses `-abc…`. `text` has no leading dash.
    fn group(&mut self, text: &'a str) -> Result<(), ParseProblem> {
        let after = self.next;
        for (at, letter) in text.bytes().enumerate() {
            // Each letter sees the same next argument, even if the previous letter consumed it.
            self.next = after;
            let rest = &text.as_bytes()[at..];
            if rest.starts_with(b"test.") {
                return Ok(());
            }
            let with_value = rest.len() > 2 && rest[1] == b'=';
            let dashed = format!("-{}", char::from(letter));
            let learned = || self.learned(&dashed).filter(|_| letter.is_ascii() && !with_value);
            let Some(flag) = flags::short(letter, self.scope).or_else(learned) else {
                if self.scope == Scope::Root && letter == b'h' {
                    return Err(ParseProblem::UnknownFlag { argument: self.at });
                }
                if with_value {
                    return Ok(());
                }
                self.unknown(dashed)?;
                continue;
            };
            // Known letters are ASCII, so this is a character boundary.
            let written = |from: usize| text.get(at + from..).unwrap_or_default();
            if with_value {
                return self.give(flag, Some(written(2)));
            }
            if flag.arity != Arity::Value {
                self.give(flag, None)?;
            } else if rest.len() > 1 {
                return self.give(flag, Some(written(1)));
            } else {
                return self.give_next(flag);
            }
        }
        Ok(())
    }
}
