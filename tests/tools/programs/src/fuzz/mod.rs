//! A fuzzer for stable Rust. It mutates a corpus from a printed seed, and reports panics.
//!
//! A target takes bytes and panics when an invariant is broken. The same seed and corpus give the
//! same inputs, so even a failure that kills the process, such as a stack overflow, can be
//! reproduced.

#[cfg(test)]
mod corpus_tests;
mod mutate;

use std::{
    fs,
    io::Write,
    panic::catch_unwind,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use self::mutate::Mutator;

pub type Target = (&'static str, fn(&[u8]));

pub const TARGETS: [Target; 2] = [
    ("ownership", belay_ownership::fuzzing::fuzz),
    ("post-renderer", belay_post_renderer::fuzzing::fuzz),
];

/// A run with fewer executions proves nothing.
pub const MIN_EXECUTIONS: u64 = 10_000;

/// Limit on the mutated inputs that are kept for further mutation, in addition to the corpus.
const MAX_POOL: usize = 512;

/// One in this many inputs is added to the pool.
const KEEP_ONE_IN: usize = 64;

/// The files of a target: `corpus/`, `crashes/` and `dictionary`.
#[derive(Debug, Clone)]
pub struct Files {
    folder: PathBuf,
}

#[derive(Debug, Clone)]
pub struct Input {
    pub file: PathBuf,
    pub bytes: Vec<u8>,
}

impl Files {
    /// The committed files of a target.
    pub fn committed(target: &str) -> Self {
        Self { folder: Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz").join(target) }
    }

    /// Uses `folder` instead of the committed files.
    pub fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// The seed inputs, sorted by name. Fails if there are none.
    pub fn corpus(&self) -> Result<Vec<Input>> {
        let folder = self.folder.join("corpus");
        let corpus = inputs(&folder)?;
        ensure!(!corpus.is_empty(), "there is no corpus in {}", folder.display());
        Ok(corpus)
    }

    /// Inputs that caused failures in the past, sorted by name. The folder is optional.
    pub fn crashes(&self) -> Result<Vec<Input>> {
        inputs(&self.folder.join("crashes"))
    }

    /// Tokens of the input format, one per line. The file is optional.
    fn dictionary(&self) -> Result<Vec<Vec<u8>>> {
        let file = self.folder.join("dictionary");
        if !file.exists() {
            return Ok(Vec::new());
        }
        let words = fs::read(&file).with_context(|| format!("read {}", file.display()))?;
        let words = words.split(|byte| *byte == b'\n').filter(|word| !word.is_empty());
        Ok(words.map(<[u8]>::to_vec).collect())
    }

    /// Saves a failing input under a name derived from its content.
    fn keep(&self, input: &[u8]) -> Result<PathBuf> {
        let folder = self.folder.join("crashes");
        let file = folder.join(name_of(input));
        fs::create_dir_all(&folder)
            .and_then(|()| fs::write(&file, input))
            .with_context(|| format!("keep the input as {}", file.display()))?;
        Ok(file)
    }
}

fn name_of(input: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(input)[..8])
}

fn inputs(folder: &Path) -> Result<Vec<Input>> {
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let read = || -> std::io::Result<Vec<Input>> {
        let mut inputs = Vec::new();
        for entry in fs::read_dir(folder)? {
            let file = entry?.path();
            inputs.push(Input { bytes: fs::read(&file)?, file });
        }
        inputs.sort_by(|left, right| left.file.cmp(&right.file));
        Ok(inputs)
    };
    read().with_context(|| format!("read the inputs in {}", folder.display()))
}

#[derive(Debug, Clone)]
pub struct Options {
    /// How long to mutate.
    pub time: Duration,
    pub seed: u64,
    /// Where inputs are read and failing inputs are saved.
    pub files: Files,
}

/// Statistics of a run that found no failure.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Summary {
    pub executions: u64,
    pub time: Duration,
    /// The duration of the slowest execution.
    pub slowest: Duration,
}

/// Runs a target on its saved inputs, then on mutations until the time is up and [`MIN_EXECUTIONS`]
/// is reached. Prints its progress. On a failure, the error names the file with the input.
pub fn run(
    (name, run): Target,
    Options { time, seed, files }: &Options,
    out: &mut impl Write,
) -> Result<Summary> {
    writeln!(out, "fuzz {name}: seed {seed}")?;
    let corpus = files.corpus()?;
    let mut mutator = Mutator::new(*seed, files.dictionary()?);

    let start = Instant::now();
    let mut executor =
        Executor { name, run, seed: *seed, files, executions: 0, slowest: Duration::ZERO };
    for input in corpus.iter().chain(&files.crashes()?) {
        executor.execute(&input.bytes, Some(&input.file))?;
    }

    let corpus_size = corpus.len();
    let mut pool: Vec<Vec<u8>> = corpus.into_iter().map(|input| input.bytes).collect();
    while start.elapsed() < *time || executor.executions < MIN_EXECUTIONS {
        let input = mutator.mutate(&pool);
        executor.execute(&input, None)?;
        if mutator.random.below(KEEP_ONE_IN) == 0 {
            if pool.len() < corpus_size + MAX_POOL {
                pool.push(input);
            } else {
                // Never replace corpus entries, because repeated mutation alone degrades into
                // noise.
                let place = corpus_size + mutator.random.below(MAX_POOL);
                pool[place] = input;
            }
        }
    }

    let Executor { executions, slowest, .. } = executor;
    let time = start.elapsed();
    #[expect(clippy::cast_precision_loss, reason = "for people to read")]
    let rate = executions as f64 / time.as_secs_f64();
    writeln!(
        out,
        "fuzz {name}: {executions} executions in {:.1} s, {rate:.0} a second, the slowest took \
         {:.1} ms",
        time.as_secs_f64(),
        slowest.as_secs_f64() * 1e3,
    )?;
    Ok(Summary { executions, time, slowest })
}

struct Executor<'a> {
    name: &'static str,
    run: fn(&[u8]),
    seed: u64,
    files: &'a Files,
    executions: u64,
    slowest: Duration,
}

impl Executor<'_> {
    /// Runs one input, and saves it if it fails and is not saved already.
    fn execute(&mut self, input: &[u8], on_file: Option<&Path>) -> Result<()> {
        let before = Instant::now();
        let outcome = catch_unwind(|| (self.run)(input));
        self.executions += 1;
        self.slowest = self.slowest.max(before.elapsed());
        let Err(panic) = outcome else { return Ok(()) };

        let file = match on_file {
            Some(file) => file.to_owned(),
            None => self.files.keep(input)?,
        };
        let message = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("a panic without a message");
        bail!("{} panicked on {} (seed {}): {message}", self.name, file.display(), self.seed);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local! {
        static SUM: Cell<u64> = const { Cell::new(0) };
    }

    fn files(inputs: &[&[u8]]) -> (tempfile::TempDir, Files) {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("corpus")).unwrap();
        for (index, input) in inputs.iter().enumerate() {
            fs::write(folder.path().join(format!("corpus/{index}")), input).unwrap();
        }
        fs::write(folder.path().join("dictionary"), "f:\nboom\n").unwrap();
        let files = Files::in_folder(folder.path());
        (folder, files)
    }

    fn options(files: &Files, seconds: u64) -> Options {
        Options { time: Duration::from_secs(seconds), seed: 7, files: files.clone() }
    }

    fn breaks_on_a_word(input: &[u8]) {
        assert!(!input.windows(4).any(|window| window == b"boom"), "it was said");
    }

    #[test]
    fn a_panic_is_found_kept_and_replayed() {
        let (folder, files) = files(&[b"hello", b"world"]);
        let target: Target = ("words", breaks_on_a_word);
        let mut out = Vec::new();
        let error = run(target, &options(&files, 600), &mut out).unwrap_err().to_string();
        assert_eq!(String::from_utf8(out).unwrap(), "fuzz words: seed 7\n");
        let crashes = files.crashes().unwrap();
        let [crash] = &crashes[..] else { panic!("{crashes:?}") };
        assert!(crash.bytes.windows(4).any(|window| window == b"boom"));
        let name = crash.file.file_name().unwrap().to_str().unwrap();
        assert_eq!(name, name_of(&crash.bytes));
        let file = crash.file.display();
        assert_eq!(error, format!("words panicked on {file} (seed 7): it was said"));
        // The next run replays it first, and does not save it again.
        let error = run(target, &options(&files, 0), &mut Vec::new()).unwrap_err().to_string();
        assert_eq!(error, format!("words panicked on {file} (seed 7): it was said"));
        assert_eq!(files.crashes().unwrap().len(), 1);
        drop(folder);
    }

    #[test]
    fn a_missing_corpus_is_an_error() {
        let (_folder, files) = files(&[]);
        let error = run(("none", |_| ()), &options(&files, 1), &mut Vec::new()).unwrap_err();
        assert!(error.to_string().starts_with("there is no corpus in "), "{error}");
    }

    #[test]
    fn one_seed_gives_the_same_inputs() {
        let pool = [b"hello".to_vec(), b"world, and more".to_vec()];
        let words = || vec![b"f:".to_vec()];
        let inputs = |seed| {
            let mut mutator = Mutator::new(seed, words());
            (0..500).map(|_| mutator.mutate(&pool)).collect::<Vec<_>>()
        };
        assert_eq!(inputs(1), inputs(1));
        assert_ne!(inputs(1), inputs(2));
    }

    #[test]
    fn a_run_without_time_still_makes_the_minimum_and_says_so() {
        let (_folder, files) = files(&[b"hello"]);
        let target: Target = ("sum", |input| SUM.set(SUM.get() + input.len() as u64));
        let mut out = Vec::new();
        let summary = run(target, &options(&files, 0), &mut out).unwrap();
        let out = String::from_utf8(out).unwrap();
        assert!(out.contains(&format!("{} executions", summary.executions)), "{out}");
        assert_eq!(summary.executions, MIN_EXECUTIONS);
        assert!(SUM.get() > summary.executions, "inputs are empty");
    }
}
