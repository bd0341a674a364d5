//! The definition of a column.

use super::keys::Key;
use crate::define::columns::{check_numbered, require};
use crate::define::{Change, Draft};
use crate::mysql::collations::{self, BYTES, collated};
use crate::mysql::definitions::clock;
use crate::mysql::string;
use crate::mysql::syntax::is_among;
use crate::reader::{Reader, syntax};
use crate::schema::tokens::note;
use crate::schema::{Clause, Column, Extras, Numbering, PRIVATE, Rule, Table};
use crate::sql::quoted;
use orion_sql_types::mysql::{self, COLLATION, Class, Name};
use orion_sql_types::{Base, Error, Result, Type, Value, raw, state, text};
use sqlparser::ast::Expr;
use sqlparser::tokenizer::Token;

#[rustfmt::skip]
const ALIASES: [(&str, &str); 28] = [
    ("NATIONAL CHAR VARYING", "varchar"), ("NATIONAL VARCHAR", "varchar"), ("NATIONAL CHAR", "char"), ("NCHAR VARCHAR", "varchar"),
    ("CHAR VARYING", "varchar"), ("LONG VARBINARY", "mediumblob"), ("LONG VARCHAR", "mediumtext"), ("LONG", "mediumtext"),
    ("INT1", "tinyint"), ("INT2", "smallint"), ("INT3", "mediumint"), ("INT4", "int"), ("INT8", "bigint"),
    ("FLOAT4", "float"), ("FLOAT8", "double"), ("FIXED", "decimal"),
    ("DOUBLE PRECISION", "double"), ("CHARACTER VARYING", "varchar"), ("INTEGER", "int"), ("NUMERIC", "decimal"),
    ("DEC", "decimal"), ("REAL", "double"), ("CHARACTER", "char"), ("NCHAR", "char"), ("NVARCHAR", "varchar"),
    ("BOOL", "bool"), ("BOOLEAN", "bool"), ("SERIAL", "serial"),
];

/// Reads the type of a variable.
pub(crate) fn read_type(reader: &mut Reader) -> Result<Type> {
    let mut definition = Definition::named(String::new(), false);
    definition.read_type(reader)?;
    reader.rest();
    let class = definition.ty.class();
    Ok(if matches!(class, Class::Text | Class::Integer) {
        class.ty()
    } else {
        definition.ty
    })
}

/// A column with the clauses that its type needs.
pub(crate) fn new_column(name: &str, ty: Type) -> Result<Column> {
    let mut column = crate::define::columns::new_column(name, ty)?;
    let collation = ty
        .traits
        .is_caseless
        .then(|| Clause::parse(None, &format!("COLLATE {COLLATION}"), Some(name)));
    column.clauses.extend(collation);
    Ok(Column {
        heeds_case: false,
        ..column
    })
}

/// A column as the statement has it. Its collation may depend on what follows it.
pub(crate) struct Definition {
    pub name: String,
    ty: Type,
    /// Whether it does not take the table's collation.
    has_collation: bool,
    is_required: bool,
    is_numbered: bool,
    default: Option<(Expr, String)>,
    generated: Option<(Expr, String)>,
    extras: Extras,
}

impl Definition {
    fn named(name: String, is_numbered: bool) -> Definition {
        Definition {
            name,
            ty: Class::Null.ty(),
            has_collation: false,
            is_required: false,
            is_numbered,
            default: None,
            generated: None,
            extras: Extras::default(),
        }
    }

    /// Reads a column, and adds the keys in its definition to `keys`.
    pub fn read(reader: &mut Reader, keys: &mut Vec<Key>) -> Result<Definition> {
        let mut column = Definition::named(reader.name()?, reader.sees("SERIAL"));
        keys.extend(column.is_numbered.then(|| Key::unique(&column.name)));
        column.read_type(reader)?;
        while !reader.is_at_end() && ![",", ")", "FIRST", "AFTER"].iter().any(|it| reader.sees(it)) {
            column.read_attribute(reader, keys)?;
        }
        Ok(column)
    }

    fn read_type(&mut self, reader: &mut Reader) -> Result<()> {
        let alias = ALIASES.iter().find(|it| reader.take(it.0));
        let word = alias
            .map_or_else(|| reader.name(), |it| Ok(it.1.to_owned()))?
            .to_ascii_lowercase();
        let mut arguments = Vec::new();
        if reader.take("(") {
            arguments = reader.list(&mut |reader| match reader.parser.peek_token_ref().token {
                Token::HexStringLiteral(_)
                | Token::SingleQuotedByteStringLiteral(_)
                | Token::DoubleQuotedByteStringLiteral(_) => {
                    Err(Error::unsupported("a binary string in a type"))
                }
                _ => reader.constant(),
            })?;
            reader.expect(")")?;
        }
        let refusal = || {
            let arguments = if arguments.is_empty() {
                String::new()
            } else {
                format!("({})", arguments.join(","))
            };
            Error::unsupported(format_args!("the type {word}{arguments}"))
        };
        let (name, mut numbers) = match word.as_str() {
            "bool" => (Name::TinyInt, vec![1]),
            "serial" => (Name::BigInt, Vec::new()),
            word => (Name::parse(word).ok_or_else(refusal)?, Vec::new()),
        };
        for argument in arguments.iter().filter(|_| !name.has_members()) {
            numbers.push(argument.parse::<u32>().map_err(|_| refusal())?);
        }
        let with_width = |width: u32| {
            let mut ty = name.ty();
            ty.traits.width = width as u16;
            ty
        };
        self.ty = match (name, &numbers[..]) {
            (Name::Enum, _) if !arguments.is_empty() => name.ty(),
            (Name::Set, _)
                if (1..64).contains(&arguments.len())
                    && !arguments
                        .iter()
                        .any(|member| member.is_empty() || member.contains(',')) =>
            {
                name.ty()
            }
            (Name::TinyInt, [1]) | (Name::Char | Name::Binary | Name::Bit, []) => with_width(1),
            (Name::Char | Name::Binary, &[width @ ..=255]) | (Name::Bit, &[width @ 1..=64]) => {
                with_width(width)
            }
            (Name::Varchar | Name::Varbinary, &[width @ ..=65535]) => with_width(width),
            (Name::Decimal, []) => name.ty().with_precision(10, 0),
            (Name::Decimal, &[digits @ 1..=65]) => name.ty().with_precision(digits, 0),
            (Name::Decimal, &[digits @ 1..=65, scale @ ..=30]) if scale <= digits => {
                name.ty().with_precision(digits, scale)
            }
            (Name::Text | Name::Blob, &[length]) => {
                let sizes = if name == Name::Text {
                    [Name::TinyText, Name::Text, Name::MediumText, Name::LongText]
                } else {
                    [Name::TinyBlob, Name::Blob, Name::MediumBlob, Name::LongBlob]
                };
                let bytes = u64::from(length) * if name == Name::Text { 4 } else { 1 };
                sizes
                    .into_iter()
                    .find(|size| length > 0 && bytes < 1 << size.bits())
                    .unwrap_or(if length == 0 { name } else { sizes[3] })
                    .ty()
            }
            (Name::Float | Name::Double, &[digits @ 1..=255, places @ ..=30]) if places <= digits => {
                name.ty().with_fixed(digits as u8, Some(places))
            }
            (Name::Float, [25..=53]) => Name::Double.ty(),
            (Name::Datetime | Name::Timestamp | Name::Time, [] | [..=6]) => {
                name.ty().with_places(numbers.pop().or(Some(0)))
            }
            (Name::Set | Name::Enum | Name::Varchar | Name::Varbinary, _) => return Err(refusal()),
            (_, []) | (Name::Float, [..=24]) => name.ty(),
            (_, [_]) if name <= Name::Year => name.ty(),
            _ => return Err(refusal()),
        };
        let sign = reader.take_any(&["UNSIGNED", "SIGNED"]);
        self.ty.traits.is_unsigned =
            sign == Some("UNSIGNED") || self.is_numbered || matches!(name, Name::Year | Name::Bit);
        if name == Name::TinyInt && self.ty.traits.is_unsigned {
            self.ty.traits.width = 0;
        }
        if alias.is_some_and(|(words, _)| words.starts_with('N') && words.contains("CHAR")) {
            (self.extras.collation, self.has_collation) = (collations::declared_by_set("utf8mb3")?, true);
            self.ty.traits.is_caseless = true;
        }
        if name.has_members() {
            self.extras.members = arguments
                .iter()
                .map(|it| it.trim_end_matches(' ').to_owned())
                .collect();
        }
        Ok(())
    }

    fn read_attribute(&mut self, reader: &mut Reader, keys: &mut Vec<Key>) -> Result<()> {
        #[rustfmt::skip]
        let attributes = [
            "NOT NULL", "NULL", "VISIBLE", "DEFAULT", "AUTO_INCREMENT", "ON UPDATE", "COMMENT", "CHARACTER SET", "CHARSET",
            "COLLATE", "BINARY", "BYTE", "GENERATED ALWAYS AS", "AS",
        ];
        match reader.take_any(&attributes) {
            None => keys.push(Key::read(reader, Some(&self.name))?),
            Some("NOT NULL") => self.is_required = true,
            Some("AUTO_INCREMENT") => self.is_numbered = true,
            Some("DEFAULT") => {
                self.default = Some(reader.spelled(|it| it.parser.parse_prefix().map_err(syntax))?)
            }
            Some("ON UPDATE") => {
                self.extras.updates_time = is_clock(&reader.parser.parse_prefix().map_err(syntax)?);
                if !self.extras.updates_time || self.ty.class() != Class::Datetime {
                    return Err(Error::unsupported(format_args!(
                        "this ON UPDATE of '{}'",
                        self.name
                    )));
                }
            }
            Some("COMMENT") => self.extras.comment = reader.constant()?,
            Some("CHARACTER SET" | "CHARSET") => {
                self.extras.collation = collations::declared_by_set(&reader.constant()?)?;
                self.ty.traits.is_caseless |= !std::mem::replace(&mut self.has_collation, true);
            }
            Some("COLLATE") => {
                let name = reader.constant()?;
                (self.extras.collation, self.has_collation) = (collations::declared(&name), true);
                if self.extras.collation != BYTES {
                    self.ty = collated(self.ty, &name)?;
                }
            }
            Some("BYTE") => (self.extras.collation, self.has_collation) = (BYTES.to_owned(), true),
            Some("BINARY") => {
                let set = Some(collations::set_of(&self.extras.collation)).filter(|set| !set.is_empty());
                self.extras.collation = format!("{}_bin", set.unwrap_or("utf8mb4"));
                (self.ty.traits.is_caseless, self.has_collation) = (false, true);
            }
            Some("GENERATED ALWAYS AS" | "AS") => {
                reader.expect("(")?;
                self.generated = Some(reader.spelled(Reader::expr)?);
                reader.expect(")")?;
                self.extras.is_virtual = reader.take_any(&["VIRTUAL", "STORED"]) != Some("STORED");
            }
            Some(_) => {}
        }
        Ok(())
    }
}

fn is_clock(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(it) if is_among(&it.name.to_string(), "current_timestamp now localtime localtimestamp"))
}

impl Change<'_> {
    pub(crate) fn mysql_column(&self, table: &Table, definition: &Definition) -> Result<Column> {
        let (mut ty, name) = (definition.ty, &definition.name);
        ty.traits.is_caseless = match definition.has_collation {
            true => ty.traits.is_caseless,
            false => table.extras.is_caseless,
        } && ty.class() == Class::Text;
        let mut extras = definition.extras.clone();
        if !definition.has_collation {
            extras.collation.clone_from(&table.extras.collation);
        }
        let binary = match ty.mysql_name() {
            Name::Char => Some(Name::Binary),
            Name::Varchar => Some(Name::Varbinary),
            Name::TinyText => Some(Name::TinyBlob),
            Name::Text => Some(Name::Blob),
            Name::MediumText => Some(Name::MediumBlob),
            Name::LongText => Some(Name::LongBlob),
            _ => None,
        };
        if let Some(binary) = binary.filter(|_| extras.collation == BYTES) {
            (ty.base, ty.traits.name, ty.traits.is_caseless) = (Base::Bytea, Some(binary), false);
        }
        if ty.class() != Class::Text || extras.collation == BYTES {
            extras.collation.clear();
        }
        let mut column = Column {
            extras,
            ..new_column(name, ty)?
        };
        if let Some((expr, text)) = &definition.default {
            let invalid = |error: Error| match error.state {
                state::FEATURE_NOT_SUPPORTED => error,
                state::UNDEFINED_COLUMN => Error::unsupported("a default that reads a column"),
                _ => Error::new(
                    state::INVALID_DEFAULT,
                    format_args!("Invalid default value for '{name}': {}", error.message),
                ),
            };
            let clause = self.mysql_default(&column, expr, text).map_err(invalid)?;
            column.clauses.extend(clause);
        }
        if definition.is_required || definition.is_numbered {
            require(&mut column);
        }
        if definition.is_numbered {
            check_numbered(&column)?;
            column.numbering = Some(Numbering::Serial);
            // SQLite would count on beyond the type's range.
            if let bits @ ..63 = ty
                .mysql_name()
                .bits()
                .saturating_sub(u32::from(!ty.traits.is_unsigned))
            {
                let (label, check) = (
                    format!("{PRIVATE}: the numbers are used up"),
                    format!("CHECK ({} < {})", quoted(name), 1_i64 << bits),
                );
                column
                    .clauses
                    .push(Clause::parse(Some(&label), &check, Some(name)));
            }
        }
        Ok(column)
    }

    /// The clause has the default as SHOW CREATE TABLE writes it.
    pub(crate) fn mysql_default(&self, column: &Column, expr: &Expr, text: &str) -> Result<Option<Clause>> {
        let (mut analyzer, ty) = (self.analyzer(None)?, column.ty);
        let value = analyzer.expr(expr)?;
        let stored = value
            .value()
            .map(|it| mysql::assign(raw(it), value.ty, analyzer.taking_zero(ty), &column.name));
        let source = match stored.transpose()? {
            Some(Value::Null) => return Ok(None),
            Some(Value::Text(text)) if ty.mysql_name() == Name::Set => {
                let is_chosen = |member: &&String| {
                    text.split(',').any(|own| {
                        own == *member || (ty.traits.is_caseless && own.eq_ignore_ascii_case(member))
                    })
                };
                string(&Vec::from_iter(column.extras.members.iter().filter(is_chosen).cloned()).join(","))
            }
            Some(Value::Integer(bits)) if ty.mysql_name() == Name::Bit => format!("b'{bits:b}'"),
            Some(Value::Blob(bytes)) => format!("x'{}'", text::hex(&bytes)),
            Some(mut stored) => {
                if ty.is(Base::Numeric) {
                    stored = mysql::convert(raw(&stored), ty, ty, mysql::Strictness::Strict)?;
                }
                string(&String::from_utf8_lossy(&mysql::text(raw(&stored), ty)?))
            }
            None if is_clock(expr) => clock(value.ty),
            None if text.starts_with('(') => text.to_owned(),
            None => format!("({text})"),
        };
        let body = format!("DEFAULT {} ({})", note(&source), analyzer.assign(value, column)?);
        Ok(Some(Clause::parse(None, &body, Some(&column.name))))
    }

    /// Applies what depends on the other columns of a draft, which has these columns already.
    pub(crate) fn mysql_complete(
        &self,
        draft: &mut Draft,
        columns: &[Definition],
        keys: Vec<Key>,
    ) -> Result<()> {
        if draft
            .table
            .columns
            .iter()
            .filter(|it| it.numbering.is_some())
            .count()
            > 1
        {
            return Err(Error::new(
                state::WRONG_AUTO_KEY,
                "there can be only one auto column",
            ));
        }
        if columns.iter().any(|it| it.is_numbered)
            || draft.table.has_sequence() && draft.table.columns.iter().all(|it| it.numbering.is_none())
        {
            self.set_primary(draft, self.primary_of(draft))?;
        }
        for definition in columns {
            let (Some((expr, text)), Some(position)) =
                (&definition.generated, draft.table.position(&definition.name))
            else {
                continue;
            };
            let mut analyzer = self.analyzer(Some(&draft.table))?;
            let (value, column) = (analyzer.expr(expr)?, &mut draft.table.columns[position]);
            let body = format!(
                "GENERATED ALWAYS AS {} ({}) STORED",
                note(text),
                analyzer.assign(value, column)?
            );
            column.clauses.retain(|clause| clause.rule != Rule::Generated);
            column
                .clauses
                .push(Clause::parse(None, &body, Some(&column.name)));
        }
        self.mysql_keys(draft, keys)
    }
}
