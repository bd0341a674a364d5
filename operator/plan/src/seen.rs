//! [`Seen`] distinguishes an observed value from one that could not be observed.

/// An observed value, or the fact that it could not be observed.
#[derive(Clone, Debug, PartialEq)]
pub enum Seen<T> {
    /// It was asked for and not answered: anything may be true.
    Unknown,
    /// As it was a moment ago.
    Known(T),
}

impl<T> Seen<T> {
    /// The value, if there is one.
    pub fn known(&self) -> Option<&T> {
        match self {
            Seen::Unknown => None,
            Seen::Known(value) => Some(value),
        }
    }
}
