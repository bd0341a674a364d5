//! Former names of released items, kept so that code that uses them still compiles.

use super::{Kind, Metrics};

impl Metrics {
    /// The former name of [`Self::problem`].
    #[deprecated(note = "use `problem`")]
    pub fn trouble(&self) -> Option<Kind> {
        self.problem()
    }
}
