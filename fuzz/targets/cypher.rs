//! Statements of Cypher, which are parsed, planned and run on an empty graph.

#![no_main]

mod empty;

use empty::Empty;
use orion_cypher::Statement;
use orion_graph::Context;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (mut host, parameters) = (Empty(50), Default::default());
    let mut context = Context::new(&mut host, &parameters, Default::default());
    drop(Statement::parse(text).and_then(|statement| statement.run(&mut context, &[], &mut |_, _| Ok(()))));
});
