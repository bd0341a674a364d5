//! The [`Restrictions`] of a `WHERE`: which keys they select, and whether Cassandra would have to filter.

use super::relations::{Part, Test};
use super::terms::Binder;
use crate::error::{invalid, unsupported};
use crate::row::{Row, after, partition_prefix, token_key};
use crate::syntax::{Operator, Relation};
use crate::table::{Index, Role, Table, Target};
use crate::types::{Type, integer};
use orion_graph::Result;
use std::ops::Range;

/// LIMIT: the combinations of the values of `IN`, and their bytes.
const COMBINATIONS_MAX: usize = 10_000;
const COMBINED_BYTES_MAX: usize = 4 << 20;

const NEEDS_FILTERING: &str = "Cannot execute this query as it might involve data filtering and thus may have unpredictable \
    performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING";

pub(super) type Keys = Vec<Vec<u8>>;

pub(super) struct Restrictions<'a> {
    table: &'a Table,
    pub tests: Vec<Test>,
}

fn check(test: &Test, earlier: &[Test], table: &Table) -> Result<()> {
    let column = &table.columns[test.columns.start];
    let is_within = |test: &Test| {
        matches!(test.part, Part::Element(_))
            || matches!(test.operator, Operator::Contains | Operator::ContainsKey)
    };
    let is_valid = match &test.part {
        _ if test.operator == Operator::Unequal => false,
        Part::Element(_) => {
            test.operator == Operator::Equal && !column.is_frozen && matches!(column.type_, Type::Map(_))
        }
        Part::Token => test.operator != Operator::In,
        Part::Value if is_within(test) => !column.is_descending,
        Part::Value | Part::Tuple => column.is_frozen,
    };
    if !is_valid || test.operands.contains_key(&None) {
        return invalid(format!(
            "Invalid null value, or unsupported relation, in the condition for column {}",
            column.name
        ));
    }
    for other in earlier
        .iter()
        .filter(|other| other.columns.start < test.columns.end && test.columns.start < other.columns.end)
    {
        let is_range = test.operator.is_slice()
            && other.operator.is_slice()
            && test.operator.is_lower_bound() != other.operator.is_lower_bound();
        let fits =
            (is_within(test) && is_within(other)) || (is_range && test.columns.start == other.columns.start);
        if !fits && (test.part == Part::Token) == (other.part == Part::Token) {
            return invalid(format!(
                "{} cannot be restricted by more than one relation, except for a start and an end",
                column.name
            ));
        }
    }
    Ok(())
}

impl Index {
    fn serves(&self, test: &Test, table: &Table) -> bool {
        let column = &table.columns[test.columns.start];
        let has_ranges = self.is_attached
            && !matches!(
                column.type_,
                Type::Text | Type::Ascii | Type::Boolean | Type::Uuid
            )
            && column.type_.parts().is_empty();
        table.columns[test.columns.clone()]
            .iter()
            .any(|column| column.name == self.column)
            && match (self.target, &test.part, test.operator) {
                (Target::Plain | Target::Full, Part::Value | Part::Tuple, operator) => {
                    operator == Operator::Equal || (has_ranges && operator.is_slice())
                }
                (Target::Values, _, Operator::Contains)
                | (Target::Keys, _, Operator::ContainsKey)
                | (Target::Entries, Part::Element(_), _) => true,
                _ => false,
            }
    }
}

impl<'a> Restrictions<'a> {
    pub fn new(
        relations: &[Relation],
        table: &'a Table,
        binder: &mut Binder<'_>,
    ) -> Result<Restrictions<'a>> {
        if relations.len() > 2 * table.columns.len() + 100 {
            return unsupported("so many relations");
        }
        let mut tests = Vec::new();
        for relation in relations {
            let test = Test::new(relation, table, binder)?;
            check(&test, &tests, table)?;
            tests.push(test);
        }
        Ok(Restrictions { table, tests })
    }

    /// The tests of columns with a role, without those of the token.
    pub fn of(&self, role: Role) -> impl Iterator<Item = &Test> + Clone {
        self.tests.iter().filter(move |test| {
            test.part != Part::Token && self.table.columns[test.columns.start].role == role
        })
    }

    /// The `=` or `IN` of a column.
    pub fn equality(&self, position: usize) -> Option<&Test> {
        self.tests.iter().find(|test| {
            test.columns.contains(&position)
                && test.operator.is_equality()
                && matches!(test.part, Part::Value | Part::Tuple)
        })
    }

    /// Whether a column has exactly one value.
    pub fn is_fixed(&self, position: usize) -> bool {
        self.equality(position)
            .is_some_and(|test| test.operator == Operator::Equal)
    }

    /// The first key column from `start` on that has no `=` or `IN`.
    pub fn end_of_equalities(&self, start: usize) -> usize {
        (start..self.table.keys())
            .find(|position| self.equality(*position).is_none())
            .unwrap_or(self.table.keys())
    }

    pub fn has_partitions(&self) -> bool {
        self.end_of_equalities(0) >= self.table.partition_keys()
            && self.tests.iter().all(|test| test.part != Part::Token)
    }

    pub fn has_many_partitions(&self) -> bool {
        self.of(Role::PartitionKey).any(|test| test.is_list)
    }

    /// Whether the tests of the clustering columns are equalities of the first ones, and a range of the next.
    pub fn is_clustering_prefix(&self) -> bool {
        let end = self.end_of_equalities(self.table.partition_keys());
        self.of(Role::Clustering)
            .all(|test| test.columns.end <= end || (test.columns.start == end && test.operator.is_slice()))
    }

    /// Fails where Cassandra wants `ALLOW FILTERING`. Returns whether it would use an index.
    pub fn check_filtering(&self, is_allowed: bool) -> Result<bool> {
        let index = |test: &Test| {
            self.table
                .indexes
                .iter()
                .find(|index| index.serves(test, self.table))
        };
        let (has_index, is_range) = (
            self.tests.iter().any(|test| index(test).is_some()),
            !self.has_partitions(),
        );
        let has_token = self.tests.iter().any(|test| test.part == Part::Token);
        let others = self.of(Role::Static).chain(self.of(Role::Regular));
        let filters_partitions = self.end_of_equalities(0) < self.table.partition_keys()
            && self.of(Role::PartitionKey).next().is_some();
        let starts_at_index = has_index
            && is_range
            && (!has_token
                || filters_partitions
                || self.of(Role::Clustering).any(|test| index(test).is_some()));
        let partition = self.of(Role::PartitionKey).filter(|_| filters_partitions);
        let clustering = self
            .of(Role::Clustering)
            .filter(|_| starts_at_index || !self.is_clustering_prefix());
        let filters = Vec::from_iter(partition.chain(clustering).chain(others));
        let is_served = match &filters[..] {
            [] => !is_range || self.of(Role::Clustering).next().is_none(),
            [only] => index(only).is_some() && only.columns.len() == 1,
            all => all.iter().all(|test| {
                self.table
                    .indexes
                    .iter()
                    .any(|index| index.is_attached && index.serves(test, self.table))
            }),
        };
        if is_served || is_allowed {
            Ok(has_index && !filters.is_empty())
        } else {
            invalid(NEEDS_FILTERING)
        }
    }

    /// Each combination of the values of the first `end` key columns, which all have an equality.
    pub fn combinations(&self, end: usize) -> Result<Vec<Keys>> {
        let (mut all, mut position, mut bytes) = (vec![Keys::new()], 0, 0);
        while let Some(test) = self.equality(position).filter(|_| position < end) {
            bytes = bytes * test.operands.len()
                + all.len() * test.operands.values().flatten().map(Vec::len).sum::<usize>();
            if all.len() * test.operands.len() > COMBINATIONS_MAX || bytes > COMBINED_BYTES_MAX {
                return invalid(format!(
                    "IN may select at most {COMBINATIONS_MAX} keys, with {COMBINED_BYTES_MAX} bytes"
                ));
            }
            all = all
                .iter()
                .flat_map(|start| {
                    test.operands
                        .values()
                        .map(move |values| [&start[..], values].concat())
                })
                .collect();
            position = test.columns.end;
        }
        Ok(all)
    }

    /// The ranges of keys that have all matching rows, in the order of a result. They are exact for a prefix
    /// of the clustering columns without a range of tuples.
    pub fn ranges(&self) -> Result<Vec<Range<Vec<u8>>>> {
        let (partition_keys, end) = (self.table.partition_keys(), self.end_of_equalities(0));
        if end < partition_keys {
            let bounds = self.tests.iter().filter(|test| test.part == Part::Token);
            return Ok(vec![bounds.fold(Vec::new()..after(&[]), |range, test| {
                narrow(range, test.operator, token_key(integer(first(test))))
            })]);
        }
        let (mut ranges, mut partition) = (Vec::new(), (Vec::new(), 0));
        for keys in self.combinations(end)? {
            let mut prefix = partition_prefix(&keys[..partition_keys])?;
            partition = (prefix.clone(), partition.1 + usize::from(partition.0 != prefix));
            prefix.extend(self.of(Role::Clustering).next().map(|_| 1));
            self.table
                .columns
                .iter()
                .zip(&keys)
                .skip(partition_keys)
                .for_each(|(column, value)| column.put_key(value, &mut prefix));
            let bounds = self
                .of(Role::Clustering)
                .filter(|test| test.columns.start == end && test.operator.is_slice());
            let range = bounds.fold(prefix.clone()..after(&prefix), |range, test| {
                let (column, mut key) = (&self.table.columns[end], prefix.clone());
                column.put_key(first(test), &mut key);
                let is_strict =
                    matches!(test.operator, Operator::Less | Operator::Greater) && test.columns.len() == 1;
                let operators = if is_strict {
                    [Operator::Less, Operator::Greater]
                } else {
                    [Operator::AtMost, Operator::AtLeast]
                };
                narrow(
                    range,
                    operators[usize::from(test.operator.is_lower_bound() != column.is_descending)],
                    key,
                )
            });
            ranges.push((partition.1, range));
        }
        ranges.sort_by(|a, b| (a.0, &a.1.start).cmp(&(b.0, &b.1.start)));
        Ok(ranges.into_iter().map(|(_, range)| range).collect())
    }

    /// A column whose index in SQLite finds the matching rows, and its value.
    pub fn lookup(&self) -> Option<(usize, &[u8])> {
        let is_indexed = |test: &&Test| {
            let is_found = |index: &Index| index.serves(test, self.table) && index.is_in_sqlite(self.table);
            (test.operator, &test.part) == (Operator::Equal, &Part::Value)
                && self.table.indexes.iter().any(is_found)
        };
        self.tests
            .iter()
            .filter(|_| !self.has_partitions())
            .find(is_indexed)
            .map(|test| (test.columns.start, first(test)))
    }

    pub fn hold(&self, row: &Row) -> bool {
        self.tests.iter().all(|test| test.holds(row, self.table, false))
    }
}

fn first(test: &Test) -> &[u8] {
    test.operands.values().flatten().next().map_or(&[], Vec::as_slice)
}

/// Keeps the keys whose start compares so with `key`.
fn narrow(range: Range<Vec<u8>>, operator: Operator, key: Vec<u8>) -> Range<Vec<u8>> {
    match operator {
        Operator::Greater => after(&key)..range.end,
        Operator::AtLeast => key..range.end,
        Operator::Less => range.start..key,
        Operator::AtMost => range.start..after(&key),
        _ => key.clone()..after(&key),
    }
}
