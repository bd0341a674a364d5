//! The grammars of the `sqlparser` crate, with a [`checkpoint`](orion_heap::checkpoint) in each question.
//!
//! The parser asks its grammar at nearly every token, and offers no other way to end it. Its tree can take a
//! thousand times the memory of the text.

/// The steps of the parser between two questions.
pub(crate) const STEPS: usize = 64;

/// Implements methods of `Dialect` by those of another grammar. A name alone is that of a flag.
macro_rules! as_in {
    ($base:expr; $($name:ident)*) => {
        $crate::grammar::as_in! { $base, $($name() -> bool;)* }
    };
    ($base:expr, $($name:ident($($argument:ident: $ty:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $ty),*) -> $result {
            orion_heap::checkpoint($crate::grammar::STEPS);
            $base.$name($($argument),*)
        })*
    };
}
pub(crate) use as_in;
