//! MySQL's comparisons. A column stays as it is stored wherever that is possible, so that its index serves.

use super::convert::{check_number, common_text, fixed_like, is_hexadecimal, share_collation};
use super::is_column;
use crate::analyze::compare::{any_of, keys};
use crate::analyze::{Analyzer, Field, Typed};
use crate::postgres::coerce::nearest;
use crate::tree::list;
use crate::tree::{Part, Sql, sql};
use orion_sql_types::mysql::{COLLATION, Class, Name};
use orion_sql_types::{Base, Error, Result, Value, state};

impl Analyzer<'_> {
    /// The SQL by which two values are compared.
    pub(crate) fn mysql_comparable(&mut self, left: Typed, right: Typed) -> Result<(Sql, Sql)> {
        let mut both = [left, right];
        self.prefer_text(&mut both)?;
        if let Some(time) = both.iter().position(|value| value.ty.class().is_temporal())
            && both[1 - time].ty.class().is_number()
        {
            // Beside a column, MySQL reads a constant as a time. Elsewhere its plan decides.
            if !is_column(&both[time])
                || (both[1 - time].value().is_none() && both[1 - time].sql.parameter().is_none())
            {
                return Err(Error::unsupported(
                    "this comparison of a date or a time with a number",
                ));
            }
            both[1 - time] =
                self.as_class(both[1 - time].clone(), both[time].ty.class().max(Class::Datetime))?;
        }
        if let Some(number) = both.iter().position(|value| value.ty.class().is_number())
            && is_hexadecimal(both[1 - number].ty)
        {
            both[1 - number] = self.as_number(both[1 - number].clone())?;
        }
        let [left, right] = both;
        let (types, class) = ([left.ty, right.ty], left.ty.class().max(right.ty.class()));
        let has = |class: Class| types.iter().any(|it| it.class() == class);
        let has_number = types.iter().any(|it| it.class().is_number());
        // Beside a column, MySQL takes the constant 24 for the year 2024.
        let is_short = |value: &Typed| {
            value.sql.parameter().is_some()
                || !matches!(value.value(), None | Some(Value::Integer(100..) | Value::Null))
        };
        let is_year = |value: &Typed| value.ty.traits.name == Some(Name::Year);
        let has_short_year = (is_year(&left) && is_short(&right)) || (is_year(&right) && is_short(&left));
        if has_short_year && matches!(class, Class::Integer | Class::Text) {
            let mut key = |value: Typed| match is_year(&value) {
                true => Ok(value.sql),
                false => self.number_key(value).map(|year| {
                    sql!(
                        "({} + iif({} BETWEEN 1 AND 99, iif({} < 70, 2000, 1900), 0))",
                        year,
                        year,
                        year
                    )
                }),
            };
            return Ok((key(left)?, key(right)?));
        }
        let both = |this: &mut Self, key: &dyn Fn(&mut Self, Typed) -> Result<Sql>| {
            Ok((key(this, left.clone())?, key(this, right.clone())?))
        };
        let refusal = || {
            let [left, right] = types.map(|it| it.mysql_name().word());
            Err(Error::unsupported(format_args!(
                "this comparison of {left} with {right}"
            )))
        };
        match class {
            Class::Other if types.iter().any(|it| it.is(Base::Dynamic)) => {
                Err(crate::analyze::compare::untyped())
            }
            _ if class == Class::Other || has(Class::Json) || has_short_year => refusal(),
            Class::Null | Class::Integer => Ok((left.sql, right.sql)),
            Class::Decimal => {
                let both = [self.as_class(left, class)?, self.as_class(right, class)?];
                let mut keys = keys(&both)?;
                Ok((keys.remove(0), keys.remove(0)))
            }
            // Doubles with fixed places are equal if they are shown alike.
            Class::Double if let Some((_, places)) = fixed_like(class.ty(), &types, 0).fixed() => {
                both(self, &|this, value| match value.ty.class() {
                    Class::Double => Ok(this
                        .mysql_call("round", vec![value, super::integer(places.into())])?
                        .sql),
                    _ => this.number_key(value),
                })
            }
            _ if has_number || class == Class::Double => both(self, &Self::number_key),
            _ if has(Class::Time) && !has(Class::Date) && !has(Class::Datetime) => {
                // Only beside a column does MySQL read a string as a time.
                let is_read = |it: &Typed| match it.ty.class() {
                    Class::Time => class == Class::Time || is_column(it),
                    _ => it.value().is_some() || it.sql.parameter().is_some(),
                };
                let class = if is_read(&left) && is_read(&right) {
                    Class::Time
                } else {
                    Class::Text
                };
                both(self, &|this, value| Ok(this.as_class(value, class)?.collated()))
            }
            _ if has(Class::Date) => both(self, &|this, value| match value.ty.class() {
                Class::Date => Ok(value.sql),
                // MySQL may drop the time of such a string.
                Class::Text if value.value().is_none() && value.sql.parameter().is_none() => Err(
                    Error::unsupported("a comparison of a date with a computed string without a CAST"),
                ),
                _ => {
                    let time = this.as_class(value, Class::Datetime)?;
                    Ok(this.helper("_my__date_key", &[time], Class::Text.ty()).sql)
                }
            }),
            _ if has(Class::Datetime) => both(self, &|this, value| {
                Ok(this.as_class(value, Class::Datetime)?.sql)
            }),
            Class::Text => {
                let collation = if common_text(types.iter()).traits.is_caseless {
                    COLLATION
                } else {
                    "BINARY"
                };
                both(self, &|_, value| Ok(value.sql.collate(collation)))
            }
            _ => both(self, &|this, value| Ok(this.as_class(value, Class::Binary)?.sql)),
        }
    }

    /// BETWEEN makes both comparisons in one way, so a bound that is a number or a date decides for the other too.
    pub(crate) fn mysql_bounded(&mut self, value: &mut Typed, others: &[Typed]) -> Result<()> {
        let is_string = |value: &Typed| matches!(value.ty.class(), Class::Text | Class::Binary);
        let has = |test: fn(Class) -> bool| {
            is_string(value)
                && others.iter().any(is_string)
                && others.iter().any(|other| test(other.ty.class()))
        };
        if has(|class| matches!(class, Class::Date | Class::Datetime)) {
            *value = self.as_class(value.clone(), Class::Datetime)?;
        } else if has(Class::is_number) {
            *value = self.as_class(value.clone(), Class::Double)?;
        }
        Ok(())
    }

    /// CASE and BETWEEN compare JSON as a text or as a number.
    pub(crate) fn mysql_listed(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        let classes = [left.ty.class(), right.ty.class()];
        if !classes.contains(&Class::Json) {
            return self.compare(operator, left, right);
        }
        let class = if classes.iter().any(|class| class.is_number()) {
            Class::Double
        } else {
            Class::Text
        };
        let (left, right) = (self.as_class(left, class)?, self.as_class(right, class)?);
        self.compare(operator, left, right)
    }

    /// Compares two values or two rows. A row within a row counts as its members.
    pub(super) fn mysql_compare(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        let mut sides = [Vec::new(), Vec::new()];
        flatten(left, right, &mut sides)?;
        let [left, right] = sides.map(|mut fields| {
            if fields.len() == 1 {
                fields.remove(0).value
            } else {
                Typed::record(fields)
            }
        });
        self.compare(operator, left, right)
    }

    /// A value as an integer or a float, which SQLite compares as MySQL compares doubles.
    fn number_key(&mut self, value: Typed) -> Result<Sql> {
        check_number(&value)?;
        Ok(match value.ty.class() {
            Class::Text if value.ty.converts_to(Class::Double) => {
                let text = self.as_class(value, Class::Text)?;
                self.helper("_my__number", &[text], Class::Double.ty()).sql
            }
            Class::Decimal => value.stored.unwrap_or_else(|| nearest(&value.sql)),
            _ => self.as_number(value)?.sql,
        })
    }

    /// In MySQL's dialect, compares two values of which one is JSON.
    pub(crate) fn mysql_json_test(
        &mut self,
        operator: &str,
        left: &Typed,
        right: &Typed,
    ) -> Result<Option<Typed>> {
        if operator == "IS" || ![left, right].iter().any(|it| it.ty.class() == Class::Json) {
            return Ok(None);
        }
        let json = |value: &Typed| match value.ty.class() {
            class if class.is_temporal() || class >= Class::Binary => {
                Err(Error::unsupported("this comparison with JSON"))
            }
            _ => Ok(self.helper("_my__to_json", std::slice::from_ref(value), Class::Json.ty())),
        };
        let is_equality = Typed::boolean(i32::from(matches!(operator, "=" | "<>")).to_string().sql());
        let order = self.helper(
            "_my__json_order",
            &[json(left)?, json(right)?, is_equality],
            Class::Integer.ty(),
        );
        Ok(Some(Typed::boolean(sql!("({} {} 0)", order.sql, operator))))
    }

    pub(crate) fn mysql_in(&mut self, mut left: Typed, mut items: Vec<Typed>) -> Result<Typed> {
        share_collation(&mut left, &mut items);
        if !left.fields.is_empty() {
            let tests = items
                .into_iter()
                .map(|it| Ok(self.mysql_compare("=", left.clone(), it)?.sql));
            return Ok(Typed::boolean(any_of(&tests.collect::<Result<Vec<_>>>()?)));
        }
        // One list for each form in which the value is compared.
        let mut lists = Vec::<(Sql, Vec<Sql>)>::new();
        for item in items {
            let (key, item) = self.mysql_comparable(left.clone(), item)?;
            match lists.iter_mut().find(|(known, _)| *known == key) {
                Some((_, items)) => items.push(item),
                None => lists.push((key, vec![item])),
            }
        }
        let tests = lists
            .iter()
            .map(|(key, items)| sql!("({} IN ({}))", key, list(items)));
        Ok(Typed::boolean(any_of(&Vec::from_iter(tests))))
    }
}

fn flatten(left: Typed, right: Typed, sides: &mut [Vec<Field>; 2]) -> Result<()> {
    if left.fields.len() != right.fields.len() {
        let message = format_args!("Operand should contain {} column(s)", left.fields.len().max(1));
        return Err(Error::new(state::OPERAND_COLUMNS, message));
    }
    if left.fields.is_empty() {
        sides
            .iter_mut()
            .zip([left, right])
            .for_each(|(side, value)| side.push(Field::new("", value)));
        return Ok(());
    }
    left.fields
        .into_iter()
        .zip(right.fields)
        .try_for_each(|(left, right)| flatten(left.value, right.value, sides))
}
