//! Splits arguments into flags, values and positional arguments, as pflag does.
//!
//! This follows pflag 1.0.10, which Helm 3 and 4 both use, including its quirks: `-n=` has the
//! value `=`; a group that starts with an unknown letter, such as `-fnope.yaml`, is read letter by
//! letter; and `-test.…` is skipped.

use super::{
    flags::{self, Arity, Flag, LearnedFlags, Scope},
    invocation::ParseProblem,
};

/// A flag's value is invalid.
pub(super) struct BadValue;

/// Called for each flag, with its value if it has one.
pub(super) type OnFlag<'t, 'a> =
    dyn FnMut(&'static Flag, Option<&'a str>) -> Result<(), BadValue> + 't;

#[derive(Default)]
pub(super) struct ParsedArguments<'a> {
    pub(super) positional: Vec<&'a str>,
    pub(super) problem: Option<ParseProblem>,
    /// The first flag that is not known and might take the next argument, with its dashes.
    pub(super) unknown_flag: Option<String>,
    /// Whether a flag is not known, but has its value after `=` and so hides nothing.
    pub(super) has_skipped_flag: bool,
}

/// Parses all arguments but the one at index `skip`, as the command of this scope does.
///
/// `skip` is the index of the command's name, such as `upgrade`. Helm removes that word before it
/// parses the command's flags, so it is neither a positional argument nor the value of a flag.
///
/// [`Scope::Root`] gives Helm's first pass: it skips unknown flags and what looks like their
/// values, and stops silently at the first error.
///
/// `learned` are flags that `belay`'s own table lacks, each with an assumption about whether it
/// takes a value.
pub(super) fn parse<'a>(
    args: &'a [String],
    skip: Option<usize>,
    scope: Scope,
    learned: &LearnedFlags,
    on_flag: &mut OnFlag<'_, 'a>,
) -> ParsedArguments<'a> {
    let mut reader = ArgumentReader {
        args,
        skip,
        next: 0,
        position: 0,
        scope,
        learned,
        on_flag,
        parsed: ParsedArguments::default(),
    };
    while let Some(word) = reader.next_word() {
        reader.position = reader.next;
        let step = match word.strip_prefix('-') {
            None | Some("") => {
                reader.parsed.positional.push(word);
                Ok(())
            }
            // After `--`, all arguments are positional.
            Some("-") => {
                while let Some(word) = reader.next_word() {
                    reader.parsed.positional.push(word);
                }
                Ok(())
            }
            Some(rest) => match rest.strip_prefix('-') {
                Some(flag) => reader.read_long(flag),
                None => reader.read_group(rest),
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

struct ArgumentReader<'r, 'a> {
    args: &'a [String],
    skip: Option<usize>,
    /// The index of the next argument.
    next: usize,
    /// The position of the current argument, counted from 1.
    position: usize,
    scope: Scope,
    learned: &'r LearnedFlags,
    on_flag: &'r mut OnFlag<'r, 'a>,
    parsed: ParsedArguments<'a>,
}

impl<'a> ArgumentReader<'_, 'a> {
    fn peek(&mut self) -> Option<&'a str> {
        if self.skip == Some(self.next) {
            self.next += 1;
        }
        self.args.get(self.next).map(String::as_str)
    }

    fn next_word(&mut self) -> Option<&'a str> {
        let word = self.peek()?;
        self.next += 1;
        Some(word)
    }

    /// Passes a flag and its value to the caller.
    fn emit(&mut self, flag: &'static Flag, value: Option<&'a str>) -> Result<(), ParseProblem> {
        (self.on_flag)(flag, value).map_err(|BadValue| ParseProblem::Value { flag: flag.name })
    }

    /// Uses the next argument as the flag's value.
    fn emit_with_next(&mut self, flag: &'static Flag) -> Result<(), ParseProblem> {
        let value = self.next_word().ok_or(ParseProblem::MissingValue { flag: flag.name })?;
        self.emit(flag, Some(value))
    }

    fn learned(&self, name: &str) -> Option<&'static Flag> {
        self.learned.get(name).copied().filter(|flag| flag.is_known_to(self.scope))
    }

    /// Handles an unknown flag, whose value may be the next argument.
    fn skip_unknown(&mut self, name: String) -> Result<(), ParseProblem> {
        // A learned flag gets here in a scope that does not know it. The caller has already made an
        // assumption about it, so it is not reported again.
        if !self.learned.contains_key(&name) {
            self.parsed.unknown_flag.get_or_insert(name);
        }
        if self.scope != Scope::Root {
            return Err(ParseProblem::UnknownFlag { argument: self.position });
        }
        if self.peek().is_some_and(|word| !word.starts_with('-')) {
            self.next += 1;
        }
        Ok(())
    }

    /// Parses `--flag…`. `text` has no leading dashes.
    fn read_long(&mut self, text: &'a str) -> Result<(), ParseProblem> {
        if text.starts_with(['-', '=']) {
            return Err(ParseProblem::Syntax { argument: self.position });
        }
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (text, None),
        };
        let dashed = format!("--{name}");
        let mut flag = flags::find_long(name, self.scope);
        // A learned flag only settles whether the next argument is its value, which is not in doubt
        // after `=`.
        if flag.is_none() && value.is_none() {
            flag = self.learned(&dashed);
        }

        let Some(flag) = flag else {
            // pflag treats an undeclared `--help` or `-h` as an error even where it skips other
            // unknown flags, so Helm's first pass ends here.
            if self.scope == Scope::Root && name == "help" {
                return Err(ParseProblem::UnknownFlag { argument: self.position });
            }
            // With `=`, the value cannot be mistaken for a positional argument.
            self.parsed.has_skipped_flag |= value.is_some();
            return if value.is_some() { Ok(()) } else { self.skip_unknown(dashed) };
        };
        match value {
            None if flag.arity == Arity::Value => self.emit_with_next(flag),
            value => self.emit(flag, value),
        }
    }

    /// Parses `-abc…`. `text` has no leading dash.
    fn read_group(&mut self, text: &'a str) -> Result<(), ParseProblem> {
        let next_argument = self.next;
        for (index, letter) in text.bytes().enumerate() {
            // Each letter sees the same next argument, even if the previous letter consumed it.
            self.next = next_argument;
            let rest = &text.as_bytes()[index..];
            // pflag leaves `-test.…` to Go's test runner.
            if rest.starts_with(b"test.") {
                return Ok(());
            }

            // The sign counts only with a value after it, as in `-n=shop`.
            let has_equals_sign = rest.len() > 2 && rest[1] == b'=';
            let dashed = format!("-{}", char::from(letter));
            let mut flag = flags::find_short(letter, self.scope);
            if flag.is_none() && letter.is_ascii() && !has_equals_sign {
                flag = self.learned(&dashed);
            }

            let Some(flag) = flag else {
                // An undeclared `-h` is an error, like `--help` in `read_long`.
                if self.scope == Scope::Root && letter == b'h' {
                    return Err(ParseProblem::UnknownFlag { argument: self.position });
                }
                if has_equals_sign {
                    self.parsed.has_skipped_flag = true;
                    return Ok(());
                }
                self.skip_unknown(dashed)?;
                continue;
            };

            // Known letters are ASCII, so this is a character boundary.
            let after_letter = text.get(index + 1..).unwrap_or_default();
            if has_equals_sign {
                return self.emit(flag, after_letter.strip_prefix('='));
            }
            if flag.arity != Arity::Value {
                self.emit(flag, None)?;
            } else if rest.len() > 1 {
                return self.emit(flag, Some(after_letter));
            } else {
                return self.emit_with_next(flag);
            }
        }
        Ok(())
    }
}
