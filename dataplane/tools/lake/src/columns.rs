//! The [`Columns`] of a dataset. A column of Parquet has one type, while SQLite can store any value in any column.
//!
//! A column gets its type when a database first has it, and keeps that type. A value that the type cannot hold
//! exactly goes into a second column of its own type, such as `price__text`. Columns are only ever added, so no
//! change of one database makes the file of another invalid.

use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

/// The id of the elements of a list is that of its field plus this.
pub(crate) const ELEMENT_IDS: i32 = 1_000_000;

/// The field that names the database. It has the id 1.
const DATABASE: &str = "_database";

/// A float holds every integer up to this magnitude exactly.
const FLOAT_EXACT_MAX: u64 = 1 << 53;

/// The types. Those from `Boolean` on are [logical](crate::logical).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Type {
    Long,
    Double,
    String,
    Binary,
    Boolean,
    Date,
    Timestamp,
    Timestamptz,
    /// The digits, and those after the point.
    Decimal(u8, u8),
    /// A list of 32-bit floats.
    Vector,
}

/// The kinds of values. A text that is not UTF-8 counts as a blob.
#[derive(Clone, Copy)]
pub(crate) enum Class {
    SmallInteger,
    LargeInteger,
    Real,
    Text,
    Blob,
}

const CLASSES: [Class; 5] = [
    Class::SmallInteger,
    Class::LargeInteger,
    Class::Real,
    Class::Text,
    Class::Blob,
];

impl Class {
    pub(crate) fn of(value: ValueRef<'_>) -> Option<Class> {
        Some(match value {
            ValueRef::Null => return None,
            ValueRef::Integer(integer) if integer.unsigned_abs() <= FLOAT_EXACT_MAX => Class::SmallInteger,
            ValueRef::Integer(_) => Class::LargeInteger,
            ValueRef::Real(_) => Class::Real,
            ValueRef::Text(text) if str::from_utf8(text).is_ok() => Class::Text,
            ValueRef::Text(_) | ValueRef::Blob(_) => Class::Blob,
        })
    }

    /// Its own type, and the suffix of a second column of that type.
    fn own(self) -> (Type, &'static str) {
        match self {
            Class::SmallInteger | Class::LargeInteger => (Type::Long, "integer"),
            Class::Real => (Type::Double, "real"),
            Class::Text => (Type::String, "text"),
            Class::Blob => (Type::Binary, "blob"),
        }
    }

    fn fits(self, ty: Type) -> bool {
        self.own().0 == ty || matches!((self, ty), (Class::SmallInteger, Type::Double))
    }
}

/// A column of one database's table.
pub(crate) struct Survey {
    pub(crate) name: String,
    pub(crate) declared: String,
    /// How many values of each [`Class`] it has.
    pub(crate) counts: [u64; CLASSES.len()],
    /// The logical type that its declaration names, and how many of those values that type holds.
    pub(crate) logical: Option<Type>,
    pub(crate) converted: [u64; CLASSES.len()],
}

impl Survey {
    /// The type that the declaration names, or else the one that holds most values.
    fn ty(&self) -> Type {
        // Many programs store times as numbers, or booleans as texts.
        let is_usual = 2 * self.converted.iter().sum::<u64>() >= self.counts.iter().sum();
        if let Some(logical) = self.logical.filter(|_| is_usual) {
            return logical;
        }
        const DECLARED: [(&[&str], Type); 4] = [
            (&["INT", "BOOL"], Type::Long),
            (&["CHAR", "CLOB", "TEXT"], Type::String),
            (&["BLOB", "BYTEA", "GEOMETRY", "GEOGRAPHY"], Type::Binary),
            (&["REAL", "FLOA", "DOUB", "NUMERIC", "DECIMAL"], Type::Double),
        ];
        let declared = self
            .declared
            .to_ascii_uppercase()
            .replace("POINT", "")
            .replace("INTERVAL", "");
        let named = DECLARED
            .iter()
            .find(|(words, _)| words.iter().any(|word| declared.contains(word)));
        let held = |ty: &Type| -> u64 {
            let fitting = CLASSES.into_iter().filter(|class| class.fits(*ty));
            fitting.map(|class| self.counts[class as usize]).sum()
        };
        // Among equals, the last one wins.
        let commonest = [Type::Binary, Type::Double, Type::Long, Type::String]
            .into_iter()
            .max_by_key(held);
        named.map(|(_, ty)| *ty).or(commonest).unwrap_or(Type::String)
    }
}

/// A column of a dataset. Its id in Parquet and Iceberg is its position, from 1.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) ty: Type,
    /// The name of the table's column in lower case. The first field with it is the column's main one.
    source: Option<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Columns(pub(crate) Vec<Field>);

impl Default for Columns {
    fn default() -> Columns {
        Columns(vec![Field {
            name: DATABASE.to_owned(),
            ty: Type::String,
            source: None,
        }])
    }
}

/// The fields of one file, and for each column of the table the position of the field for each [`Class`].
pub(crate) struct Layout {
    pub(crate) fields: Vec<Field>,
    pub(crate) targets: Vec<[usize; CLASSES.len()]>,
    /// For each column, the position of a field of its logical type, which takes what it can hold.
    pub(crate) preferred: Vec<Option<usize>>,
}

impl Columns {
    /// Adds the fields that a table needs.
    pub(crate) fn layout(&mut self, table: &[Survey]) -> Layout {
        // The table's own names come first, in case one of them is that of a second column.
        let mains = Vec::from_iter(
            table
                .iter()
                .map(|it| self.field(it, |_| true, (it.ty(), it.name.clone()))),
        );
        let with_mains = || table.iter().zip(mains.iter().copied());
        let preferred =
            with_mains().map(|(column, main)| (column.logical == Some(self.0[main].ty)).then_some(main));
        let preferred = Vec::from_iter(preferred);
        let targets = with_mains().zip(&preferred).map(|((column, main), preferred)| {
            let taken = preferred.map_or(Default::default(), |_| column.converted);
            CLASSES.map(|class| match class.own() {
                _ if class.fits(self.0[main].ty)
                    || column.counts[class as usize] == taken[class as usize] =>
                {
                    main
                }
                (ty, suffix) => self.field(
                    column,
                    |it| it == ty,
                    (ty, format!("{}__{suffix}", self.0[main].name)),
                ),
            })
        });
        Layout {
            targets: targets.collect(),
            fields: self.0.clone(),
            preferred,
        }
    }

    /// Finds a field of a column by its type, or adds the new one.
    fn field(
        &mut self,
        column: &Survey,
        is_wanted: impl Fn(Type) -> bool,
        (ty, mut name): (Type, String),
    ) -> usize {
        let source = Some(column.name.to_ascii_lowercase());
        if let Some(position) = self
            .0
            .iter()
            .position(|it| it.source == source && is_wanted(it.ty))
        {
            return position;
        }
        while name.is_empty() || self.0.iter().any(|it| it.name.eq_ignore_ascii_case(&name)) {
            name.push('_');
        }
        self.0.push(Field { name, ty, source });
        self.0.len() - 1
    }

    /// One line for each second column.
    pub(crate) fn warnings(&self, table: &str) -> Vec<String> {
        let warning = |field: &Field| {
            let main = self
                .0
                .iter()
                .find(|it| it.source == field.source)
                .filter(|it| *it != field)?;
            Some(format!(
                "{table}.{} has values of another type, which are in the column {}",
                main.name, field.name
            ))
        };
        self.0.iter().filter_map(warning).collect()
    }
}
