//! Fuzzes how `belay` reads and edits a manifest.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| belay_editor::fuzzing::fuzz(data));
