//! Conversions between MySQL's classes, and the type that several values have in common.

use super::aggregate::has_average;
use super::{integer, text_of};
use crate::analyze::{Analyzer, Destination, Origin, Typed, key};
use crate::schema::Column;
use crate::sql::literal;
use crate::tree::Node;
use crate::tree::list;
use crate::tree::{Part, Sql, sql};
use crate::{Assigned, Effect};
use orion_sql_types::mysql::{self, Class, Name, Strictness};
use orion_sql_types::{Base, Error, Result, Type, Value, functions, raw, state};

/// The type of a text that is made of texts of these types, or by which they are compared.
///
/// COLLATE prevails over a column, and a column over a coercible text. Among equals, the binary collation
/// prevails.
pub(crate) fn common_text<'t>(types: impl Iterator<Item = &'t Type> + Clone) -> Type {
    let texts = types
        .filter(|it| matches!(it.class(), Class::Text | Class::Json))
        .map(|it| it.traits);
    let strongest = texts.max_by_key(|it| (it.is_collated, !it.is_coercible, !it.is_caseless));
    let mut ty = Class::Text.ty();
    if let Some(traits) = strongest {
        ty.traits.is_collated = traits.is_collated;
        ty.traits.is_coercible = traits.is_coercible;
        ty.traits.is_caseless = traits.is_caseless;
    }
    ty
}

/// The type of a text that CAST, CONVERT or COLLATE makes. It counts as much as a column.
pub(crate) fn cast_text() -> Type {
    let mut ty = Class::Text.ty();
    ty.traits.is_coercible = false;
    ty
}

/// The type that CASE, UNION and the like give to values of these types.
pub(crate) fn common_type(types: &[Type]) -> Result<Type> {
    let known = types.iter().filter(|it| it.class() != Class::Null);
    let all = |test: &dyn Fn(&Type) -> bool| known.clone().all(test);
    let Some(&first) = known.clone().next() else {
        return Ok(Class::Null.ty());
    };
    if all(&|it| *it == first)
        && !first.traits.name.is_some_and(Name::has_members)
        && first.base != Base::Record
    {
        return Ok(as_integer(first));
    }
    let highest = known.clone().map(|it| it.class()).max().unwrap_or(Class::Null);
    let is_unsigned = all(&|it| it.traits.is_unsigned);
    let class = match highest {
        _ if !all(&|it| it.class() != Class::Other && it.traits.name != Some(Name::Bit)) => Class::Other,
        Class::Integer
            if !is_unsigned && !all(&|it| !it.traits.is_unsigned || it.mysql_name() != Name::BigInt) =>
        {
            Class::Decimal
        }
        _ if highest.is_number() || highest == Class::Binary || all(&|it| it.class() == highest) => highest,
        Class::Datetime if all(&|it| it.class().is_temporal()) => highest,
        Class::Time if all(&|it| it.class().is_temporal()) => Class::Other,
        _ => Class::Text,
    };
    // MySQL would give a `float` here.
    let is_narrow = class == Class::Double
        && !all(&|it| it.base != Base::Float4)
        && all(&|it| it.base != Base::Float8 && it.class() != Class::Decimal);
    let places = known
        .clone()
        .map(|it| it.places())
        .try_fold(0, |most, it| Some(it?.max(most)));
    let mut ty = class.ty().with_places(places);
    ty.traits.is_unsigned = is_unsigned && class == Class::Integer;
    match class {
        _ if class == Class::Other || is_narrow => {
            let names = list(known.map(|it| it.mysql_name().word()));
            Err(Error::unsupported(format_args!(
                "a mix of the types {names} without a CAST"
            )))
        }
        Class::Text => Ok(common_text(known)),
        _ => Ok(fixed_like(ty, types, 0)),
    }
}

/// Gives the operands of IN, BETWEEN or CASE one collation. MySQL chooses it for all of them together,
/// and not for each pair.
pub(crate) fn share_collation(value: &mut Typed, others: &mut [Typed]) {
    if value.ty.class() != Class::Text {
        return;
    }
    let types = others.iter().chain([&*value]).map(|it| &it.ty);
    let common = common_text(types.filter(|it| it.class() == Class::Text)).traits;
    let operands = others.iter_mut().chain([value]);
    for text in operands.filter(|it| it.ty.class() == Class::Text) {
        text.ty.traits.is_caseless = common.is_caseless;
    }
}

/// A double that is computed from values of these types. It has the most places of any, and `more`, if all have
/// fixed ones.
pub(super) fn fixed_like(ty: Type, operands: &[Type], more: u32) -> Type {
    let own = |ty: &Type| {
        ty.fixed()
            .map(|(_, places)| places)
            .or(ty.places().filter(|_| ty.class() <= Class::Decimal))
    };
    let most = operands.iter().try_fold(0, |most, ty| Some(own(ty)?.max(most)));
    let has_fixed = operands.iter().any(|ty| ty.fixed().is_some());
    ty.with_fixed(u8::MAX, most.filter(|_| has_fixed).map(|places| places + more))
}

/// The type of a value that a function passes on. Only a condition itself is a boolean in JSON.
pub(super) fn as_integer(ty: Type) -> Type {
    if ty.is(Base::Bool) {
        Class::Integer.ty()
    } else {
        ty
    }
}

/// Fails if MySQL would take another number for a value than that of its text or its type.
pub(super) fn check_number(value: &Typed) -> Result<()> {
    match (&value.origin, value.ty.class()) {
        (Origin::TimeText, Class::Text) | (Origin::Branch, Class::Datetime) => {
            Err(Error::unsupported("this date or name of a day as a number"))
        }
        _ => Ok(()),
    }
}

/// Whether a binary string comes from a literal such as `0x41`, which is a number where one is needed.
pub(super) fn is_hexadecimal(ty: Type) -> bool {
    ty.class() == Class::Binary && ty.traits.is_coercible
}

/// The places of the seconds that a value has as a time.
pub(super) fn own_places(value: &Typed) -> u32 {
    match value.value() {
        Some(Value::Text(text)) if value.ty.class() == Class::Text => {
            let (whole, fraction) = text.rsplit_once('.').unwrap_or_default();
            let is_date = whole.contains('.') && !whole.contains([' ', ':']);
            fraction
                .bytes()
                .take_while(|digit| digit.is_ascii_digit() && !is_date)
                .count() as u32
        }
        _ => value.ty.places().unwrap_or(6),
    }
}

/// The number that a hexadecimal literal, an `enum` or a `set` stands for.
fn own_number(value: &Typed) -> Result<Option<Typed>> {
    check_number(value)?;
    match value.value() {
        _ if value.members.is_some() => Ok(Some(Typed::new(key(value)?, Class::Integer.ty()))),
        _ if !is_hexadecimal(value.ty) => Ok(None),
        Some(Value::Blob(bytes))
            if let Some(number) = bytes.iter().try_fold(0_i64, |number, byte| {
                Some(number.checked_mul(256)? + i64::from(*byte))
            }) =>
        {
            let mut value = integer(number);
            value.ty.traits.is_unsigned = true;
            Ok(Some(value))
        }
        _ => Err(Error::unsupported("this hexadecimal string as a number")),
    }
}

fn refusal(from: Type, to: Type) -> Error {
    match from.base {
        Base::Record => Error::new(state::OPERAND_COLUMNS, "Operand should contain 1 column(s)"),
        Base::Dynamic => crate::analyze::compare::untyped(),
        _ => Error::unsupported(format_args!(
            "this conversion from {} to {}",
            from.mysql_name().word(),
            format!("{:?}", to.class()).to_ascii_lowercase()
        )),
    }
}

impl Analyzer<'_> {
    /// A type to which the zero date converts, if the SQL mode allows that.
    pub(crate) fn taking_zero(&self, mut ty: Type) -> Type {
        ty.traits.takes_zero =
            self.modes.takes_zero_dates && matches!(ty.class(), Class::Date | Class::Datetime);
        ty
    }

    fn strictness(&self) -> Strictness {
        match self.plan.effect == Effect::Writes
            || (self.destination == Destination::Schema && self.source.is_empty())
        {
            true => Strictness::Strict,
            false => Strictness::Lenient,
        }
    }

    /// Calls a function of `orion-sql-types` whose arguments have their types already.
    pub(crate) fn helper(&self, name: &str, arguments: &[Typed], result: Type) -> Typed {
        if self.is_recent.is_some()
            && (result.is_recent()
                || functions::is_recent(
                    name,
                    &Vec::from_iter(arguments.iter().map(|argument| argument.ty)),
                ))
        {
            self.note_recent();
        }
        let types = arguments.iter().map(|argument| argument.ty).chain([result]);
        let mark = if self.strictness() == Strictness::Strict {
            " !"
        } else {
            ""
        };
        let call = types.fold(name.to_owned(), |call, ty| format!("{call} {ty}")) + mark;
        Typed::new(crate::tree::call(&call, arguments), result)
    }

    /// Converts a value where an expression needs another type. Only a CAST reads a binary string as text.
    pub(crate) fn mysql_convert(&mut self, value: Typed, to: Type) -> Result<Typed> {
        match (value.ty.class(), to.class()) {
            (Class::Binary | Class::Other, Class::Text) => Err(refusal(value.ty, to)),
            _ => self.mysql_cast(value, to),
        }
    }

    pub(crate) fn mysql_cast(&mut self, mut value: Typed, to: Type) -> Result<Typed> {
        if to.class().is_number()
            && let Some(number) = own_number(&value)?
        {
            value = number;
        }
        let (from, class) = (value.ty, to.class());
        if from.base == Base::Record || !from.converts_to(class) {
            return Err(refusal(from, to));
        }
        // Earlier releases lack these conversions.
        if (from.class().is_number() && class.is_temporal())
            || (class.is_number() && from.class().is_temporal())
            || (from.class() == Class::Binary && class < Class::Json)
        {
            self.note_recent();
        }
        let keeps_form = match class {
            _ if from.class() != class => from.class() == Class::Null,
            Class::Integer => from.traits.is_unsigned || !to.traits.is_unsigned,
            Class::Decimal => {
                from.places() == to.places()
                    && to == to.with_places(to.places())
                    && !has_average(&value)
                    && value.origin != Origin::Branch
            }
            Class::Datetime | Class::Time => from.places() <= to.places(),
            _ => true,
        };
        let lenient = self.taking_zero(to);
        if let Some(constant) = value.value() {
            return Ok(Typed::constant(
                mysql::convert(raw(constant), from, lenient, self.strictness())?,
                to,
            ));
        }
        let (sql, stored) = match (from.class(), class) {
            // A column of SQLite would keep its own collation.
            (Class::Text, Class::Text) if from.traits.is_caseless && !to.traits.is_caseless => {
                (sql!("({})", value.sql.collate("BINARY")), None)
            }
            _ if keeps_form => (value.sql, value.stored.filter(|_| class == Class::Decimal)),
            (Class::Integer, Class::Decimal) if to == Class::Decimal.ty().with_places(Some(0)) => {
                (sql!("CAST({} AS TEXT)", value.sql), Some(value.sql))
            }
            (Class::Decimal, Class::Double)
                if let Node::Call(parts) = value.sql.node()
                    && parts[0].to_string().starts_with("'_my__average ") =>
            {
                (
                    crate::tree::call("_my__real_average numeric int8 float8", &parts[1..]),
                    None,
                )
            }
            _ => {
                value.ty.traits.is_collated = false;
                (
                    self.helper("_my__cast", std::slice::from_ref(&value), lenient)
                        .sql,
                    None,
                )
            }
        };
        Ok(Typed {
            stored,
            is_never_null: value.is_never_null,
            ..Typed::new(sql, to)
        })
    }

    /// Converts a value to a class, with the places and the collation that it has.
    pub(crate) fn as_class(&mut self, value: Typed, class: Class) -> Result<Typed> {
        let (from, mut to) = (value.ty, class.ty());
        if from.class() == class && class != Class::Other {
            let mut ty = to.with_places(from.places());
            ty.traits = from.traits;
            return Ok(Typed { ty, ..value });
        }
        if class == Class::Text {
            to = common_text([from].iter());
        }
        let places = if class.is_temporal() {
            Some(own_places(&value))
        } else {
            from.places()
        };
        self.mysql_convert(value, to.with_places(places))
    }

    /// Makes texts of the binary literals and parameters among values, if those have a text from a table.
    pub(crate) fn prefer_text(&mut self, values: &mut [Typed]) -> Result<()> {
        let uses_table = |value: &Typed| value.sql.facts().scopes != 0;
        let has = |class: Class| {
            values
                .iter()
                .any(|it| it.ty.class() == class && (it.ty.traits.is_collated || uses_table(it)))
        };
        if values.iter().any(|it| it.ty.class() == Class::Binary) && has(Class::Text) && !has(Class::Binary) {
            for value in values.iter_mut().filter(|it| it.ty.class() == Class::Binary) {
                *value = self.mysql_cast(value.clone(), Class::Text.ty())?;
            }
        }
        Ok(())
    }

    /// Gives the decimal of a branch the places of its type, as all operations on it do.
    pub(super) fn padded(&self, value: Typed) -> Typed {
        match value.origin == Origin::Branch && value.ty.class() == Class::Decimal && !has_average(&value) {
            true => self.helper("_my__cast", std::slice::from_ref(&value), value.ty),
            false => value,
        }
    }

    /// In a query, a function or a CAST that needs this class takes a text without digits for NULL.
    pub(super) fn time_or_null(&self, value: Typed, class: Class) -> Typed {
        let has_digit = matches!(value.value(), Some(Value::Text(text)) if text.contains(|letter: char| letter.is_ascii_digit()));
        match class.is_temporal()
            && value.ty.class() == Class::Text
            && !has_digit
            && self.strictness() == Strictness::Lenient
        {
            true => self.helper("_my__if_time", &[value], Class::Text.ty()),
            false => value,
        }
    }

    /// Makes a value an integer, a decimal or a double.
    pub(crate) fn as_number(&mut self, value: Typed) -> Result<Typed> {
        if is_hexadecimal(value.ty)
            && let Some(number) = own_number(&value)?
        {
            return Ok(number);
        }
        let class = match value.ty.class() {
            class if class.is_number() => class,
            class if class.is_temporal() && value.ty.places() == Some(0) => Class::Integer,
            class if class.is_temporal() => Class::Decimal,
            _ => Class::Double,
        };
        self.as_class(self.padded(value), class)
    }

    /// A negative value is an error, where MySQL has one too or a number that SQLite cannot hold.
    pub(crate) fn as_unsigned(&mut self, value: Typed) -> Result<Typed> {
        let mut ty = Class::Integer.ty();
        ty.traits.is_unsigned = true;
        self.mysql_convert(value, ty)
    }

    pub(crate) fn mysql_truth(&mut self, value: Typed) -> Result<Typed> {
        match value.ty.base {
            Base::Bool => Ok(value),
            _ => {
                let number = self.as_number(value)?;
                self.compare("<>", number, integer(0))
            }
        }
    }

    pub(crate) fn mysql_unify(&mut self, values: Vec<Typed>) -> Result<Vec<Typed>> {
        let ty = common_type(&Vec::from_iter(values.iter().map(|it| it.ty)))?;
        values.into_iter().map(|it| self.mysql_convert(it, ty)).collect()
    }

    /// Gives the branches of a CASE one type. Each decimal keeps its own places.
    pub(crate) fn mysql_branches(&mut self, values: Vec<Typed>) -> Result<Vec<Typed>> {
        let ty = common_type(&Vec::from_iter(values.iter().map(|it| it.ty)))?;
        let branch = |value| match ty.class() {
            Class::Decimal => Ok(Typed {
                ty,
                ..self.as_class(value, Class::Decimal)?
            }),
            _ => self.mysql_convert(value, ty),
        };
        values.into_iter().map(branch).collect()
    }

    /// Returns the SQL of what a column stores for a value.
    pub(crate) fn mysql_assign(&mut self, mut value: Typed, column: &Column) -> Result<Sql> {
        if column.ty.class().is_number()
            && column.ty.traits.name != Some(Name::Bit)
            && let Some(number) = own_number(&value)?
        {
            value = number;
        }
        let (from, to) = (value.ty, self.taking_zero(column.ty));
        if to.base.is_shape() && !to.is_array() && matches!(from.class(), Class::Binary | Class::Null) {
            return Ok(self
                .runtime("_assign", &[Typed::new(value.sql, Base::Bytea.ty())], to)
                .sql);
        }
        let is_bits = from.class() == Class::Binary && to.traits.name == Some(Name::Bit);
        if from.base == Base::Record
            || to.class() == Class::Other
            || !(is_bits || from.converts_to(to.class()))
        {
            return Err(refusal(from, to));
        }
        let assigned = value.value().cloned().map(Assigned::Constant);
        let assigned = assigned.or(value.sql.parameter().map(Assigned::Parameter));
        match self.plan.assigned.iter_mut().find(|it| it.0 == column.name) {
            Some(earlier) => earlier.1 = Assigned::Unknown,
            None => self
                .plan
                .assigned
                .push((column.name.clone(), assigned.unwrap_or(Assigned::Unknown))),
        }
        let name = text_of(&column.name);
        if !column.extras.members.is_empty() {
            if from.class() != Class::Integer {
                value = self.mysql_cast(value, Class::Text.ty())?;
            }
            let members = text_of(&serde_json::json!(column.extras.members).to_string());
            let function = if to.traits.name == Some(Name::Set) {
                "_my__set"
            } else {
                "_my__member"
            };
            return Ok(self.helper(function, &[value, members, name], to).sql);
        }
        Ok(match value.value() {
            Some(constant) => literal(&mysql::assign(raw(constant), from, to, &column.name)?).sql(),
            None if from.class() == Class::Integer && to == Name::BigInt.ty() => value.sql,
            None => self.helper("_my__assign", &[value, name], to).sql,
        })
    }
}
