//! Former names of released items, kept so that code that uses them still compiles.

use super::Disk;

impl Disk {
    /// The former name of [`Self::waits_for_space`].
    #[deprecated(note = "use `waits_for_space`")]
    pub fn waits_for_room(&self) -> bool {
        self.waits_for_space()
    }
}
