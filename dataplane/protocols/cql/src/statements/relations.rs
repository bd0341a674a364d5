//! A [`Test`] is a relation of `WHERE` or `IF` with its values.

use super::terms::Binder;
use crate::error::{invalid, unsupported};
use crate::row::Row;
use crate::syntax::{Operator, Relation, Subject, Term};
use crate::table::{Role, Table};
use crate::types::{Type, integer};
use orion_graph::Result;
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) struct Test {
    /// One column, or several clustering columns in a row, or the partition key for its token.
    pub columns: Range<usize>,
    pub part: Part,
    pub operator: Operator,
    /// One operand, or those of `IN`, by their sort keys. Each has a value for each column. Null has no key.
    pub operands: BTreeMap<Option<Vec<u8>>, Vec<Vec<u8>>>,
    /// Whether `IN` has another number of operands than one, with those that are equal.
    pub is_list: bool,
}

/// What is compared of the columns.
#[derive(PartialEq)]
pub(super) enum Part {
    Value,
    Tuple,
    Token,
    /// The element of a map with this key, or of a list at this position.
    Element(Vec<u8>),
}

impl Operator {
    pub(super) fn is_lower_bound(self) -> bool {
        matches!(self, Operator::Greater | Operator::AtLeast)
    }

    pub(super) fn is_slice(self) -> bool {
        self.is_lower_bound() || matches!(self, Operator::Less | Operator::AtMost)
    }

    pub(super) fn is_equality(self) -> bool {
        matches!(self, Operator::Equal | Operator::In)
    }
}

/// The columns of a tuple, which must be clustering columns in their order.
fn consecutive(names: &[String], table: &Table) -> Result<Range<usize>> {
    let first = table.position(&names[0])?;
    for (name, expected) in names.iter().zip(first..) {
        if table.position(name)? != expected || table.columns[expected].role != Role::Clustering {
            return invalid(
                "Multi-column relations can only be applied to clustering columns, in the order of the PRIMARY KEY",
            );
        }
    }
    Ok(first..first + names.len())
}

impl Test {
    pub fn new(relation: &Relation, table: &Table, binder: &mut Binder<'_>) -> Result<Test> {
        let (operator, one) = (relation.operator, |name: &str| {
            table.position(name).map(|position| position..position + 1)
        });
        let (columns, part, mut name, mut type_) = match &relation.subject {
            Subject::Column(name) => (
                one(name)?,
                Part::Value,
                name.clone(),
                table.columns[table.position(name)?].type_.clone(),
            ),
            Subject::Element(name, key) => {
                let column = &table.columns[table.position(name)?];
                let (label, key_type, type_) = match &column.type_ {
                    Type::Map(pair) => ("key", &pair[0], &pair[1]),
                    Type::List(element) => ("idx", &Type::Int, &**element),
                    _ => return invalid(format!("Column {name} cannot be used as a map")),
                };
                let key = binder
                    .value(key, &format!("{label}({name})"), key_type, table)?
                    .present(&format!("the key of {name}"))?;
                if label == "idx" && integer(&key) < 0 {
                    return invalid("Invalid negative list index");
                }
                (
                    one(name)?,
                    Part::Element(key),
                    format!("value({name})"),
                    type_.clone(),
                )
            }
            Subject::Tuple(names) => {
                let columns = consecutive(names, table)?;
                let types = table.columns[columns.clone()]
                    .iter()
                    .map(|column| column.type_.clone())
                    .collect();
                (
                    columns,
                    Part::Tuple,
                    format!("({})", names.join(",")),
                    Type::Tuple(types),
                )
            }
            Subject::Token(names)
                if names.iter().eq(table.columns[..table.partition_keys()]
                    .iter()
                    .map(|column| &column.name)) =>
            {
                (
                    0..names.len(),
                    Part::Token,
                    "partition key token".to_owned(),
                    Type::Bigint,
                )
            }
            Subject::Token(_) => {
                return invalid(
                    "The token() function must be applied to all partition key components, in their order",
                );
            }
        };
        match (operator, &type_) {
            (Operator::ContainsKey, Type::Map(pair)) => {
                (name, type_) = (format!("key({name})"), pair[0].clone())
            }
            (Operator::Contains, _) if let (true, [.., last]) = (type_.is_collection(), type_.parts()) => {
                (name, type_) = (format!("value({name})"), last.clone())
            }
            (Operator::Contains | Operator::ContainsKey, _) => {
                return invalid(format!(
                    "Cannot use CONTAINS or CONTAINS KEY on {name}, which is {type_}"
                ));
            }
            _ if operator.is_slice() && type_.contains(&Type::Duration) => {
                return invalid("Slice restrictions are not supported on durations");
            }
            _ => {}
        }
        let mut test = Test {
            columns,
            part,
            operator,
            operands: BTreeMap::new(),
            is_list: false,
        };
        let values: Vec<_> = match (&relation.operand, operator) {
            (Term::Tuple(all), Operator::In) => all
                .iter()
                .map(|term| test.operand(term, &name, &type_, table, binder))
                .collect::<Result<_>>()?,
            (marker, Operator::In) => {
                let list = Type::List(Box::new(type_.clone()));
                let value = binder
                    .value(marker, &format!("in({name})"), &list, table)?
                    .present(&name)?;
                list.split(&value)
                    .map(|(_, element)| element.map(<[u8]>::to_vec))
                    .collect()
            }
            (term, _) => vec![test.operand(term, &name, &type_, table, binder)?],
        };
        test.is_list = values.len() != 1;
        for value in values {
            test.add(value, &type_, binder.has_values())?;
        }
        Ok(test)
    }

    /// A marker within a tuple of columns has the name of its column.
    fn operand(
        &self,
        term: &Term,
        name: &str,
        type_: &Type,
        table: &Table,
        binder: &mut Binder<'_>,
    ) -> Result<Option<Vec<u8>>> {
        match term {
            Term::Tuple(all) if self.part == Part::Tuple && all.len() == self.columns.len() => {
                let columns = all.iter().zip(&table.columns[self.columns.clone()]);
                let values = columns.map(|(term, column)| {
                    binder
                        .value(term, &column.name, &column.type_, table)?
                        .set(&column.name)
                });
                Ok(Some(type_.join(&values.collect::<Result<Vec<_>>>()?)))
            }
            _ => binder.value(term, name, type_, table)?.set(name),
        }
    }

    fn add(&mut self, value: Option<Vec<u8>>, type_: &Type, is_known: bool) -> Result<()> {
        let (key, values) = match value {
            None => (None, Vec::new()),
            Some(tuple) if self.part == Part::Tuple => {
                let parts = Vec::from_iter(
                    type_
                        .split(&tuple)
                        .map_while(|(part, bytes)| Some((part.key(bytes?), bytes?.to_vec()))),
                );
                if is_known && parts.len() != self.columns.len() {
                    return unsupported("a tuple with null, or with fewer values than columns");
                }
                let (keys, values): (Vec<_>, _) = parts.into_iter().unzip();
                (Some(keys.concat()), values)
            }
            // The ring of tokens ends where it begins.
            Some(token)
                if self.part == Part::Token
                    && matches!(self.operator, Operator::Less | Operator::AtMost)
                    && integer(&token) == i64::MIN =>
            {
                self.operator = Operator::AtMost;
                return self.add(Some(i64::MAX.to_be_bytes().into()), type_, is_known);
            }
            Some(value) => (Some(type_.key(&value)), vec![value]),
        };
        self.operands.insert(key, values);
        Ok(())
    }

    /// The sort key of what is compared.
    fn subject(&self, row: &Row, table: &Table) -> Option<Vec<u8>> {
        let (position, type_) = (self.columns.start, &table.columns[self.columns.start].type_);
        let key = |position: usize| Some(table.columns[position].type_.key(&row.value(table, position)?));
        match &self.part {
            Part::Value => key(position),
            Part::Tuple => self
                .columns
                .clone()
                .map(key)
                .collect::<Option<Vec<_>>>()
                .map(|keys| keys.concat()),
            Part::Token => Some([&[1], row.key.get(..8)?].concat()),
            Part::Element(wanted) => {
                let value = row.value(table, position)?;
                let keys = Vec::from_iter(
                    type_
                        .split(&value)
                        .map(|(part, bytes)| part.key(bytes.unwrap_or_default())),
                );
                match type_ {
                    Type::Map(pair) => keys
                        .as_chunks()
                        .0
                        .iter()
                        .find(|[key, _]| *key == pair[0].key(wanted))
                        .map(|[_, value]| value.clone()),
                    _ => keys.get(integer(wanted) as usize).cloned(),
                }
            }
        }
    }

    /// In a condition, `is_null_empty` makes a missing collection equal to an empty one.
    pub fn holds(&self, row: &Row, table: &Table, is_null_empty: bool) -> bool {
        let (column, first) = (&table.columns[self.columns.start], self.operands.keys().next());
        if let (Operator::Contains | Operator::ContainsKey, Some(Some(wanted))) = (self.operator, first) {
            let (value, width) = (
                row.value(table, self.columns.start).unwrap_or_default(),
                column.type_.parts().len(),
            );
            let mut parts = column
                .type_
                .split(&value)
                .skip(if self.operator == Operator::Contains {
                    width - 1
                } else {
                    0
                })
                .step_by(width);
            return parts.any(|(part, bytes)| part.key(bytes.unwrap_or_default()) == *wanted);
        }
        let subject = self.subject(row, table);
        let empty = (is_null_empty && subject.is_none() && !column.is_frozen && self.part == Part::Value)
            .then(|| column.type_.key(&[0; 4]));
        let is_equal =
            self.operands.contains_key(&subject) || (empty.is_some() && self.operands.contains_key(&empty));
        match (self.operator, subject, first) {
            (Operator::Equal | Operator::In, ..) => is_equal,
            (Operator::Unequal, ..) => !is_equal,
            (Operator::Less, Some(subject), Some(Some(operand))) => subject < *operand,
            (Operator::AtMost, Some(subject), Some(Some(operand))) => subject <= *operand,
            (Operator::Greater, Some(subject), Some(Some(operand))) => subject > *operand,
            (Operator::AtLeast, Some(subject), Some(Some(operand))) => subject >= *operand,
            _ => false,
        }
    }
}
