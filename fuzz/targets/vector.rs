//! The blobs and the texts of vectors.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| orion_sqlite::sql::fuzzing::vector(bytes));
