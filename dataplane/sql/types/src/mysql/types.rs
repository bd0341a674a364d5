//! The types of MySQL's columns, and the classes of its values.

use crate::{Base, Type};
use std::fmt::{self, Display};

/// How MySQL computes with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names are MySQL's")]
pub enum Class {
    Null,
    Integer,
    Decimal,
    Double,
    Date,
    Datetime,
    Time,
    Json,
    Text,
    Binary,
    /// A type that MySQL lacks. Clients see text.
    Other,
}

/// The type of a column. The order is that of `NAMES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names are MySQL's")]
pub enum Name {
    TinyInt,
    SmallInt,
    MediumInt,
    Int,
    BigInt,
    Year,
    Bit,
    Decimal,
    Float,
    Double,
    Date,
    Datetime,
    Timestamp,
    Time,
    Json,
    Set,
    Enum,
    Char,
    Varchar,
    TinyText,
    Text,
    MediumText,
    LongText,
    Binary,
    Varbinary,
    TinyBlob,
    Blob,
    MediumBlob,
    LongBlob,
}

/// Each type with its spelling, its base, and the bits of an integer or of a long value's length.
#[rustfmt::skip]
static NAMES: [(Name, &str, Base, u32); 29] = [
    (Name::TinyInt, "tinyint", Base::Int8, 8),
    (Name::SmallInt, "smallint", Base::Int8, 16),
    (Name::MediumInt, "mediumint", Base::Int8, 24),
    (Name::Int, "int", Base::Int8, 32),
    (Name::BigInt, "bigint", Base::Int8, 64),
    (Name::Year, "year", Base::Int8, 0),
    (Name::Bit, "bit", Base::Int8, 0),
    (Name::Decimal, "decimal", Base::Numeric, 0),
    (Name::Float, "float", Base::Float4, 0),
    (Name::Double, "double", Base::Float8, 0),
    (Name::Date, "date", Base::Date, 0),
    (Name::Datetime, "datetime", Base::Timestamp, 0),
    (Name::Timestamp, "timestamp", Base::Timestamp, 0),
    (Name::Time, "time", Base::Time, 0),
    (Name::Json, "json", Base::Json, 0),
    (Name::Set, "set", Base::Text, 0),
    (Name::Enum, "enum", Base::Text, 0),
    (Name::Char, "char", Base::Text, 0),
    (Name::Varchar, "varchar", Base::Text, 0),
    (Name::TinyText, "tinytext", Base::Text, 8),
    (Name::Text, "text", Base::Text, 16),
    (Name::MediumText, "mediumtext", Base::Text, 24),
    (Name::LongText, "longtext", Base::Text, 32),
    (Name::Binary, "binary", Base::Bytea, 0),
    (Name::Varbinary, "varbinary", Base::Bytea, 0),
    (Name::TinyBlob, "tinyblob", Base::Bytea, 8),
    (Name::Blob, "blob", Base::Bytea, 16),
    (Name::MediumBlob, "mediumblob", Base::Bytea, 24),
    (Name::LongBlob, "longblob", Base::Bytea, 32),
];

impl Name {
    /// Reads its spelling in lower case.
    pub fn parse(word: &str) -> Option<Name> {
        NAMES.iter().find(|it| it.1 == word).map(|it| it.0)
    }

    /// Its spelling.
    pub fn word(self) -> &'static str {
        NAMES[self as usize].1
    }

    /// The bits of an integer, or of the length of a `text` or a `blob`. Other types have none.
    pub fn bits(self) -> u32 {
        NAMES[self as usize].3
    }

    /// Whether it is one of the `text` and `blob` types.
    pub fn is_long(self) -> bool {
        self > Name::Enum && self.bits() > 0
    }

    /// Whether it is `enum` or `set`.
    pub fn has_members(self) -> bool {
        matches!(self, Name::Enum | Name::Set)
    }

    /// The type without a length, a precision and a collation.
    pub fn ty(self) -> Type {
        let mut ty = NAMES[self as usize].2.ty();
        ty.traits.name = Some(self);
        ty
    }
}

/// What MySQL says of a type, and PostgreSQL does not. Its `Display` is a part of stored definitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Traits {
    /// Most computed values have none.
    pub name: Option<Name>,
    /// The number in `varchar(20)`, `binary(16)`, `bit(8)` or `tinyint(1)`, or both of `double(8,2)`.
    pub width: u16,
    /// Whether a number cannot be negative.
    pub is_unsigned: bool,
    /// Whether a text is compared without regard to case and accents, and not by its bytes.
    pub is_caseless: bool,
    /// Whether COLLATE has said which, so that it prevails over other operands.
    pub is_collated: bool,
    /// Whether a text yields to the collation of a column, as a literal and the result of `->>` do.
    pub is_coercible: bool,
    /// Whether a conversion to this type accepts the date `0000-00-00`.
    pub takes_zero: bool,
}

impl Traits {
    /// Those of PostgreSQL's types.
    pub const NONE: Traits = Traits {
        name: None,
        width: 0,
        is_unsigned: false,
        is_caseless: false,
        is_collated: false,
        is_coercible: false,
        takes_zero: false,
    };

    pub(crate) fn parse(text: &str) -> Option<Traits> {
        let mut traits = Traits::NONE;
        for word in text.split('/') {
            match (word, word.parse()) {
                (_, Ok(width)) => traits.width = width,
                ("unsigned", _) => traits.is_unsigned = true,
                ("ci", _) => traits.is_caseless = true,
                ("zero", _) => traits.takes_zero = true,
                _ => traits.name = Some(Name::parse(word)?),
            }
        }
        Some(traits)
    }
}

impl Display for Traits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            self.name.map(|name| name.word().to_owned()),
            (self.width > 0).then(|| self.width.to_string()),
            self.is_unsigned.then(|| "unsigned".to_owned()),
            self.is_caseless.then(|| "ci".to_owned()),
            self.takes_zero.then(|| "zero".to_owned()),
        ];
        words.iter().flatten().try_for_each(|word| write!(f, "/{word}"))
    }
}

impl Class {
    /// The type of a computed value. A decimal keeps the scale of each value, and a time has six places.
    pub fn ty(self) -> Type {
        let mut ty = match self {
            Class::Null => Base::Unknown,
            Class::Integer => Base::Int8,
            Class::Decimal => Base::Numeric,
            Class::Double => Base::Float8,
            Class::Date => Base::Date,
            Class::Datetime => Base::Timestamp,
            Class::Time => Base::Time,
            Class::Json => return Name::Json.ty(),
            Class::Text => Base::Text,
            Class::Binary => Base::Bytea,
            Class::Other => Base::Dynamic,
        }
        .ty();
        ty.traits.is_caseless = self == Class::Text;
        ty.traits.is_coercible = self == Class::Text;
        ty
    }

    /// Whether it is an integer, a decimal or a double.
    pub fn is_number(self) -> bool {
        (Class::Integer..=Class::Double).contains(&self)
    }

    /// Whether it is a date, a datetime or a time.
    pub fn is_temporal(self) -> bool {
        (Class::Date..=Class::Time).contains(&self)
    }
}

/// LIMIT: MySQL's largest precision and scale.
const DIGITS_MAX: u32 = 65;
const SCALE_MAX: u32 = 30;

impl Type {
    /// Its class in MySQL.
    pub fn class(self) -> Class {
        match self.scalar() {
            Some(Base::Unknown) => Class::Null,
            Some(base) if base.is_whole() => Class::Integer,
            Some(Base::Numeric) => Class::Decimal,
            Some(Base::Float4 | Base::Float8) => Class::Double,
            Some(Base::Date) => Class::Date,
            Some(Base::Timestamp | Base::Timestamptz) => Class::Datetime,
            Some(Base::Time) => Class::Time,
            Some(Base::Json | Base::Jsonb) => Class::Json,
            Some(base)
                if base.is_string() || matches!(base, Base::Uuid | Base::Enum | Base::Inet | Base::Cidr) =>
            {
                Class::Text
            }
            Some(Base::Bytea) => Class::Binary,
            _ => Class::Other,
        }
    }

    /// The type of a column that holds its values.
    pub fn mysql_name(self) -> Name {
        self.traits.name.unwrap_or(match self.class() {
            Class::Integer if self.base == Base::Bool => Name::TinyInt,
            Class::Integer => Name::BigInt,
            Class::Decimal => Name::Decimal,
            Class::Double if self.base == Base::Float4 => Name::Float,
            Class::Double => Name::Double,
            Class::Date => Name::Date,
            Class::Datetime => Name::Datetime,
            Class::Time => Name::Time,
            Class::Json => Name::Json,
            Class::Binary | Class::Null => Name::LongBlob,
            Class::Text | Class::Other => Name::LongText,
        })
    }

    /// The type as a column's definition has it, without the members of an `enum`.
    pub fn mysql_definition(self) -> String {
        let name = self.mysql_name();
        let arguments = match (name, self.places(), self.traits.width) {
            _ if let Some((digits, places)) = self.fixed() => format!("({digits},{places})"),
            (Name::Decimal, scale, _) => {
                let digits = self.precision().map_or(DIGITS_MAX, |it| it.0);
                format!("({digits},{})", scale.unwrap_or(SCALE_MAX))
            }
            (Name::Datetime | Name::Timestamp | Name::Time, Some(places @ 1..), _) => format!("({places})"),
            (Name::Char | Name::Varchar | Name::Binary | Name::Varbinary | Name::Bit, _, width) => {
                format!("({width})")
            }
            (Name::TinyInt, _, width) if width == 1 || self.base == Base::Bool => "(1)".to_owned(),
            _ => String::new(),
        };
        let sign = if self.traits.is_unsigned && name != Name::Bit && name != Name::Year {
            " unsigned"
        } else {
            ""
        };
        format!("{}{arguments}{sign}", name.word())
    }

    /// The decimal places of a number or of a time, unless they depend on the value.
    pub fn places(self) -> Option<u32> {
        match self.class() {
            Class::Null | Class::Integer | Class::Date => Some(0),
            Class::Decimal => self.precision().map(|it| it.1),
            Class::Datetime | Class::Time => Some(u32::try_from(self.modifier).unwrap_or(6)),
            _ => None,
        }
    }

    /// A decimal or a time with so many places. Other types stay as they are.
    pub fn with_places(self, places: Option<u32>) -> Type {
        match (self.class(), places) {
            (Class::Decimal, Some(places)) => self.with_precision(DIGITS_MAX, places.min(SCALE_MAX)),
            (Class::Datetime | Class::Time, Some(places)) => Type {
                modifier: places.min(6) as i32,
                ..self
            },
            _ => self,
        }
    }

    /// The digits and the places of a `float(m,d)` or a `double(m,d)`, or of a double that is computed from one.
    pub fn fixed(self) -> Option<(u32, u32)> {
        let width = u32::from(self.traits.width);
        (self.class() == Class::Double && width > 0)
            .then_some((width / (SCALE_MAX + 1), width % (SCALE_MAX + 1)))
    }

    /// A double that is shown with so many places, if those are not too many. Other types stay as they are.
    pub fn with_fixed(mut self, digits: u8, places: Option<u32>) -> Type {
        if self.class() == Class::Double {
            let places = places.filter(|places| *places <= SCALE_MAX);
            self.traits.width =
                places.map_or(0, |places| u32::from(digits) * (SCALE_MAX + 1) + places) as u16;
        }
        self
    }

    /// A decimal with this precision and scale.
    pub fn with_precision(self, digits: u32, scale: u32) -> Type {
        Type {
            modifier: (digits << 16 | scale) as i32 + crate::types::HEADER,
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_is_read_from_its_note() {
        for (index, (name, ..)) in NAMES.iter().enumerate() {
            let mut ty = name.ty().with_places(Some(2));
            (ty.traits.width, ty.traits.is_caseless, ty.traits.is_unsigned) = (7, true, true);
            assert_eq!((*name as usize, Type::parse(&ty.to_string())), (index, Some(ty)));
        }
    }
}
