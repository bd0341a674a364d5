//! Statements of Cypher, which are parsed, planned and run on an empty graph.

#![no_main]

use orion_api::Value as Cell;
use orion_cypher::Statement;
use orion_graph::{Context, Host, Kind, Result};

/// A graph without rows, which ends a query after so many checks.
struct Empty(u32);

impl Host for Empty {
    fn run(&mut self, _: &str, _: &[Cell], _: &mut dyn FnMut(&[Cell])) -> Result<()> {
        Ok(())
    }

    fn check(&mut self, bytes: usize) -> Result<()> {
        self.0 = self.0.saturating_sub(1);
        match self.0 > 0 && bytes < 1 << 20 {
            true => Ok(()),
            false => Kind::Memory.fail("the query is too large"),
        }
    }
}

libfuzzer_sys::fuzz_target!(|text: &str| {
    let (mut host, parameters) = (Empty(50), Default::default());
    let mut context = Context::new(&mut host, &parameters, Default::default());
    drop(Statement::parse(text).and_then(|statement| statement.run(&mut context, &[], &mut |_, _| Ok(()))));
});
