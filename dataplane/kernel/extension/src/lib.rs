//! The interface by which a wing adds functions, collations and a kind of index to SQLite.
//!
//! A crate implements [`Extension`] and calls [`register!`]. Every connection of a program that links the crate then
//! has its additions, so the kernel names none of them.

mod call;
mod fingerprint;
mod function;
mod procedure;

pub use call::{Call, Error, Host, Result, length, owned, real, shown, whole};
pub use fingerprint::Fingerprint;
pub use function::{Aggregate, Body, Frame, Function, Rows, TableFunction};
#[doc(hidden)]
pub use inventory;
pub use procedure::{Procedure, Scope, Site};

use rusqlite::Connection;
use rusqlite::types::ValueRef;

/// What a wing adds to SQL. Stored schemas depend on these names and results, so a release must not change them.
pub trait Extension: Sync {
    /// Registers what every connection needs from its start, such as collations.
    fn install(&self, _connection: &Connection) -> rusqlite::Result<()> {
        Ok(())
    }

    /// Functions that a connection gets when a statement or its schema first names them.
    fn functions(&self) -> &'static [&'static [Function]] {
        &[]
    }

    /// The same for table-valued functions.
    fn table_functions(&self) -> &'static [&'static [TableFunction]] {
        &[]
    }

    /// Functions that run statements. Every connection has them from its start.
    fn procedures(&self) -> &'static [Procedure] {
        &[]
    }

    /// The values that a spatial index covers.
    fn shapes(&self) -> Option<&'static dyn Shapes> {
        None
    }

    /// Completes SQLite's message about an unknown name, if the name may be of a wing that this build lacks.
    fn explain(&self, _message: &str) -> Option<String> {
        None
    }
}

/// The least x and y of a shape, and then the greatest.
pub type Bounds = [f64; 4];

/// Reads the values of a column with a spatial index.
pub trait Shapes: Sync {
    /// The bounds of a value in a column of this type. `None` for NULL and for an empty shape.
    fn bounds(&self, value: ValueRef<'_>, declared_type: &str) -> Result<Option<Bounds>>;

    /// Starts a search from the call's second argument, in a column that has the value `sample`. `None` if
    /// nothing is near that origin.
    fn origin(&self, call: &Call<'_>, sample: ValueRef<'_>) -> Result<Option<Box<dyn Origin>>>;
}

/// Where a search of a spatial index starts.
pub trait Origin {
    /// No shape within the bounds is nearer than this.
    fn least_distance(&self, bounds: Bounds) -> f64;

    /// The distance of a value, if it has one.
    fn distance(&self, value: ValueRef<'_>, call: &Call<'_>) -> Result<Option<f64>>;
}

/// An entry of the program's list of extensions.
#[doc(hidden)]
pub struct Registered(pub &'static dyn Extension);

inventory::collect!(Registered);

/// Adds a constant [`Extension`] to the program.
#[macro_export]
macro_rules! register {
    ($extension:expr) => {
        $crate::inventory::submit!($crate::Registered(&$extension));
    };
}

/// The extensions of this program, in no particular order.
pub fn all() -> impl Iterator<Item = &'static dyn Extension> {
    inventory::iter::<Registered>.into_iter().map(|it| it.0)
}

/// All functions, each with each of its names. Two of them have one name only if their arguments differ in
/// number.
pub fn functions() -> impl Iterator<Item = (&'static str, &'static Function)> {
    let all = all().flat_map(|it| it.functions()).copied().flatten();
    all.flat_map(|function| function.names.split(' ').map(move |name| (name, function)))
}

/// All table-valued functions.
pub fn table_functions() -> impl Iterator<Item = &'static TableFunction> {
    all().flat_map(|it| it.table_functions()).copied().flatten()
}
