//! Former names of released items, kept so that code that uses them still compiles.

use super::{Buffer, Failure, Link};

impl Buffer {
    /// The former name of [`Self::with_capacity`].
    #[deprecated(note = "use `with_capacity`")]
    pub fn with_room(capacity: usize) -> Result<Buffer, Failure> {
        Self::with_capacity(capacity)
    }
}

impl Link {
    /// The former name of [`Self::set_inline`].
    #[deprecated(note = "use `set_inline`")]
    pub fn set_brief(&self, is_inline: bool) {
        self.set_inline(is_inline);
    }

    /// The former name of [`Self::lacks_write_lock`].
    #[deprecated(note = "use `lacks_write_lock`")]
    pub fn lacks_turn(&self) -> bool {
        self.lacks_write_lock()
    }

    /// The former name of [`Self::request_write_lock`].
    #[deprecated(note = "use `request_write_lock`")]
    pub fn ask_for_turn(&self) {
        self.request_write_lock();
    }

    /// The former name of [`Self::take_needs_write_lock`].
    #[deprecated(note = "use `take_needs_write_lock`")]
    pub fn take_wants_turn(&self) -> bool {
        self.take_needs_write_lock()
    }

    /// The former name of [`Self::set_needs_blocking`].
    #[deprecated(note = "use `set_needs_blocking`")]
    pub fn set_wants_patience(&self) {
        self.set_needs_blocking();
    }

    /// The former name of [`Self::needs_blocking`].
    #[deprecated(note = "use `needs_blocking`")]
    pub fn wants_patience(&self) -> bool {
        self.needs_blocking()
    }

    /// The former name of [`Self::take_needs_blocking`].
    #[deprecated(note = "use `take_needs_blocking`")]
    pub fn take_wants_patience(&self) -> bool {
        self.take_needs_blocking()
    }
}
