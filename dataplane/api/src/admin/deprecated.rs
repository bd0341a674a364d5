//! Former names of released items, kept so that code that uses them still compiles.

use super::Problem;

/// The former name of [`Problem`].
#[deprecated(note = "use `Problem`")]
pub type Trouble = Problem;

/// The former name of `ProblemKind`.
pub use super::ProblemKind as TroubleKind;
