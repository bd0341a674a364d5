//! Queries of AQL, which are parsed, compiled and run on an empty database.

#![no_main]

mod empty;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (mut host, parameters) = (empty::Empty(50), Default::default());
    orion_aql::is_valid_query(text, &mut orion_graph::Context::new(&mut host, &parameters, Default::default()));
});
