//! Implements `Send` and `Sync` explicitly for the structs that most futures hold.
//!
//! The compiler proves that a future is `Send` by visiting every type that the future can reach, and repeats
//! that for each `async` method of a trait. A node reaches thousands of types, so those proofs would take
//! most of the time of a build. They stop at a struct with `#[apply(thread_safe!)]`.

pub use macro_rules_attribute::apply;

/// Implements `Send` and `Sync` for a struct with named fields. It compiles only if each field has both.
#[doc(hidden)]
#[macro_export]
macro_rules! thread_safe_struct {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident {
            $($(#[$field_attribute:meta])* $field_visibility:vis $field:ident: $type:ty,)*
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $name {
            $($(#[$field_attribute])* $field_visibility $field: $type,)*
        }

        #[allow(unsafe_code)]
        const _: () = {
            const fn is_thread_safe<T: Send + Sync>() {}
            $(is_thread_safe::<$type>();)*
            // SAFETY: the calls above check the condition under which the compiler implements both traits.
            unsafe impl Send for $name {}
            // SAFETY: as for `Send`.
            unsafe impl Sync for $name {}
        };
    };
}

#[doc(inline)]
pub use thread_safe_struct as thread_safe;
