//! MySQL's aggregates and window functions.

use super::{integer, text_of};
use crate::analyze::aggregate::Decoration;
use crate::analyze::compare::{check_ordered, key};
use crate::analyze::{Analyzer, Typed};
use crate::tree::list;
use crate::tree::{Part, Sql, sql};
use orion_sql_types::mysql::{COLLATION, Class};
use orion_sql_types::{Error, Result, Value};

pub(crate) const AGGREGATES: &str = "count sum avg min max group_concat json_arrayagg row_number rank dense_rank \
    percent_rank cume_dist ntile lag lead first_value last_value nth_value json_objectagg bit_and bit_or bit_xor \
variance var_pop var_samp std stddev stddev_pop stddev_samp first last locf median percentile percentile_cont \
    percentile_disc corr covar_pop covar_samp regr_slope regr_intercept delta increase rate interpolate";

/// Whether a decimal may have more places than its type.
pub(crate) fn has_average(value: &Typed) -> bool {
    value.ty.class() == Class::Decimal && value.sql.facts().has_average
}

impl Decoration {
    /// Combines the values with the function of two arguments that has this signature.
    fn fold(&self, signature: &str, value: &Typed) -> Sql {
        self.call(
            if self.moves { "pg_fold_window" } else { "pg_fold" },
            sql!("'{}', {}", signature, value),
        )
    }

    fn call(&self, name: &str, arguments: impl Part) -> Sql {
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        sql!("{}({}{}{}){}", name, distinct, arguments, self.order, self.after)
            .noting(|facts| facts.has_count |= name == "count")
    }
}

impl Analyzer<'_> {
    pub(crate) fn mysql_aggregate(
        &mut self,
        name: &str,
        mut arguments: Vec<Typed>,
        decoration: Decoration,
    ) -> Result<Typed> {
        arguments = arguments.into_iter().map(|value| self.padded(value)).collect();
        let of_class = |sql, class: Class| Ok(Typed::new(sql, class.ty()));
        let has_offset = matches!(
            arguments.get(1).map(Typed::value),
            None | Some(Some(Value::Integer(0..)))
        );
        match (name, &mut arguments[..]) {
            ("count", []) => of_class(decoration.call(name, "*"), Class::Integer),
            ("count", [value]) => of_class(decoration.call(name, value.collated()), Class::Integer),
            ("count", values) if decoration.is_distinct => {
                let mut texts = values
                    .iter()
                    .filter(|value| value.ty.class() == Class::Text)
                    .map(|value| value.ty.traits.is_caseless);
                let is_caseless = texts.next().unwrap_or(false);
                if texts.any(|other| other != is_caseless)
                    || values.iter().any(|value| value.sql.is_volatile())
                {
                    return Err(Error::unsupported("COUNT(DISTINCT) of these values"));
                }
                // SQLite's DISTINCT needs an aggregate of one argument.
                let quoted = values
                    .iter()
                    .map(|value| Ok(sql!("nullif(quote({}), 'NULL' COLLATE BINARY)", key(value)?)));
                let row = sql!(
                    "({})",
                    Sql::joined(" || ',' || ", quoted.collect::<Result<Vec<_>>>()?)
                );
                of_class(
                    decoration.call(name, row.collate(if is_caseless { COLLATION } else { "BINARY" })),
                    Class::Integer,
                )
            }
            (
                "variance" | "var_pop" | "var_samp" | "std" | "stddev" | "stddev_pop" | "stddev_samp",
                [value],
            ) => {
                let real = self.as_class(value.clone(), Class::Double)?;
                let arguments = [
                    self.gathered(real, &decoration)?,
                    integer(name.ends_with("samp").into()),
                ];
                let variance = self.helper("_my__variance", &arguments, Class::Double.ty());
                if name.starts_with("var") {
                    Ok(variance)
                } else {
                    self.mysql_call("sqrt", vec![variance])
                }
            }
            ("bit_and" | "bit_or" | "bit_xor", [value]) if value.ty.class() != Class::Binary => {
                self.note_recent();
                let bits = self.as_class(value.clone(), Class::Integer)?;
                let folded = decoration.fold(&format!("_my__{name} int8 int8 int8"), &bits);
                // Only a decimal holds all 64 bits.
                let digits = sql!(
                    "format('%llu', coalesce({}, {}))",
                    folded,
                    if name == "bit_and" { -1 } else { 0 }
                );
                Ok(Typed::new(digits, Class::Decimal.ty().with_places(Some(0))))
            }
            ("first" | "last", [value, _]) | ("locf", [value]) => {
                let ty = value.ty;
                Ok(Typed::new(decoration.call(name, list(&arguments)), ty))
            }
            // The second argument of these is a time.
            ("delta" | "increase" | "rate" | "interpolate", [value, time]) => {
                let value = self.as_class(value.clone(), Class::Double)?;
                of_class(decoration.call(name, list([&value, time])), Class::Double)
            }
            ("median", values @ [_])
            | (
                "percentile" | "percentile_cont" | "percentile_disc" | "corr" | "covar_pop" | "covar_samp"
                | "regr_slope" | "regr_intercept",
                values @ [_, _],
            ) => {
                let reals = values
                    .iter()
                    .map(|value| self.as_class(value.clone(), Class::Double));
                of_class(
                    decoration.call(name, list(reals.collect::<Result<Vec<_>>>()?)),
                    Class::Double,
                )
            }
            ("json_objectagg", [_, _]) => {
                let member = self.mysql_call("json_object", arguments)?;
                let members = sql!("('[' || {} || ']')", decoration.call("group_concat", &member));
                Ok(self.helper("_my__object_of", &[Typed::new(members, member.ty)], member.ty))
            }
            ("min" | "max", [value]) => {
                check_ordered(value.ty)?;
                let mut ty = super::convert::as_integer(value.ty);
                ty.traits.name.take_if(|name| name.has_members());
                Ok(Typed::new(decoration.call(name, value.collated()), ty))
            }
            ("sum", [value]) => self.sum(value.clone(), &decoration),
            ("avg", [value]) => {
                let count = Typed::new(
                    sql!("nullif({}, 0)", decoration.call("count", &value.sql)),
                    Class::Integer.ty(),
                );
                match self.sum(value.clone(), &decoration)? {
                    sum if sum.ty.class() == Class::Double => self.mysql_arithmetic("/", sum, count),
                    sum => {
                        let ty = sum.ty.with_places(sum.ty.places().map(|it| it + 4));
                        let average = self.helper("_my__average", &[sum, count], ty);
                        Ok(Typed::new(
                            average.sql.noting(|facts| facts.has_average = true),
                            ty,
                        ))
                    }
                }
            }
            ("group_concat", [_, ..]) => {
                let value = self.mysql_call("concat", arguments)?;
                let value = self.as_class(value, Class::Text)?;
                // SQLite's DISTINCT needs an aggregate of one argument.
                let texts = Typed::new(
                    decoration.call("json_group_array", value.collated()),
                    Class::Text.ty(),
                );
                let separator = self.as_class(decoration.separator.unwrap_or(text_of(",")), Class::Text)?;
                let joined = self.helper("_my__join", &[texts, separator], value.ty);
                Ok(match self.modes.concat_bytes {
                    Some(bytes) => self.helper("_my__shorten", &[joined, integer(bytes.into())], value.ty),
                    None => joined,
                })
            }
            ("json_arrayagg", [value]) => {
                let json = self
                    .helper("_my__to_json", std::slice::from_ref(value), Class::Json.ty())
                    .sql;
                let items = decoration.call("group_concat", sql!("coalesce({}, 'null'), ', '", json));
                of_class(sql!("('[' || {} || ']')", items), Class::Json)
            }
            ("row_number" | "rank" | "dense_rank", []) => {
                let mut ty = Class::Integer.ty();
                ty.traits.is_unsigned = true;
                Ok(Typed::new(decoration.call(name, ""), ty))
            }
            ("percent_rank" | "cume_dist", []) => of_class(decoration.call(name, ""), Class::Double),
            ("ntile", [count]) if count.ty.class() == Class::Integer => {
                of_class(decoration.call(name, &count.sql), Class::Integer)
            }
            ("first_value" | "last_value", [_])
            | ("nth_value", [_, _])
            | ("lag" | "lead", [_] | [_, _] | [_, _, _])
                if has_offset =>
            {
                let offset = (arguments.len() > 1).then(|| arguments.remove(1));
                let mut values = self.mysql_unify(arguments)?;
                values.splice(
                    1..1,
                    offset.map(|it| Typed {
                        ty: integer(0).ty,
                        ..it
                    }),
                );
                Ok(Typed::new(
                    decoration.call(name, list(values.iter().map(|it| &it.sql))),
                    values[0].ty,
                ))
            }
            _ => Err(Error::unsupported(format_args!("{name}() with these arguments"))),
        }
    }

    fn sum(&mut self, value: Typed, decoration: &Decoration) -> Result<Typed> {
        let value = self.as_number(value)?;
        let ty = value
            .ty
            .class()
            .max(Class::Decimal)
            .ty()
            .with_places(value.ty.places());
        let ty = super::convert::fixed_like(ty, &[value.ty], 0);
        if value.ty.class() == Class::Integer {
            let sum = decoration.call("sum", &value.sql);
            return Ok(Typed {
                stored: Some(sum.clone()),
                ..Typed::new(sql!("CAST({} AS TEXT)", sum), ty)
            });
        }
        if decoration.is_distinct {
            let all = self.gathered(value, decoration)?;
            return Ok(self.helper("_my__total", &[all], ty));
        }
        let (plain, value) = (ty.plain(), self.mysql_convert(value, ty)?);
        let sum = decoration.fold(&format!("+ {plain} {plain} {plain}"), &value);
        // MySQL's sum starts at zero, so it is never -0.
        Ok(Typed::new(
            if ty.class() == Class::Double {
                sql!("({} + 0.0)", sum)
            } else {
                sum
            },
            ty,
        ))
    }

    /// The numbers of all rows, as a text with commas.
    fn gathered(&mut self, mut number: Typed, decoration: &Decoration) -> Result<Typed> {
        number.ty = number.ty.class().ty().with_places(number.ty.places());
        let text = self.as_class(number, Class::Text)?;
        Ok(Typed::new(decoration.call("group_concat", &text), text.ty))
    }
}
