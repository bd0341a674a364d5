//! A [`Mutation`] is an `INSERT`, an `UPDATE` or a `DELETE` with its values.

use super::changes::Change;
use super::conditions::Check;
use super::relations::Part;
use super::restrictions::{Keys, Restrictions};
use super::terms::{Binder, Bound};
use crate::error::{invalid, unsupported};
use crate::row::Life;
use crate::store::Layout;
use crate::syntax::{Action, Assignment, Subject, Term, Write};
use crate::table::{Role, TTL_MAX, Table};
use crate::types::{Type, from_json, integer, json_parts};
use orion_graph::Result;
use std::ops::Range;
use std::sync::Arc;

/// The positions of appended elements start here, after all that a list has.
const APPENDED: i64 = 1 << 32;

type Ranges = Vec<Range<Vec<u8>>>;

pub(super) struct Mutation {
    pub layout: Arc<Layout>,
    /// The primary keys of its rows. They are partition keys if it changes only static columns, or deletes
    /// ranges.
    pub keys: Vec<Keys>,
    /// Each with its column.
    pub changes: Vec<(usize, Change)>,
    /// What an `INSERT` leaves in its row.
    pub marker: Option<Life>,
    pub deleted: Ranges,
    pub check: Option<Check>,
    pub has_ttl: bool,
    /// Whether `WHERE` has an `IN` with a list of keys.
    pub has_list: bool,
    /// Whether it names a static column.
    pub names_statics: bool,
}

struct Planner<'a, 'b> {
    table: &'a Table,
    binder: &'a mut Binder<'b>,
    life: Life,
    /// The list elements that the batch has written so far.
    positions: &'a mut i64,
    changes: Vec<(usize, Change)>,
    /// The columns that the statement names, apart from its keys.
    named: Vec<usize>,
    has_list: bool,
}

impl Mutation {
    pub fn new(
        write: &Write,
        layout: Arc<Layout>,
        binder: &mut Binder<'_>,
        timestamp: i64,
        positions: &mut i64,
    ) -> Result<Mutation> {
        let table = &layout.table;
        let ttl = binder
            .count(write.ttl.as_ref(), "[ttl]", table)?
            .unwrap_or(table.default_ttl.into());
        if !(0..=TTL_MAX.into()).contains(&ttl) {
            return invalid(format!(
                "A TTL must be greater or equal to 0, and at most {TTL_MAX}"
            ));
        }
        let is_insert = matches!(write.action, Action::Insert(..) | Action::InsertJson(..));
        if table.has_counters() && (is_insert || write.ttl.is_some() || write.condition.is_some()) {
            return invalid("INSERT, a TTL and conditions are not allowed on counter tables");
        }
        let life = Life(timestamp, (ttl > 0).then(|| binder.now.as_second() + ttl));
        let check = write
            .condition
            .as_ref()
            .map(|condition| Check::new(condition, table, binder))
            .transpose()?;
        let mut planner = Planner {
            table,
            binder,
            life,
            positions,
            changes: Vec::new(),
            named: Vec::new(),
            has_list: false,
        };
        let (keys, deleted) = match &write.action {
            Action::Insert(names, terms) => (vec![planner.insert(names, terms)?], Vec::new()),
            Action::InsertJson(json, keeps_others) => (
                Vec::from_iter(planner.insert_json(json, *keeps_others)?),
                Vec::new(),
            ),
            Action::Update(all) => {
                all.iter().try_for_each(|(subject, assignment, term)| {
                    planner.assign(subject, *assignment, term, all)
                })?;
                planner.targets(write, check.as_ref())?
            }
            Action::Delete(all) => {
                all.iter().try_for_each(|subject| planner.delete(subject))?;
                planner.targets(write, check.as_ref())?
            }
        };
        let (changes, has_list) = (planner.changes, planner.has_list);
        let names_statics =
            (planner.named.iter()).any(|position| table.columns[*position].role == Role::Static);
        check_lists(table, &changes, has_list)?;
        Ok(Mutation {
            keys,
            changes,
            marker: is_insert.then_some(life),
            deleted,
            check,
            has_ttl: ttl > 0,
            has_list,
            names_statics,
            layout,
        })
    }

    /// About the memory that applying it takes.
    pub fn bytes(&self) -> usize {
        self.keys.len()
            * (64 * self.layout.table.columns.len()
                + self
                    .changes
                    .iter()
                    .map(|(_, change)| change.bytes())
                    .sum::<usize>())
    }
}

/// Refuses the changes of a list that Cassandra applies one after the other, or once for each row.
fn check_lists(table: &Table, changes: &[(usize, Change)], has_many_keys: bool) -> Result<()> {
    let lists = table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, column)| !column.is_frozen && matches!(column.type_, Type::List(_)));
    for (position, column) in lists {
        let own = Vec::from_iter(
            changes
                .iter()
                .filter(|(own, _)| *own == position)
                .map(|(_, change)| change),
        );
        if has_many_keys
            && column.role == Role::Static
            && own.iter().any(|change| matches!(change, Change::Put(_)))
        {
            return unsupported("IN in a statement that adds to a static list");
        }
        let reads = own
            .iter()
            .any(|change| matches!(change, Change::At(..) | Change::Without(_)));
        if reads
            && own.len() > 1
            && !own
                .iter()
                .all(|change| matches!(change, Change::At(_, Some(_), _)))
        {
            return unsupported("these changes of one list in one statement");
        }
    }
    Ok(())
}

impl Planner<'_, '_> {
    fn bind(&mut self, term: &Term, name: &str, type_: &Type) -> Result<Bound> {
        self.binder.value(term, name, type_, self.table)
    }

    fn put(&mut self, position: usize, value: Vec<u8>, is_prepended: bool) {
        let count = integer(
            value
                .get(..4)
                .filter(|_| !self.table.columns[position].is_frozen)
                .unwrap_or_default(),
        );
        *self.positions += count;
        let first = if is_prepended {
            -*self.positions
        } else {
            APPENDED + *self.positions - count
        };
        let cells = self.table.columns[position].cells(value, self.life, first);
        self.changes.push((position, Change::Put(cells)));
    }

    fn set(&mut self, position: usize, value: Bound) {
        match (value, self.table.columns[position].is_frozen) {
            (Bound::Unset, _) => {}
            (Bound::Null, true) => self.changes.push((position, Change::Delete)),
            (Bound::Null, false) => self.changes.push((position, Change::Clear)),
            (Bound::Value(value), _) => {
                self.changes.push((position, Change::Clear));
                self.put(position, value, false);
            }
        }
    }

    /// Returns the row's key.
    fn row(&mut self, values: Vec<Option<Bound>>) -> Result<Keys> {
        let (table, mut keys) = (self.table, Keys::new());
        let is_named = |role| {
            table
                .columns
                .iter()
                .zip(&values)
                .any(|(column, value)| column.role == role && value.is_some())
        };
        let is_static = is_named(Role::Static) && !is_named(Role::Regular) && !is_named(Role::Clustering);
        for (position, (column, value)) in table.columns.iter().zip(values).enumerate() {
            match value {
                None if !column.is_key() || (is_static && column.role == Role::Clustering) => {}
                None => {
                    return invalid(format!(
                        "Some partition key parts or clustering keys are missing: {}",
                        column.name
                    ));
                }
                Some(value) if column.is_key() => {
                    keys.push(value.present(&format!("the key column {}", column.name))?)
                }
                Some(value) => {
                    self.named.push(position);
                    self.set(position, value);
                }
            }
        }
        Ok(keys)
    }

    fn insert(&mut self, names: &[String], terms: &[Term]) -> Result<Keys> {
        if names.len() != terms.len() {
            return invalid("Unmatched column names/values");
        }
        let (table, mut values) = (self.table, vec![None; self.table.columns.len()]);
        for (name, term) in names.iter().zip(terms) {
            let position = table.position(name)?;
            if values[position]
                .replace(self.bind(term, name, &table.columns[position].type_)?)
                .is_some()
            {
                return invalid("The column names contains duplicates");
            }
        }
        self.row(values)
    }

    fn insert_json(&mut self, json: &Term, keeps_others: bool) -> Result<Option<Keys>> {
        let (table, json) = (
            self.table,
            self.bind(json, "[json]", &Type::Text)?.present("INSERT JSON")?,
        );
        if !self.binder.has_values() {
            return Ok(None);
        }
        let mut values =
            vec![Some(if keeps_others { Bound::Unset } else { Bound::Null }); table.columns.len()];
        for [key, value] in json_parts(&String::from_utf8_lossy(&json), '{')?.as_chunks().0 {
            let key: String = serde_json::from_str(key).unwrap_or_default();
            let quoted = key.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            let position = table.position(&quoted.map_or_else(|| key.to_lowercase(), str::to_owned))?;
            values[position] =
                Some(from_json(&table.columns[position].type_, value)?.map_or(Bound::Null, Bound::Value));
        }
        self.row(values).map(Some)
    }

    fn position(&mut self, subject: &Subject) -> Result<usize> {
        let (Subject::Column(name) | Subject::Element(name, _)) = subject else {
            return invalid("expected a column");
        };
        let position = self.table.position(name)?;
        self.named.push(position);
        if position < self.table.keys() {
            invalid(format!("PRIMARY KEY part {name} cannot be changed or deleted"))
        } else {
            Ok(position)
        }
    }

    fn assign(
        &mut self,
        subject: &Subject,
        assignment: Assignment,
        term: &Term,
        all: &[(Subject, Assignment, Term)],
    ) -> Result<()> {
        let (table, position) = (self.table, self.position(subject)?);
        let (column, name) = (&table.columns[position], &table.columns[position].name);
        let names_it =
            |other: &Subject| matches!(other, Subject::Column(own) | Subject::Element(own, _) if own == name);
        match (subject, assignment, &column.type_) {
            (Subject::Element(_, key), _, Type::List(_) | Type::Map(_)) => {
                let value = self.bind(
                    term,
                    &format!("value({name})"),
                    &column.type_.parts()[column.type_.parts().len() - 1],
                )?;
                self.element(position, key, value)?;
            }
            (Subject::Column(_), Assignment::Add | Assignment::Subtract, Type::Counter) => {
                let value = self.bind(term, name, &Type::Counter)?;
                if value != Bound::Unset {
                    let amount = integer(&value.present("a counter's increment")?);
                    let amount = if assignment == Assignment::Add {
                        Some(amount)
                    } else {
                        amount.checked_neg()
                    };
                    self.changes.push((
                        position,
                        Change::Increment(amount.map_or_else(|| invalid("the decrement overflows"), Ok)?),
                    ));
                }
            }
            (Subject::Column(_), Assignment::Set, type_) if *type_ != Type::Counter => {
                if all.iter().filter(|(other, ..)| names_it(other)).count() > 1 {
                    return invalid(format!("Multiple incompatible setting of column {name}"));
                }
                self.bind(term, name, type_)
                    .map(|value| self.set(position, value))?;
            }
            (Subject::Column(_), Assignment::Add, type_)
            | (Subject::Column(_), Assignment::Prepend, type_ @ Type::List(_))
                if !column.is_frozen =>
            {
                if let Bound::Value(value) = self.bind(term, name, type_)? {
                    self.put(position, value, assignment == Assignment::Prepend);
                }
            }
            (Subject::Column(_), Assignment::Subtract, type_) if !column.is_frozen => {
                let is_list = matches!(type_, Type::List(_));
                let removed = if is_list {
                    type_.clone()
                } else {
                    Type::Set(Box::new(type_.parts()[0].clone()))
                };
                if let Bound::Value(value) = self.bind(term, name, &removed)? {
                    let keys = removed
                        .split(&value)
                        .map(|(part, bytes)| part.key(bytes.unwrap_or_default()))
                        .collect();
                    self.changes.push((
                        position,
                        if is_list {
                            Change::Without(keys)
                        } else {
                            Change::Remove(keys)
                        },
                    ));
                }
            }
            _ => {
                return invalid(format!(
                    "Invalid operation for the column {name} of type {}",
                    column.type_name()
                ));
            }
        }
        Ok(())
    }

    /// Sets or removes one element of a collection.
    fn element(&mut self, position: usize, key: &Term, value: Bound) -> Result<()> {
        let column = &self.table.columns[position];
        let (label, key_type) = match &column.type_ {
            _ if column.is_frozen => {
                return invalid(format!(
                    "Invalid operation for {}, which is frozen or no collection",
                    column.name
                ));
            }
            Type::List(_) => ("idx", &Type::Int),
            Type::Set(element) => ("value", &**element),
            other => ("key", &other.parts()[0]),
        };
        let key = self
            .bind(key, &format!("{label}({})", column.name), key_type)?
            .present(&format!("the key of {}", column.name))?;
        match (value, &column.type_) {
            (Bound::Unset, _) => {}
            (value, Type::List(_)) => self
                .changes
                .push((position, Change::At(integer(&key), value.set("")?, self.life))),
            (Bound::Null, _) => self
                .changes
                .push((position, Change::Remove([key_type.key(&key)].into()))),
            (Bound::Value(value), type_) => self.put(position, type_.join(&[Some(key), Some(value)]), false),
        }
        Ok(())
    }

    fn delete(&mut self, subject: &Subject) -> Result<()> {
        let position = self.position(subject)?;
        match subject {
            Subject::Element(_, key) => self.element(position, key, Bound::Null)?,
            _ => self.changes.push((position, Change::Delete)),
        }
        Ok(())
    }

    /// The keys that `WHERE` selects, and the ranges of a `DELETE` without columns.
    fn targets(&mut self, write: &Write, check: Option<&Check>) -> Result<(Vec<Keys>, Ranges)> {
        let (table, restrictions) = (
            self.table,
            Restrictions::new(&write.relations, self.table, self.binder)?,
        );
        let restricts = |role| restrictions.of(role).next().is_some();
        if !restrictions.has_partitions()
            || restricts(Role::Static)
            || restricts(Role::Regular)
            || !restrictions.is_clustering_prefix()
        {
            return invalid(
                "WHERE needs = or IN for each partition key part, can have no other columns than those of the PRIMARY KEY, and can skip none",
            );
        }
        if restrictions
            .tests
            .iter()
            .any(|test| test.part == Part::Tuple && (!self.named.is_empty() || test.operator.is_slice()))
        {
            return unsupported("this multi-column relation in UPDATE or DELETE");
        }
        self.has_list = restrictions.tests.iter().any(|test| test.is_list);
        let tested = check.map_or(&[][..], Check::columns);
        let is_static = |position: &usize| table.columns[*position].role == Role::Static;
        let is_only_static = !self.named.is_empty() && self.named.iter().chain(tested).all(is_static);
        let has_rows = restrictions.end_of_equalities(0) == table.keys();
        let deletes_ranges = self.named.is_empty() && check.is_none();
        if (is_only_static && restricts(Role::Clustering)) || !(is_only_static || has_rows || deletes_ranges)
        {
            return invalid(
                "Some clustering keys are missing, or the statement restricts them and modifies only static columns",
            );
        }
        if !self.binder.has_values() {
            return Ok(Default::default());
        }
        let keys = restrictions.combinations(if has_rows {
            table.keys()
        } else {
            table.partition_keys()
        })?;
        Ok((
            keys,
            if self.named.is_empty() {
                restrictions.ranges()?
            } else {
                Vec::new()
            },
        ))
    }
}
