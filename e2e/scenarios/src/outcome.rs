//! The [`Outcome`] of a scenario, and the totals that `main` prints.
//!
//! INVARIANT: a scenario that did not run never counts as passed, and none is skipped on the cluster of
//! `e2e/up`.

use crate::stage::Stage;
use anyhow::{Error, Result};
use std::fmt;

/// The end of one scenario.
pub enum Outcome {
    /// With what was measured.
    Passed(String),
    /// With what did not hold.
    Failed(Error),
    /// With why it cannot run here.
    Skipped(MissingCapability),
}

impl Outcome {
    /// Classifies a scenario's result. The cluster of `e2e/up` has every capability, so a missing one is a
    /// failure there.
    pub fn of(result: Result<String>, stage: &Stage) -> Outcome {
        match result {
            Ok(measured) => Outcome::Passed(measured),
            Err(error) if stage.machines.is_some() => Outcome::Failed(error),
            Err(error) => error.downcast().map_or_else(Outcome::Failed, Outcome::Skipped),
        }
    }
}

/// The error of a scenario that needs what this cluster does not have. It has changed nothing yet.
#[derive(Debug)]
pub struct MissingCapability(pub &'static str);

impl fmt::Display for MissingCapability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "this cluster does not provide {}", self.0)
    }
}

impl std::error::Error for MissingCapability {}

/// The last line of a run. Scenarios after a failure are not begun, and not counted.
pub fn summary(outcomes: &[Outcome]) -> String {
    let (mut passed, mut failed, mut skipped) = (0, 0, 0);
    for outcome in outcomes {
        match outcome {
            Outcome::Passed(_) => passed += 1,
            Outcome::Failed(_) => failed += 1,
            Outcome::Skipped(_) => skipped += 1,
        }
    }
    format!("e2e: {passed} passed, {failed} failed, {skipped} skipped")
}
