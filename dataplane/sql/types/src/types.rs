//! The types, with their names and oids.

use crate::mysql::{self, Traits};
use crate::shapes;
use crate::vectors::{DIMENSIONS_MAX, SPARSE_DIMENSIONS_MAX};
use std::fmt::{self, Display};

/// A type without its modifier and its array brackets. The order is that of `INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names are PostgreSQL's")]
pub enum Base {
    Bool,
    Int2,
    Int4,
    Int8,
    Numeric,
    Float4,
    Float8,
    Oid,
    Regclass,
    Regtype,
    Regproc,
    Regprocedure,
    Regrole,
    Regnamespace,
    Text,
    Varchar,
    Bpchar,
    Name,
    Char,
    Citext,
    Bytea,
    Date,
    Timestamp,
    Timestamptz,
    Time,
    Interval,
    Uuid,
    Json,
    Jsonb,
    Geometry,
    Geography,
    Inet,
    Cidr,
    Tsvector,
    Tsquery,
    Jsonpath,
    Vector,
    Halfvec,
    Sparsevec,
    Bit,
    Varbit,
    /// The name of a configuration of the text search.
    Regconfig,
    /// The rowid that `ctid` shows.
    Tid,
    /// A type that a client has defined. Its modifier is its oid, and that of its array is one more.
    Enum,
    Record,
    Void,
    /// A string literal, a NULL or a parameter that has not met its type yet.
    Unknown,
    /// A column of SQLite that has no type. Clients see text.
    Dynamic,
}

/// The groups of types within which PostgreSQL looks for a common one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
#[allow(missing_docs, reason = "the names are PostgreSQL's")]
pub enum Category {
    Array = b'A',
    Boolean = b'B',
    DateTime = b'D',
    Enum = b'E',
    Network = b'I',
    Numeric = b'N',
    Pseudo = b'P',
    String = b'S',
    Timespan = b'T',
    Other = b'U',
    Bits = b'V',
    Unknown = b'X',
}

/// The base, the short name, the name in SQL, the oid, the oid of the array, the size and the category.
struct Info(Base, &'static str, &'static str, u32, u32, i16, Category);

#[rustfmt::skip]
static INFO: [Info; 48] = [
    Info(Base::Bool, "bool", "boolean", 16, 1000, 1, Category::Boolean),
    Info(Base::Int2, "int2", "smallint", 21, 1005, 2, Category::Numeric),
    Info(Base::Int4, "int4", "integer", 23, 1007, 4, Category::Numeric),
    Info(Base::Int8, "int8", "bigint", 20, 1016, 8, Category::Numeric),
    Info(Base::Numeric, "numeric", "numeric", 1700, 1231, -1, Category::Numeric),
    Info(Base::Float4, "float4", "real", 700, 1021, 4, Category::Numeric),
    Info(Base::Float8, "float8", "double precision", 701, 1022, 8, Category::Numeric),
    Info(Base::Oid, "oid", "oid", 26, 1028, 4, Category::Numeric),
    Info(Base::Regclass, "regclass", "regclass", 2205, 2210, 4, Category::Numeric),
    Info(Base::Regtype, "regtype", "regtype", 2206, 2211, 4, Category::Numeric),
    Info(Base::Regproc, "regproc", "regproc", 24, 1008, 4, Category::Numeric),
    Info(Base::Regprocedure, "regprocedure", "regprocedure", 2202, 2207, 4, Category::Numeric),
    Info(Base::Regrole, "regrole", "regrole", 4096, 4097, 4, Category::Numeric),
    Info(Base::Regnamespace, "regnamespace", "regnamespace", 4089, 4090, 4, Category::Numeric),
    Info(Base::Text, "text", "text", 25, 1009, -1, Category::String),
    Info(Base::Varchar, "varchar", "character varying", 1043, 1015, -1, Category::String),
    Info(Base::Bpchar, "bpchar", "character", 1042, 1014, -1, Category::String),
    Info(Base::Name, "name", "name", 19, 1003, 64, Category::String),
    Info(Base::Char, "\"char\"", "\"char\"", 18, 1002, 1, Category::String),
    // An extension has no fixed oids. asyncpg refuses a type that it does not know below 16,384.
    Info(Base::Citext, "citext", "citext", 16_500, 16_501, -1, Category::String),
    Info(Base::Bytea, "bytea", "bytea", 17, 1001, -1, Category::Other),
    Info(Base::Date, "date", "date", 1082, 1182, 4, Category::DateTime),
    Info(Base::Timestamp, "timestamp", "timestamp without time zone", 1114, 1115, 8, Category::DateTime),
    Info(Base::Timestamptz, "timestamptz", "timestamp with time zone", 1184, 1185, 8, Category::DateTime),
    Info(Base::Time, "time", "time without time zone", 1083, 1183, 8, Category::DateTime),
    Info(Base::Interval, "interval", "interval", 1186, 1187, 16, Category::Timespan),
    Info(Base::Uuid, "uuid", "uuid", 2950, 2951, 16, Category::Other),
    Info(Base::Json, "json", "json", 114, 199, -1, Category::Other),
    Info(Base::Jsonb, "jsonb", "jsonb", 3802, 3807, -1, Category::Other),
    Info(Base::Geometry, "geometry", "geometry", 9001, 9002, -1, Category::Other),
    Info(Base::Geography, "geography", "geography", 9003, 9004, -1, Category::Other),
    Info(Base::Inet, "inet", "inet", 869, 1041, -1, Category::Network),
    Info(Base::Cidr, "cidr", "cidr", 650, 651, -1, Category::Network),
    Info(Base::Tsvector, "tsvector", "tsvector", 3614, 3643, -1, Category::Other),
    Info(Base::Tsquery, "tsquery", "tsquery", 3615, 3645, -1, Category::Other),
    Info(Base::Jsonpath, "jsonpath", "jsonpath", 4072, 4073, -1, Category::Other),
    Info(Base::Vector, "vector", "vector", 16_502, 16_503, -1, Category::Other),
    Info(Base::Halfvec, "halfvec", "halfvec", 16_504, 16_505, -1, Category::Other),
    Info(Base::Sparsevec, "sparsevec", "sparsevec", 16_506, 16_507, -1, Category::Other),
    Info(Base::Bit, "\"bit\"", "bit", 1560, 1561, -1, Category::Bits),
    Info(Base::Varbit, "varbit", "bit varying", 1562, 1563, -1, Category::Bits),
    Info(Base::Regconfig, "regconfig", "regconfig", 3734, 3735, -1, Category::Other),
    Info(Base::Tid, "tid", "tid", 27, 1010, 6, Category::Other),
    Info(Base::Enum, "anyenum", "anyenum", 3500, 0, -1, Category::Enum),
    Info(Base::Record, "record", "record", 2249, 2287, -1, Category::Pseudo),
    Info(Base::Void, "void", "void", 2278, 0, 4, Category::Pseudo),
    Info(Base::Unknown, "unknown", "unknown", 705, 0, -2, Category::Unknown),
    Info(Base::Dynamic, "untyped", "untyped", 25, 1009, -1, Category::Pseudo),
];

/// The names and oids of the catalog's arrays.
const VECTORS: [(Base, &str, u32); 2] = [(Base::Int2, "int2vector", 22), (Base::Oid, "oidvector", 30)];

const ALIASES: [(&str, Base); 6] = [
    ("int", Base::Int4),
    ("decimal", Base::Numeric),
    ("dec", Base::Numeric),
    ("float", Base::Float8),
    ("char", Base::Bpchar),
    ("char varying", Base::Varchar),
];

/// PostgreSQL adds the size of a value's header to a length or a precision.
pub(crate) const HEADER: i32 = 4;

/// Whether a type is an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Shape {
    /// One value.
    Scalar,
    /// An array of one dimension, whose subscripts start at 1.
    Array,
    /// An array of the catalog, whose subscripts start at 0.
    Vector,
}

/// A type of PostgreSQL. Its `Display` has no spaces, and [`Type::parse`] reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Type {
    /// The type of the value, or of its elements.
    pub base: Base,
    /// Whether it is an array.
    pub shape: Shape,
    /// The length or the precision as PostgreSQL encodes it, or -1.
    pub modifier: i32,
    /// What only MySQL's dialect distinguishes.
    pub traits: Traits,
}

impl Base {
    /// The scalar type without a modifier.
    pub const fn ty(self) -> Type {
        Type {
            base: self,
            shape: Shape::Scalar,
            modifier: -1,
            traits: Traits::NONE,
        }
    }

    /// The types that a client can name.
    pub fn all() -> impl Iterator<Item = Base> {
        INFO.iter().map(|info| info.0).filter(|base| *base < Base::Enum)
    }

    fn info(self) -> &'static Info {
        &INFO[self as usize]
    }

    /// Whether it is `smallint`, `integer` or `bigint`.
    pub fn is_integer(self) -> bool {
        (Base::Int2..=Base::Int8).contains(&self)
    }

    /// Whether it is `real` or `double precision`.
    pub fn is_float(self) -> bool {
        matches!(self, Base::Float4 | Base::Float8)
    }

    /// Whether it is an integer, `numeric` or a float.
    pub fn is_number(self) -> bool {
        (Base::Int2..=Base::Float8).contains(&self)
    }

    /// Whether it is an oid, or an oid that is shown as a name.
    pub fn is_oid(self) -> bool {
        (Base::Oid..=Base::Regnamespace).contains(&self)
    }

    /// Whether it is one of the character types.
    pub fn is_string(self) -> bool {
        self.info().6 == Category::String
    }

    /// Whether it is a date, a time or a timestamp.
    pub fn is_temporal(self) -> bool {
        self.info().6 == Category::DateTime
    }

    /// Whether it is PostGIS's `geometry` or `geography`.
    pub fn is_shape(self) -> bool {
        matches!(self, Base::Geometry | Base::Geography)
    }

    /// Whether it is one of pgvector's types.
    pub fn is_vector(self) -> bool {
        (Base::Vector..=Base::Sparsevec).contains(&self)
    }

    /// Whether it is a string of bits.
    pub fn is_bits(self) -> bool {
        self.info().6 == Category::Bits
    }

    /// Whether its working form is an integer.
    pub fn is_whole(self) -> bool {
        matches!(self, Base::Bool | Base::Tid) || self.is_integer() || self.is_oid()
    }
}

impl Type {
    /// Reads a type's name in any of PostgreSQL's spellings.
    pub fn parse(text: &str) -> Option<Type> {
        if let Some((ty, traits)) = text.split_once('/') {
            return Some(Type {
                traits: Traits::parse(traits)?,
                ..Type::parse(ty)?
            });
        }
        let lower = text.trim().to_ascii_lowercase();
        // The types of extensions are in `public`.
        let mut schemas = ["pg_catalog.", "\"pg_catalog\".", "public.", "\"public\"."].into_iter();
        let lower = schemas.find_map(|it| lower.strip_prefix(it)).unwrap_or(&lower);
        let lower = lower
            .strip_prefix("\"_")
            .map_or(lower, |_| lower.trim_matches('"'));
        if let Some((base, ..)) = VECTORS.iter().find(|(_, name, _)| *name == lower) {
            return Some(Type {
                shape: Shape::Vector,
                ..base.ty()
            });
        }
        let brackets = lower.strip_suffix(']').and_then(|rest| rest.rsplit_once('['));
        let element = brackets
            .map(|(element, _)| element)
            .or(lower.strip_suffix(" array"));
        if let Some(element) = element.or(lower.strip_prefix('_')) {
            let is_nested = element.ends_with(']') || element.ends_with(" array") || element.starts_with('_');
            return Type::parse((!is_nested).then_some(element)?)?.array();
        }
        if let Some((name @ ("geometry" | "geography"), arguments)) =
            lower.split_once('(').map(|(name, rest)| (name.trim_end(), rest))
        {
            let base = if name == "geometry" {
                Base::Geometry
            } else {
                Base::Geography
            };
            let modifier = shapes::modifier(base, arguments.strip_suffix(')')?)?;
            return Some(Type {
                modifier,
                ..base.ty()
            });
        }
        let (name, arguments) = match lower.split_once('(') {
            Some((before, rest)) => {
                let (arguments, after) = rest.split_once(')')?;
                let arguments = arguments.split(',').map(|it| it.trim().parse::<i32>().ok());
                (
                    format!("{}{after}", before.trim_end()),
                    arguments.collect::<Option<Vec<_>>>()?,
                )
            }
            None => (lower.to_owned(), Vec::new()),
        };
        let named = |name: &str| {
            let known = INFO.iter().find(|info| info.1 == name || info.2 == name);
            let alias = || ALIASES.iter().find(|(alias, _)| *alias == name);
            known.map(|info| info.0).or_else(|| Some(alias()?.1))
        };
        let base = named(&name).or_else(|| named(name.trim_matches('"')))?;
        let modifier = match (base, &arguments[..]) {
            (Base::Bpchar, []) if name != "bpchar" => 1 + HEADER,
            (Base::Bit, []) if name == "bit" => 1,
            (_, []) => -1,
            (Base::Bit | Base::Varbit, [length @ 1..=10_485_760]) => *length,
            (Base::Vector | Base::Halfvec, [dimensions @ 1..=DIMENSIONS_MAX]) => *dimensions,
            (Base::Sparsevec, [dimensions @ 1..=SPARSE_DIMENSIONS_MAX]) => *dimensions,
            (Base::Enum, [oid]) => *oid,
            (Base::Float8, [1..=24]) if name == "float" => return Some(Base::Float4.ty()),
            (Base::Float8, [25..=53]) if name == "float" => -1,
            (Base::Varchar | Base::Bpchar, [length @ 1..=10_485_760]) => length + HEADER,
            (Base::Numeric, [precision @ 1..=1000]) => (precision << 16) + HEADER,
            (Base::Numeric, [precision @ 1..=1000, scale @ (0..)]) if scale <= precision => {
                (precision << 16 | scale) + HEADER
            }
            (Base::Time | Base::Timestamp | Base::Timestamptz, [digits @ (0..)]) => (*digits).min(6),
            _ => return None,
        };
        Some(Type {
            modifier,
            ..base.ty()
        })
    }

    /// The `enum` with this oid.
    pub fn of_enum(oid: u32) -> Type {
        Type {
            modifier: oid.cast_signed(),
            ..Base::Enum.ty()
        }
    }

    /// Whether definitions before format level 7 could not have it.
    pub fn is_recent(self) -> bool {
        self.base == Base::Citext
            || (self.base.is_shape() && self.modifier >= 0 && self.modifier & shapes::HAS_Z != 0)
            || self.traits.takes_zero
            || self.fixed().is_some()
            || self.traits.name == Some(crate::mysql::Name::Set)
            || (Base::Inet..=Base::Enum).contains(&self.base)
    }

    /// The type with this oid.
    pub fn of_oid(oid: u32) -> Option<Type> {
        Type::all().find(|ty| ty.oid() == oid)
    }

    /// The types that a client can name, with their arrays.
    pub fn all() -> impl Iterator<Item = Type> {
        let vectors = VECTORS.iter().map(|(base, ..)| Type {
            shape: Shape::Vector,
            ..base.ty()
        });
        let arrays = Base::all().filter_map(|base| base.ty().array());
        Base::all().map(Base::ty).chain(arrays).chain(vectors)
    }

    /// Its oid.
    pub fn oid(self) -> u32 {
        match self.shape {
            _ if self.base == Base::Enum => self.modifier.cast_unsigned() + u32::from(self.is_array()),
            Shape::Scalar => self.base.info().3,
            Shape::Array => self.base.info().4,
            Shape::Vector => self.vector().2,
        }
    }

    fn vector(self) -> (Base, &'static str, u32) {
        VECTORS[usize::from(self.base != Base::Int2)]
    }

    /// The size of a value, or -1 if it varies.
    pub fn size(self) -> i16 {
        if self.is_array() { -1 } else { self.base.info().5 }
    }

    /// Its category.
    pub fn category(self) -> Category {
        if self.is_array() {
            Category::Array
        } else {
            self.base.info().6
        }
    }

    /// Whether PostgreSQL prefers it to the other types of its category.
    pub fn is_preferred(self) -> bool {
        use Base::{Bool, Float8, Inet, Interval, Oid, Text, Timestamptz};
        matches!(
            self.scalar(),
            Some(Bool | Float8 | Inet | Interval | Oid | Text | Timestamptz)
        )
    }

    /// Its base, unless it is an array.
    pub fn scalar(self) -> Option<Base> {
        (!self.is_array()).then_some(self.base)
    }

    /// Whether it is this scalar type, with any modifier.
    pub fn is(self, base: Base) -> bool {
        self.scalar() == Some(base)
    }

    /// Whether it is an array or a vector.
    pub fn is_array(self) -> bool {
        self.shape != Shape::Scalar
    }

    /// The array of this type, if there is one.
    pub fn array(self) -> Option<Type> {
        (self.scalar()? < Base::Record).then_some(Type {
            shape: Shape::Array,
            ..self
        })
    }

    /// The type of its elements, or itself.
    pub fn element(self) -> Type {
        Type {
            shape: Shape::Scalar,
            ..self
        }
    }

    /// The type without its modifier and its traits.
    pub fn plain(self) -> Type {
        Type {
            shape: self.shape,
            modifier: if self.base == Base::Enum {
                self.modifier
            } else {
                -1
            },
            ..self.base.ty()
        }
    }

    /// The `n` of `varchar(n)` or `char(n)`.
    pub fn length(self) -> Option<usize> {
        usize::try_from(self.modifier - HEADER)
            .ok()
            .filter(|_| self.base.is_string())
    }

    /// The precision and the scale of a `numeric`.
    pub fn precision(self) -> Option<(u32, u32)> {
        let both = u32::try_from(self.modifier - HEADER).ok()?;
        (self.base == Base::Numeric).then_some((both >> 16, both & 0xffff))
    }

    /// The collation by which SQLite must compare its working form.
    pub fn collation(self) -> Option<&'static str> {
        match self.scalar() {
            None => Some("pg_array"),
            Some(Base::Numeric) => Some("pg_numeric"),
            Some(Base::Interval) => Some("pg_interval"),
            Some(Base::Jsonb) => Some("pg_jsonb"),
            Some(Base::Bpchar) => Some("RTRIM"),
            Some(Base::Citext) => Some("NOCASE"),
            Some(Base::Inet | Base::Cidr) => Some("pg_inet"),
            Some(_) => self.traits.is_caseless.then_some(mysql::COLLATION),
        }
    }

    /// Its name in `pg_type`.
    pub fn catalog_name(self) -> String {
        let name = self.base.info().1.trim_matches('"');
        match self.shape {
            Shape::Scalar => name.to_owned(),
            Shape::Array => format!("_{name}"),
            Shape::Vector => self.vector().1.to_owned(),
        }
    }

    /// Its name as PostgreSQL's `format_type` writes it.
    pub fn sql_name(self) -> String {
        let (name, brackets) = (self.base.info().2, if self.is_array() { "[]" } else { "" });
        match name.split_once(" with") {
            _ if self.shape == Shape::Vector => self.to_string(),
            Some((name, zone)) => format!("{name}{} with{zone}{brackets}", self.arguments()),
            None => format!("{name}{}{brackets}", self.arguments()),
        }
    }

    fn arguments(self) -> String {
        match (self.length(), self.precision()) {
            _ if self.base.is_shape() && self.modifier >= 0 => shapes::arguments(self.modifier),
            (Some(length), _) => format!("({length})"),
            (_, Some((precision, scale))) => format!("({precision},{scale})"),
            _ if self.modifier >= 0 => format!("({})", self.modifier),
            _ => String::new(),
        }
    }
}

impl Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shape {
            Shape::Scalar => write!(f, "{}{}{}", self.base.info().1, self.arguments(), self.traits),
            Shape::Array => write!(f, "{}{}[]", self.base.info().1, self.arguments()),
            Shape::Vector => f.write_str(self.vector().1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_is_read_from_each_of_its_names() {
        assert!(
            INFO.iter()
                .enumerate()
                .all(|(index, info)| info.0 as usize == index)
        );
        let modified = [
            "varchar(7)[]",
            "numeric(10,2)",
            "timestamp(3) with time zone",
            "char",
            "geometry(Point, 4326)",
            "geography(Polygon)",
        ];
        let modified = modified.map(|name| Type::parse(name).expect(name));
        for ty in Type::all().chain(modified) {
            assert_eq!(Type::parse(&ty.to_string()), Some(ty));
            assert_eq!(Type::of_oid(ty.oid()), Some(ty.plain()));
            // `character` and `bit` alone mean a length of 1.
            if !matches!(ty.base, Base::Bpchar | Base::Bit) || ty.modifier >= 0 {
                assert_eq!(Type::parse(&ty.sql_name()), Some(ty));
            }
        }
        for name in [
            "int[][]",
            "numeric(2,3)",
            "varchar(0)",
            "int(4)",
            "money",
            "interval(3)",
        ] {
            assert_eq!(Type::parse(name), None, "{name}");
        }
    }
}
