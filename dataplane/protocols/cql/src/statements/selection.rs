//! The [`Selection`] computes the columns of a result from a row, or from a group of rows.

use super::functions::{Function, own_type};
use super::terms::Binder;
use crate::error::{invalid, unsupported};
use crate::row::Row;
use crate::syntax::{Literal, Select, Term, quoted};
use crate::table::Table;
use crate::types::{Decimal, Type, integer, to_json};
use crate::wire::Put;
use jiff::Timestamp;
use orion_graph::Result;

type Value = Option<Vec<u8>>;

enum Expr {
    Constant(Value),
    Column(usize),
    Writetime(usize),
    Ttl(usize),
    Call(Function, Vec<Expr>),
    /// The position among the aggregates.
    Aggregate(usize),
}

pub(super) struct Selection<'a> {
    table: &'a Table,
    now: Timestamp,
    items: Vec<(String, Type, Expr)>,
    /// The name, the type and the argument of each.
    aggregates: Vec<(String, Type, Expr)>,
    is_json: bool,
    /// The columns of the table that it reads.
    pub reads: Vec<usize>,
}

/// One aggregate of one group so far.
#[derive(Clone, Default)]
pub(super) struct Total {
    count: i64,
    extreme: Value,
    integers: i128,
    decimals: Decimal,
    /// The sum, what rounding has added to it, and the sum without that correction.
    floats: [f64; 3],
}

/// The name that Cassandra gives an item without an alias.
fn name_of(term: &Term) -> String {
    match term {
        Term::Column(name) => name.clone(),
        Term::Call(name, args)
            if name == "count" && matches!(args[..], [Term::Constant(Literal::Integer, _)]) =>
        {
            "count".to_owned()
        }
        Term::Call(name, args) => {
            let prefix = if name == "writetime" || name == "ttl" {
                ""
            } else {
                "system."
            };
            format!(
                "{prefix}{name}({})",
                Vec::from_iter(args.iter().map(name_of)).join(", ")
            )
        }
        Term::Hint(type_, inner) => format!("({type_}){}", name_of(inner)),
        Term::Constant(Literal::String, text) => format!("'{text}'"),
        Term::Constant(_, text) => text.clone(),
        _ => "?".to_owned(),
    }
}

impl<'a> Selection<'a> {
    pub fn new(select: &Select, table: &'a Table, binder: &mut Binder<'_>) -> Result<Selection<'a>> {
        let mut selection = Selection {
            table,
            now: binder.now,
            items: Vec::new(),
            aggregates: Vec::new(),
            is_json: select.is_json,
            reads: Vec::new(),
        };
        if select.items.len() > 2000 {
            return unsupported("more than 2000 columns in a result");
        }
        for (position, column) in table
            .columns
            .iter()
            .enumerate()
            .filter(|_| select.items.is_empty())
        {
            selection
                .items
                .push((column.name.clone(), column.type_.clone(), Expr::Column(position)));
            selection.reads.push(position);
        }
        for (term, alias) in &select.items {
            let Some(type_) = own_type(term, table)? else {
                return unsupported("a literal without a type in the selection");
            };
            let expr = selection.compile(term, &type_, binder)?;
            selection
                .items
                .push((alias.clone().unwrap_or_else(|| name_of(term)), type_, expr));
        }
        Ok(selection)
    }

    fn compile(&mut self, term: &Term, wanted: &Type, binder: &mut Binder<'_>) -> Result<Expr> {
        let table = self.table;
        if let Some(own) = own_type(term, table)?.filter(|own| !own.fits(wanted)) {
            return invalid(format!(
                "Type error: {} has the type {own}, and not {wanted}",
                name_of(term)
            ));
        }
        let (name, args) = match term {
            Term::Column(name) => {
                self.reads.push(table.position(name)?);
                return table.position(name).map(Expr::Column);
            }
            Term::Call(name, args) => (name.as_str(), &args[..]),
            Term::Hint(type_, inner) => return self.compile(inner, type_, binder),
            _ => {
                return binder
                    .value(term, "[selection]", wanted, table)?
                    .set("the selection")
                    .map(Expr::Constant);
            }
        };
        Ok(match (name, args) {
            ("writetime" | "ttl", [Term::Column(column)]) => {
                let position = table.position(column)?;
                if table.columns[position].is_key()
                    || !table.columns[position].is_frozen
                    || table.has_counters()
                {
                    return unsupported(&format!(
                        "{name}() of a PRIMARY KEY part, a counter, or a collection that is not frozen"
                    ));
                }
                self.reads.push(position);
                if name == "ttl" {
                    Expr::Ttl(position)
                } else {
                    Expr::Writetime(position)
                }
            }
            ("count" | "min" | "max" | "sum" | "avg", [arg]) => {
                let (type_, before) = (own_type(arg, table)?.unwrap_or(Type::Int), self.aggregates.len());
                let is_summed = type_.is_integer()
                    || matches!(type_, Type::Float | Type::Double)
                    || (name == "sum" && matches!(type_, Type::Varint | Type::Decimal));
                let input = self.compile(arg, &type_, binder)?;
                if (matches!(name, "sum" | "avg") && !is_summed)
                    || (name != "count" && type_.contains(&Type::Duration))
                    || self.aggregates.len() > before
                {
                    return unsupported(&format!("{name}() of {type_}, or of an aggregate"));
                }
                self.aggregates.push((name.to_owned(), type_, input));
                Expr::Aggregate(before)
            }
            _ => {
                let function = Function::resolve(name, args, None, table)?;
                let args = args
                    .iter()
                    .zip(&function.takes)
                    .map(|(arg, type_)| self.compile(arg, type_, binder))
                    .collect::<Result<_>>()?;
                Expr::Call(function, args)
            }
        })
    }

    pub fn columns(&self) -> Vec<(String, Type)> {
        match self.is_json {
            true => vec![("[json]".to_owned(), Type::Text)],
            false => self
                .items
                .iter()
                .map(|(name, type_, _)| (name.clone(), type_.clone()))
                .collect(),
        }
    }

    /// The aggregates of a group without rows.
    pub fn totals(&self) -> Vec<Total> {
        vec![Total::default(); self.aggregates.len()]
    }

    fn eval(&self, expr: &Expr, row: Option<&Row>, totals: &[Total]) -> Result<Value> {
        let life = |position: usize| Some(row?.columns[position].first()?.life);
        Ok(match expr {
            Expr::Constant(value) => value.clone(),
            Expr::Column(position) => row.and_then(|row| row.value(self.table, *position)),
            Expr::Writetime(position) => life(*position).map(|life| life.0.to_be_bytes().into()),
            Expr::Ttl(position) => life(*position)
                .and_then(|life| life.1)
                .map(|end| ((end - self.now.as_second()).max(0) as i32).to_be_bytes().into()),
            Expr::Call(function, args) => function.call(
                &args
                    .iter()
                    .map(|arg| self.eval(arg, row, totals))
                    .collect::<Result<Vec<_>>>()?,
                self.now,
            )?,
            Expr::Aggregate(position) => {
                totals[*position].result(&self.aggregates[*position].0, &self.aggregates[*position].1)
            }
        })
    }

    pub fn add(&self, row: &Row, totals: &mut [Total]) -> Result<()> {
        for ((name, type_, input), total) in self.aggregates.iter().zip(totals) {
            self.eval(input, Some(row), &[])?
                .map_or(Ok(()), |value| total.add(name, type_, value))?;
        }
        Ok(())
    }

    /// Appends the values of a result's row, and tells `charge` of their bytes. `row` is the first of its
    /// group.
    pub fn put(
        &self,
        row: Option<&Row>,
        totals: &[Total],
        values: &mut Vec<u8>,
        mut charge: impl FnMut(usize) -> Result<()>,
    ) -> Result<()> {
        let mut entries = Vec::new();
        for (name, type_, expr) in &self.items {
            let value = self.eval(expr, row, totals)?;
            charge(4 + value.as_ref().map_or(0, Vec::len))?;
            if self.is_json {
                let key = if name.to_lowercase() == *name {
                    name.clone()
                } else {
                    quoted(name)
                };
                entries.push(format!(
                    "{}: {}",
                    serde_json::Value::String(key),
                    to_json(type_, value.as_deref())?
                ));
            } else {
                values.bytes(value.as_deref());
            }
        }
        if self.is_json {
            values.bytes(Some(format!("{{{}}}", entries.join(", ")).as_bytes()));
        }
        Ok(())
    }
}

impl Total {
    fn add(&mut self, name: &str, type_: &Type, value: Vec<u8>) -> Result<()> {
        match (name, type_) {
            ("count", _) => {}
            ("min" | "max", _) => {
                let order = self
                    .extreme
                    .as_ref()
                    .map(|extreme| type_.key(&value).cmp(&type_.key(extreme)));
                if order.is_none_or(|order| {
                    if name == "min" {
                        order.is_lt()
                    } else {
                        order.is_gt()
                    }
                }) {
                    self.extreme = Some(value);
                }
            }
            _ if value.is_empty() => return Ok(()),
            (_, Type::Float | Type::Double) => {
                let number = if *type_ == Type::Float {
                    f32::from_bits(integer(&value) as u32).into()
                } else {
                    f64::from_bits(integer(&value) as u64)
                };
                let [sum, excess, plain] = self.floats;
                self.floats = [
                    sum + (number - excess),
                    (sum + (number - excess) - sum) - (number - excess),
                    plain + number,
                ];
            }
            (_, Type::Varint | Type::Decimal) => {
                let number = if *type_ == Type::Varint {
                    Decimal::of_varint(&value)
                } else {
                    Decimal::of(&value)
                };
                self.decimals = self
                    .decimals
                    .plus(&number)
                    .map_or_else(|| unsupported("a sum with so many digits"), Ok)?;
            }
            _ => self.integers += i128::from(integer(&value)),
        }
        self.count += 1;
        Ok(())
    }

    /// As in Cassandra, a sum of integers wraps around, and their average has no fraction.
    fn result(&self, name: &str, type_: &Type) -> Value {
        let divisor = if name == "avg" { self.count.max(1) } else { 1 };
        let sum = Some(self.floats[0] + self.floats[1])
            .filter(|sum| !sum.is_nan())
            .unwrap_or(self.floats[2]);
        Some(match (name, type_) {
            ("count", _) => self.count.to_be_bytes().into(),
            ("min" | "max", _) => return self.extreme.clone(),
            (_, Type::Float) => ((sum / divisor as f64) as f32).to_be_bytes().into(),
            (_, Type::Double) => (sum / divisor as f64).to_be_bytes().into(),
            (_, Type::Varint) => self.decimals.unscaled.to_signed_bytes_be(),
            (_, Type::Decimal) => self.decimals.bytes(),
            _ => (self.integers / i128::from(divisor)).to_be_bytes()[16 - type_.size()..].into(),
        })
    }
}
