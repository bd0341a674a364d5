//! The messages of PostgreSQL's protocol, with their SQL, their parameters and the data of a COPY.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| orion_postgres::fuzzing::messages(bytes));
