//! The conditions of `IF`, and the result that says whether they have held.

use super::relations::{Part, Test};
use super::select::first_row;
use super::terms::Binder;
use super::write::Mutation;
use crate::error::invalid;
use crate::row::{Row, partition_of};
use crate::store::{Source, Store};
use crate::syntax::{Condition, Operator};
use crate::table::{Role, Table};
use crate::types::Type;
use crate::wire::{Metadata, Put};
use orion_graph::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};

pub(super) enum Check {
    /// Whether the row must exist.
    Exists(bool),
    /// The tests, and their columns.
    Holds(Vec<Test>, Vec<usize>),
}

impl Check {
    pub fn new(condition: &Condition, table: &Table, binder: &mut Binder<'_>) -> Result<Check> {
        let Condition::Holds(relations) = condition else {
            return Ok(Check::Exists(matches!(condition, Condition::Exists)));
        };
        let mut tests = relations
            .iter()
            .map(|relation| Test::new(relation, table, binder))
            .collect::<Result<Vec<_>>>()?;
        for test in &mut tests {
            let takes_null = test.operator.is_equality() || test.operator == Operator::Unequal;
            let is_within_element = matches!(
                (&test.part, test.operator),
                (Part::Element(_), Operator::Contains | Operator::ContainsKey)
            );
            let column = &table.columns[test.columns.start];
            let is_empty = !column.is_frozen
                && test.part == Part::Value
                && test.operator.is_slice()
                && binder.has_values()
                && test.operands.contains_key(&Some(column.type_.key(&[0; 4])));
            // Python's driver sends a null within a list as a value without bytes.
            let is_blank = |values: &Vec<Vec<u8>>| values.first().is_some_and(Vec::is_empty);
            if test.operator == Operator::In
                && !matches!(column.type_, Type::Ascii | Type::Text | Type::Blob)
                && test.part == Part::Value
                && test.operands.values().any(is_blank)
            {
                test.operands.insert(None, Vec::new());
            }
            if test.columns.start < table.keys()
                || is_empty
                || is_within_element
                || (!takes_null && test.operands.contains_key(&None))
            {
                return invalid(
                    "PRIMARY KEY columns cannot have IF conditions, and only =, != and IN can compare with null",
                );
            }
        }
        let mut columns = Vec::from_iter(tests.iter().map(|test| test.columns.start));
        columns.sort_by_key(|position| table.columns[*position].role == Role::Static);
        Ok(Check::Holds(tests, columns))
    }

    pub fn columns(&self) -> &[usize] {
        if let Check::Holds(_, columns) = self {
            columns
        } else {
            &[]
        }
    }
}

/// Returns whether all conditions hold, and the body of the result. `None` if there are no conditions.
pub(super) fn decide(
    keyspace: &str,
    mutations: &[Mutation],
    is_batch: bool,
    context: &mut Context<'_>,
) -> Result<Option<(bool, Vec<u8>)>> {
    let Some(first) = mutations.iter().find(|mutation| mutation.check.is_some()) else {
        return Ok(None);
    };
    let (table, mut store) = (
        &first.layout.table,
        Store {
            context,
            layout: &first.layout,
        },
    );
    if mutations.iter().any(|mutation| mutation.has_list) {
        return invalid("IN on the PRIMARY KEY is not supported with conditional updates or deletions");
    }
    let partition = &first.keys[0][..table.partition_keys()];
    if mutations.iter().any(|mutation| {
        mutation.layout.table.name != table.name
            || mutation.keys.iter().any(|keys| !keys.starts_with(partition))
    }) {
        return invalid("Batch with conditions cannot span multiple partitions or tables");
    }
    // Cassandra reads the tested columns, the regular ones if a row is written, and the static ones if a
    // statement with a condition names one.
    let has_statics = mutations
        .iter()
        .any(|mutation| mutation.names_statics && mutation.check.is_some());
    let has_rows = mutations
        .iter()
        .any(|mutation| mutation.keys[0].len() == table.keys());
    let checks = mutations.iter().filter_map(|mutation| mutation.check.as_ref());
    let tested = BTreeSet::from_iter(checks.flat_map(Check::columns));
    let visible = |mut row: Row| {
        for (position, cells) in row.columns.iter_mut().enumerate().skip(table.keys()) {
            let is_read = if table.columns[position].role == Role::Static {
                has_statics
            } else {
                has_rows
            };
            cells.retain(|_| is_read || tested.contains(&position));
        }
        row.exists(table).then_some(row)
    };
    let blank = Row::new(table, partition)?;
    let statics = if table.has_statics() {
        store.get(&blank.key)?.and_then(visible)
    } else {
        None
    };
    let (mut holds, mut rows, mut kinds) = (true, BTreeMap::new(), BTreeMap::new());
    let mut shown = Vec::from_iter((0..table.keys()).filter(|_| is_batch));
    for (mutation, check) in mutations
        .iter()
        .filter_map(|mutation| Some((mutation, mutation.check.as_ref()?)))
    {
        let is_of_statics = !check.columns().is_empty()
            && check
                .columns()
                .iter()
                .all(|position| table.columns[*position].role == Role::Static);
        let mut row = if is_of_statics {
            blank.clone()
        } else {
            Row::new(table, &mutation.keys[0])?
        };
        let kind = if let Check::Exists(is_wanted) = check {
            Some(*is_wanted)
        } else {
            None
        };
        if kinds
            .insert(row.key.clone(), kind)
            .is_some_and(|other| other != kind && (kind == Some(false) || other == Some(false)))
        {
            return invalid("Cannot mix IF NOT EXISTS with other conditions for the same row");
        }
        let found = store.get(&row.key)?.and_then(visible);
        let exists = found.is_some();
        row = found.unwrap_or(row);
        statics.iter().for_each(|statics| row.adopt(table, statics));
        holds &= match check {
            Check::Exists(is_wanted) => exists == *is_wanted,
            Check::Holds(tests, _) => tests.iter().all(|test| test.holds(&row, table, true)),
        };
        shown.extend(check.columns());
        rows.extend((exists && !row.is_static()).then(|| (row.key.clone(), row)));
    }
    if kinds.values().any(Option::is_some) {
        shown = (0..table.columns.len()).collect();
    }
    if kinds.keys().all(|key| *key == blank.key) && table.has_statics() {
        rows.extend(
            first_row(&mut store, partition_of(&blank.key), visible)?.map(|mut row| {
                statics.iter().for_each(|statics| row.adopt(table, statics));
                (Vec::new(), row)
            }),
        );
    }
    let rows = if rows.is_empty() {
        Vec::from_iter(statics)
    } else {
        rows.into_values().collect()
    };
    result(
        keyspace,
        table,
        holds,
        if holds { &[] } else { &rows },
        &shown,
        store.context,
    )
    .map(|body| Some((holds, body)))
}

fn result(
    keyspace: &str,
    table: &Table,
    holds: bool,
    rows: &[Row],
    shown: &[usize],
    context: &mut Context<'_>,
) -> Result<Vec<u8>> {
    let mut seen = BTreeSet::new();
    let shown = Vec::from_iter(
        shown
            .iter()
            .filter(|position| !rows.is_empty() && seen.insert(**position)),
    );
    let mut values = Vec::new();
    for row in (0..rows.len().max(1)).map(|index| rows.get(index)) {
        values.bytes(Some(&[holds.into()]));
        for position in &shown {
            values.bytes(row.and_then(|row| row.value(table, **position)).as_deref());
        }
    }
    context.emit(values.len())?;
    let own = shown.iter().map(|position| {
        (
            table.columns[**position].name.clone(),
            table.columns[**position].type_.clone(),
        )
    });
    let columns = [("[applied]".to_owned(), Type::Boolean)]
        .into_iter()
        .chain(own)
        .collect();
    Ok(Metadata {
        keyspace: keyspace.to_owned(),
        table: table.name.clone(),
        columns,
    }
    .rows(rows.len().max(1), &values, None))
}
