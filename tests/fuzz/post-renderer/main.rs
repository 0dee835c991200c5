//! Fuzzes how `belay` reads and edits a manifest.

#![no_main]

mod checks;

libfuzzer_sys::fuzz_target!(|data: &[u8]| checks::fuzz(data));
