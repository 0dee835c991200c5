//! Fuzzes the decoding of `managedFields`, and the queries on them.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| belay_ownership::fuzzing::fuzz(data));
