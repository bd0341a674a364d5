//! Comparisons, patterns, and the keys by which rows are sorted and grouped.

use super::{Analyzer, Typed};
use crate::Dialect;
use crate::postgres::coerce::common_type;
use crate::tree::list;
use crate::tree::{Part, Sql, sql};
use orion_sql_types::cast::Context;
use orion_sql_types::functions::like_to_glob;
use orion_sql_types::mysql::Name;
use orion_sql_types::{Base, Error, Result, Type, Value, array, state};
use sqlparser::ast::{OrderByExpr, OrderBySort};

/// Fails unless SQLite can order values of this type as PostgreSQL does.
pub(crate) fn check_ordered(ty: Type) -> Result<()> {
    let name = || ty.plain().sql_name();
    match ty.base {
        Base::Json if ty.traits.name.is_some() => Err(Error::unsupported("sorting or grouping by JSON")),
        Base::Json => Err(Error::new(
            state::UNDEFINED_FUNCTION,
            format_args!("type {} cannot be compared; use jsonb", name()),
        )),
        Base::Dynamic => Err(untyped()),
        Base::Record => Err(Error::unsupported("sorting or grouping by a record")),
        base if ty.is_array() && (array::is_converted(base) || ty.element().collation().is_some()) => Err(
            Error::unsupported(format_args!("a comparison of values of type {}", name())),
        ),
        _ => Ok(()),
    }
}

pub(crate) fn untyped() -> Error {
    Error::new(
        state::DATATYPE_MISMATCH,
        "a column has no type that this dialect knows; cast it to a string first",
    )
}

/// The SQL by which a value is sorted or grouped.
pub(crate) fn key(value: &Typed) -> Result<Sql> {
    check_ordered(value.ty)?;
    if value.ty.is(Base::Enum) {
        return Ok(crate::routine::procedure(
            crate::routine::PURE,
            "rank",
            [value.ty.modifier.sql(), value.sql.clone()],
        ));
    }
    if let Some(members) = &value.members {
        if value.ty.traits.name == Some(Name::Set) {
            let members = crate::sql::string(&serde_json::json!(**members).to_string());
            return Ok(crate::tree::call(
                "_my__bits text text int8",
                [value.sql.clone(), sql!("{}", members)],
            ));
        }
        let branch =
            |(member, number): (&String, usize)| sql!(" WHEN {} THEN {}", crate::sql::string(member), number);
        return Ok(sql!(
            "(CASE {}{} END)",
            value,
            Sql::joined("", members.iter().zip(1..).map(branch))
        ));
    }
    Ok(value.stored.clone().unwrap_or_else(|| value.collated()))
}

/// The SQL by which values of one type are compared with each other.
pub(crate) fn keys(values: &[Typed]) -> Result<Vec<Sql>> {
    values.iter().try_for_each(|value| check_ordered(value.ty))?;
    let stored = values
        .iter()
        .map(|value| value.stored.clone())
        .collect::<Option<_>>();
    Ok(stored.unwrap_or_else(|| values.iter().map(Typed::collated).collect()))
}

/// A term of ORDER BY. PostgreSQL sorts NULL after all values, and SQLite and MySQL before them.
pub(crate) fn sort_term(value: &Typed, order: &OrderByExpr, dialect: Dialect) -> Result<Option<Sql>> {
    if value.ty.traits.name.is_some_and(Name::has_members) && value.members.is_none() {
        return Err(Error::unsupported(
            "sorting by an enum that is a column of a view",
        ));
    }
    if value.ty.base.is_vector() {
        return Err(Error::unsupported("sorting by a vector"));
    }
    let is_descending = match &order.options.sort {
        Some(OrderBySort::Using(_)) => return Err(Error::unsupported("ORDER BY with USING")),
        sort => matches!(sort, Some(OrderBySort::Desc)),
    };
    let nulls = match order.options.nulls_first.unwrap_or(is_descending) {
        _ if value.is_never_null
            || (dialect.rules().sorts_nulls_first && order.options.nulls_first.is_none()) =>
        {
            ""
        }
        true => " NULLS FIRST",
        false => " NULLS LAST",
    };
    let term = sql!(
        "{}{}{}",
        key(value)?,
        if is_descending { " DESC" } else { "" },
        nulls
    );
    // SQLite would take an integer for the number of a column.
    Ok(value.value().is_none().then_some(term))
}

/// The type in which PostgreSQL compares two values.
pub(crate) fn comparison_type(operator: &str, left: Type, right: Type) -> Result<Type> {
    use Base::{Bpchar, Dynamic, Float4, Float8, Oid, Text, Unknown, Varchar};
    let (left, right) = (left.plain(), right.plain());
    let base = match (left.scalar(), right.scalar()) {
        (Some(Dynamic), _) | (_, Some(Dynamic)) => return Err(untyped()),
        (Some(Unknown | Varchar), Some(Unknown | Varchar)) => Text,
        (Some(base), Some(other)) | (Some(other), Some(base))
            if base.is_oid() && (other == Unknown || other.is_oid()) =>
        {
            Oid
        }
        (Some(Unknown), _) => return Ok(right),
        (_, Some(Unknown)) => return Ok(left),
        _ if left == right => return Ok(left),
        (Some(Base::Inet | Base::Cidr), Some(Base::Inet | Base::Cidr)) => Base::Inet,
        (Some(Bpchar), Some(Varchar)) | (Some(Varchar), Some(Bpchar)) => Bpchar,
        (Some(a), Some(b)) if a.is_string() && b.is_string() => Text,
        (Some(Float4), Some(other)) | (Some(other), Some(Float4)) if other.is_number() => Float8,
        (Some(a), Some(b)) if a.is_number() && b.is_number() => a.max(b),
        (Some(oid), Some(other)) | (Some(other), Some(oid)) if oid.is_oid() && other.is_integer() => Oid,
        (Some(a), Some(b)) if a.is_temporal() && a.max(b) <= Base::Timestamptz && b.is_temporal() => a.max(b),
        (None, None) if left.element() == right.element() => {
            return Ok(left.element().array().unwrap_or(left));
        }
        _ => {
            let message = format_args!(
                "operator does not exist: {} {operator} {}",
                left.sql_name(),
                right.sql_name()
            );
            return Err(Error::new(state::UNDEFINED_FUNCTION, message));
        }
    };
    Ok(base.ty())
}

/// Pairs the members of two records, or two other values.
pub(crate) fn pairs(left: Typed, right: Typed) -> Result<Vec<(Typed, Typed)>> {
    match (left.fields.len(), right.fields.len()) {
        (0, 0) => Ok(vec![(left, right)]),
        (a, b) if a == b => Ok(left
            .fields
            .into_iter()
            .zip(right.fields)
            .map(|(a, b)| (a.value, b.value))
            .collect()),
        _ => Err(Error::new(
            state::SYNTAX_ERROR,
            "unequal number of entries in row expressions",
        )),
    }
}

impl Analyzer<'_> {
    /// The SQL by which two values are compared.
    pub(crate) fn comparable(&mut self, operator: &str, left: Typed, right: Typed) -> Result<(Sql, Sql)> {
        self.dialect.comparable(self, operator, left, right)
    }

    pub(crate) fn postgres_comparable(
        &mut self,
        operator: &str,
        left: Typed,
        right: Typed,
    ) -> Result<(Sql, Sql)> {
        let ty = comparison_type(operator, left.ty, right.ty)?;
        let both = [
            self.coerce(left, ty, Context::Implicit)?,
            self.coerce(right, ty, Context::Implicit)?,
        ];
        let [left, right] = &both;
        let is_equality = matches!(operator, "=" | "<>" | "IS" | "IS NOT");
        match ty.base {
            // Equal values have equal texts, and only those can use an index.
            Base::Enum | Base::Inet | Base::Cidr | Base::Tsvector | Base::Tsquery if is_equality => {
                Ok((left.sql.clone(), right.sql.clone()))
            }
            base if base.is_vector() && !is_equality => Err(Error::unsupported("the order of vectors")),
            Base::Enum if !ty.is_array() => Ok((key(left)?, key(right)?)),
            Base::Enum | Base::Tsvector | Base::Tsquery => Err(Error::unsupported(format_args!(
                "the order of values of type {}",
                self.schema.type_name(ty)
            ))),
            _ => {
                let mut keys = keys(&both)?;
                Ok((keys.remove(0), keys.remove(0)))
            }
        }
    }

    /// Compares two values or two records with an operator of SQLite.
    pub(crate) fn compare(&mut self, operator: &str, left: Typed, right: Typed) -> Result<Typed> {
        if let Some(test) = self.dialect.own_comparison(self, operator, &left, &right)? {
            return Ok(test);
        }
        let pairs = pairs(left, right)?
            .into_iter()
            .map(|(left, right)| self.comparable(operator, left, right));
        let (left, right): (Vec<_>, Vec<_>) = pairs.collect::<Result<_>>()?;
        Ok(Typed::boolean(match left.len() {
            1 => sql!("({} {} {})", left[0], operator, right[0]),
            _ => sql!("(({}) {} ({}))", list(left), operator, list(right)),
        }))
    }

    pub(crate) fn in_list(&mut self, left: Typed, items: Vec<Typed>) -> Result<Typed> {
        let types: Vec<Type> = [&left].into_iter().chain(&items).map(|value| value.ty).collect();
        let is_uniform = items.len() > 1
            && items
                .iter()
                .all(|item| item.value().is_some() || item.sql.parameter().is_some());
        let common = common_type(&types, "IN")
            .ok()
            .filter(|ty| is_uniform && !ty.is(Base::Record));
        let Some(common) = common else {
            let tests = items
                .into_iter()
                .map(|item| Ok(self.compare("=", left.clone(), item)?.sql));
            return Ok(Typed::boolean(any_of(&tests.collect::<Result<Vec<_>>>()?)));
        };
        // The list gets the common type, and is then compared with the value as usual.
        let ty = comparison_type("=", left.ty, common)?;
        let mut values = vec![self.coerce(left, ty, Context::Implicit)?];
        for item in items {
            let item = self.coerce(
                item,
                if common.base.is_oid() { ty } else { common.plain() },
                Context::Implicit,
            )?;
            values.push(self.coerce(item, ty, Context::Implicit)?);
        }
        let keys = keys(&values)?;
        Ok(Typed::boolean(sql!("({} IN ({}))", keys[0], list(&keys[1..]))))
    }

    pub(crate) fn like(
        &mut self,
        value: Typed,
        pattern: Typed,
        escape: Typed,
        ignores_case: bool,
    ) -> Result<Typed> {
        let (text, ignores_case) = (Base::Text.ty(), ignores_case || value.ty.is(Base::Citext));
        if let Some(other) = [&value, &pattern].iter().find(|it| {
            !it.ty
                .scalar()
                .is_some_and(|it| it.is_string() || it == Base::Unknown)
        }) {
            let message = format_args!(
                "operator does not exist: LIKE for type {}",
                other.ty.plain().sql_name()
            );
            return Err(Error::new(state::UNDEFINED_FUNCTION, message));
        }
        // The padding of a `char(n)` counts here.
        let value = if value.ty.is(Base::Bpchar) {
            value
        } else {
            self.coerce(value, text, Context::Implicit)?
        };
        let (pattern, escape) = (
            self.coerce(pattern, text, Context::Implicit)?,
            self.coerce(escape, text, Context::Implicit)?,
        );
        let glob = match (pattern.value(), escape.value()) {
            (Some(Value::Text(pattern)), Some(Value::Text(escape))) => {
                Typed::text(&like_to_glob(pattern, escape)?)
            }
            _ => self.runtime("_glob", &[pattern, escape], text),
        };
        Ok(Typed::boolean(match ignores_case {
            true => sql!("(lower({}) GLOB lower({}))", value.sql, glob.sql),
            false => sql!("({} GLOB {})", value.sql, glob.sql),
        }))
    }

    /// GREATEST or LEAST, which skip NULL. `function` is SQLite's `max` or `min`, which do not.
    pub(crate) fn extreme(&mut self, function: &str, values: Vec<Typed>) -> Result<Typed> {
        let mut values = self.unify(values, if function == "max" { "GREATEST" } else { "LEAST" })?;
        let ty = values[0].ty;
        check_ordered(ty)?;
        if values.len() == 1 {
            return Ok(values.remove(0));
        }
        if ty.is(Base::Enum) {
            let ranks = values
                .iter()
                .map(|value| Ok(Typed::new(key(value)?, Base::Int4.ty())))
                .collect::<Result<_>>()?;
            return self
                .extreme(function, ranks)
                .map(|rank| self.of_rank(rank.sql, ty));
        }
        if values.len() > 100
            || values
                .iter()
                .any(|value| !value.is_never_null && value.sql.is_volatile())
        {
            return Err(Error::unsupported(
                "GREATEST or LEAST of a volatile value, or of over 100 values,",
            ));
        }
        let all = list(values.iter().map(|value| &value.sql));
        let filled = |value: &Typed| match value.is_never_null {
            true => value.collated(),
            false => Typed::new(sql!("coalesce({}, {})", value.sql, all), ty).collated(),
        };
        // Of equal values SQLite's `min` returns the last.
        let mut filled: Vec<Sql> = values.iter().map(filled).collect();
        if function == "min" {
            filled.reverse();
        }
        Ok(Typed::new(sql!("{}({})", function, list(filled)), ty))
    }
}

/// Joins conditions with OR in a balanced tree, because SQLite limits the depth of an expression.
pub(crate) fn any_of(tests: &[Sql]) -> Sql {
    match tests {
        [] => sql!("0"),
        [only] => only.clone(),
        _ => sql!(
            "({} OR {})",
            any_of(&tests[..tests.len() / 2]),
            any_of(&tests[tests.len() / 2..])
        ),
    }
}
