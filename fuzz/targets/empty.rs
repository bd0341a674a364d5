//! The database on which the targets of the query languages run.

use orion_api::Value as Cell;
use orion_graph::{Host, Kind, Result};

/// A database without rows, which ends a query after so many checks.
pub struct Empty(pub u32);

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
