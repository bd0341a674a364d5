//! The [`Binder`] gives a term the value that it has for a type.

use super::functions::Function;
use crate::error::{SYNTAX, error, invalid};
use crate::syntax::{Literal, Parsed, Term};
use crate::table::Table;
use crate::types::{Type, integer};
use crate::wire::Reader;
use bytes::Bytes;
use jiff::Timestamp;
use orion_graph::Result;
use std::collections::BTreeMap;

/// A value that a client can bind to a marker.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Bound<B = Vec<u8>> {
    Null,
    Unset,
    Value(B),
}

impl Bound {
    /// Fails if it is unset.
    pub fn set(self, name: &str) -> Result<Option<Vec<u8>>> {
        match self {
            Bound::Null => Ok(None),
            Bound::Unset => invalid(format!("Invalid unset value for {name}")),
            Bound::Value(value) => Ok(Some(value)),
        }
    }

    pub fn present(self, name: &str) -> Result<Vec<u8>> {
        self.set(name)?
            .map_or_else(|| invalid(format!("Invalid null value for {name}")), Ok)
    }
}

type Named<'a> = (&'a str, Bound<&'a [u8]>);

pub(crate) struct Binder<'a> {
    /// Each has a name, or none has. While a statement is prepared, each marker has an empty value instead.
    values: Option<Vec<Named<'a>>>,
    variables: BTreeMap<usize, (String, Type)>,
    /// The types for which the client has encoded its values, if it has prepared the statement.
    types: Vec<&'a [u8]>,
    pub now: Timestamp,
}

fn takes(type_: &Type, literal: Literal) -> bool {
    use Type::{Ascii, Date, Decimal, Double, Duration, Float, Inet, Text, Time, Timestamp, Varint};
    match literal {
        Literal::String => matches!(type_, Ascii | Text | Inet | Date | Time | Timestamp | Duration),
        Literal::Integer => {
            type_.is_integer() || matches!(type_, Date | Decimal | Double | Float | Time | Timestamp | Varint)
        }
        Literal::Float => matches!(type_, Decimal | Double | Float),
        Literal::Boolean => *type_ == Type::Boolean,
        Literal::Uuid => matches!(type_, Type::Uuid | Type::Timeuuid),
        Literal::Hex => *type_ == Type::Blob,
        Literal::Duration => *type_ == Duration,
    }
}

impl<'a> Binder<'a> {
    /// `values` are empty, or a byte that says whether they have names, what the client has sent, and the
    /// types of a prepared statement.
    pub fn new(parsed: &Parsed, values: &'a Bytes, now: Timestamp) -> Result<Binder<'a>> {
        let (mut reader, mut all) = (Reader(values), Vec::new());
        let has_names = reader.array().is_ok_and(|[flag]| flag == 1);
        for _ in 0..reader.short().unwrap_or(0) {
            let name = if has_names { reader.string()? } else { "" };
            let is_unset = reader.0.starts_with(&(-2i32).to_be_bytes());
            all.push((
                name,
                reader
                    .bytes()?
                    .map_or(if is_unset { Bound::Unset } else { Bound::Null }, Bound::Value),
            ));
        }
        if all.len() != parsed.variables && !has_names {
            return invalid(format!(
                "there were {} markers(?) in CQL but {} bound variables",
                parsed.variables,
                all.len()
            ));
        }
        all.sort_by_key(|(name, _)| *name);
        let types = Vec::from_iter(std::iter::from_fn(|| {
            reader.0.first().and_then(|_| reader.bytes().ok()?)
        }));
        Ok(Binder {
            values: Some(all),
            types,
            variables: BTreeMap::new(),
            now,
        })
    }

    pub fn without_values(now: Timestamp) -> Binder<'a> {
        Binder {
            values: None,
            types: Vec::new(),
            variables: BTreeMap::new(),
            now,
        }
    }

    pub fn has_values(&self) -> bool {
        self.values.is_some()
    }

    pub fn variables(self) -> Vec<(String, Type)> {
        self.variables.into_values().collect()
    }

    fn marker(&mut self, position: usize, name: &str, type_: &Type) -> Result<Bound> {
        let Some(values) = &self.values else {
            self.variables.insert(position, (name.to_owned(), type_.clone()));
            return Ok(Bound::Value(Vec::new()));
        };
        // INVARIANT: bytes of one type are never read as another. Tested by
        // `a_statement_that_was_prepared_for_other_types_is_refused`.
        if self
            .types
            .get(position)
            .is_some_and(|told| *told != type_.encoded())
        {
            return invalid(format!(
                "the type of {name} has changed since the statement was prepared; prepare it again"
            ));
        }
        let is_named = values.last().is_some_and(|(name, _)| !name.is_empty());
        let position = if is_named {
            values.binary_search_by_key(&name, |(name, _)| name).ok()
        } else {
            Some(position)
        };
        match position.and_then(|position| values.get(position)) {
            Some((_, Bound::Value(bytes))) => type_.check(bytes).map(Bound::Value),
            Some((_, Bound::Null)) => Ok(Bound::Null),
            Some((_, Bound::Unset)) => Ok(Bound::Unset),
            None => invalid(format!("no value is bound to {name}")),
        }
    }

    /// `name` is that of the column or the clause that receives the value.
    pub fn value(&mut self, term: &Term, name: &str, type_: &Type, table: &Table) -> Result<Bound> {
        let parts = match (term, type_) {
            (Term::Null, _) => return Ok(Bound::Null),
            (Term::Marker(position, own), _) => {
                return self.marker(*position, own.as_deref().unwrap_or(name), type_);
            }
            (Term::Constant(literal, text), _) => {
                let value = takes(type_, *literal)
                    .then(|| type_.parse(text))
                    .flatten()
                    .map(Bound::Value);
                return value.map_or_else(
                    || {
                        invalid(format!(
                            "Invalid {literal:?} constant ({text:.40}) for \"{name}\" of type {type_}"
                        ))
                    },
                    Ok,
                );
            }
            (Term::Column(column), _) => {
                return Err(error(
                    SYNTAX,
                    format!("invalid input '{column}': expected a value"),
                ));
            }
            (Term::Hint(own, inner), _) if own.fits(type_) => return self.value(inner, name, own, table),
            (Term::Call(function, args), _) => return self.call(function, args, name, type_, table),
            (Term::List(parts), Type::List(_))
            | (Term::Set(parts), Type::Set(_))
            | (Term::Map(parts), Type::Map(_)) => parts,
            (Term::Set(parts), Type::Map(_)) if parts.is_empty() => parts,
            (Term::Tuple(parts), Type::Tuple(all)) if (1..=all.len()).contains(&parts.len()) => parts,
            (Term::Tuple(parts), _) if let [only] = &parts[..] => {
                return self.value(only, name, type_, table);
            }
            _ => return invalid(format!("Invalid literal for {name} of type {type_}")),
        };
        let values =
            parts
                .iter()
                .zip(type_.parts().iter().cycle())
                .enumerate()
                .map(|(index, (term, part))| {
                    let name = match type_ {
                        Type::Tuple(_) => format!("{name}[{index}]"),
                        Type::Map(_) if index % 2 == 0 => format!("key({name})"),
                        _ => format!("value({name})"),
                    };
                    self.value(term, &name, part, table)?.set(&name)
                });
        type_.collect(values.collect::<Result<_>>()?).map(Bound::Value)
    }

    fn call(
        &mut self,
        name: &str,
        args: &[Term],
        receiver: &str,
        type_: &Type,
        table: &Table,
    ) -> Result<Bound> {
        let function = Function::resolve(name, args, Some(type_), table)?;
        if !function.gives.fits(type_) {
            return invalid(format!(
                "Type error: cannot assign result of function {name} (type {}) to {receiver} (type {type_})",
                function.gives
            ));
        }
        let values = args
            .iter()
            .zip(&function.takes)
            .enumerate()
            .map(|(index, (arg, type_))| {
                let name = if name == "token" {
                    table.columns[index].name.clone()
                } else {
                    format!("arg{index}(system.{name})")
                };
                self.value(arg, &name, type_, table)?.set(&name)
            });
        let values = values.collect::<Result<Vec<_>>>()?;
        Ok(if self.has_values() {
            function
                .call(&values, self.now)?
                .map_or(Bound::Null, Bound::Value)
        } else {
            Bound::Value(Vec::new())
        })
    }

    /// The number in `LIMIT` or `USING TTL`. It is `None` if it is unset, or not known yet.
    pub fn count(&mut self, term: Option<&Term>, name: &str, table: &Table) -> Result<Option<i64>> {
        Ok(
            match term
                .map(|term| self.value(term, name, &Type::Int, table))
                .transpose()?
            {
                Some(Bound::Value(bytes)) if self.has_values() || !bytes.is_empty() => Some(integer(&bytes)),
                Some(Bound::Null) => Some(0),
                _ => None,
            },
        )
    }
}
