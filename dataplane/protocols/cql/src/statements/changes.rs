//! Applies the mutations of a batch. As in Cassandra, they all happen at one moment: a deletion wins over a
//! value, the greater of two values wins, and a list's positions are those from before the batch. In a batch
//! with conditions, the deletions of partitions and of ranges come before all else.

use super::conditions;
use super::write::Mutation;
use crate::error::invalid;
use crate::row::{Cell, Life, Row};
use crate::store::{Layout, Source, Store};
use crate::syntax::BatchKind;
use crate::table::{Column, Role};
use crate::types::{ELEMENTS_MAX, integer};
use crate::wire::void;
use orion_graph::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};

/// A change of one column.
pub(super) enum Change {
    /// Removes the cells from before the batch.
    Clear,
    Put(Vec<Cell>),
    /// Sets or removes a list's element at a position.
    At(i64, Option<Vec<u8>>, Life),
    /// Removes a list's elements with these sort keys.
    Without(BTreeSet<Vec<u8>>),
    /// Removes the cells with these paths.
    Remove(BTreeSet<Vec<u8>>),
    Delete,
    Increment(i64),
}

impl Change {
    pub fn bytes(&self) -> usize {
        match self {
            Change::Put(cells) => cells
                .iter()
                .map(|cell| size_of::<Cell>() + 2 * cell.path.len() + cell.value.len())
                .sum(),
            Change::At(_, value, _) => value.as_ref().map_or(0, Vec::len),
            _ => 0,
        }
    }
}

fn change(column: &Column, old: Vec<Cell>, changes: &[&Change]) -> Result<Vec<Cell>> {
    let (mut new, mut removed) = (Vec::new(), BTreeSet::new());
    let mut count = old
        .first()
        .filter(|_| column.is_frozen)
        .map_or(0, |cell| integer(&cell.value[..cell.value.len().min(8)]));
    for change in changes {
        match change {
            Change::Put(cells) => new.extend(cells.iter().map(|cell| Cell {
                is_fresh: true,
                ..cell.clone()
            })),
            Change::At(position, value, life) => {
                let Some(Cell { path, .. }) = usize::try_from(*position)
                    .ok()
                    .and_then(|position| old.get(position))
                else {
                    return invalid(format!(
                        "List index {position} out of bound, list has size {}",
                        old.len()
                    ));
                };
                match value {
                    Some(value) => new.push(Cell {
                        path: path.clone(),
                        key: None,
                        value: value.clone(),
                        life: *life,
                        is_fresh: true,
                    }),
                    None => _ = removed.insert(path.clone()),
                }
            }
            Change::Without(keys) => removed.extend(
                old.iter()
                    .filter(|cell| keys.contains(&column.type_.parts()[0].key(&cell.value)))
                    .map(|cell| cell.path.clone()),
            ),
            Change::Remove(paths) => removed.extend(paths.iter().cloned()),
            Change::Increment(amount) => {
                count = count.wrapping_add(*amount);
                new = vec![Cell {
                    value: count.to_be_bytes().into(),
                    is_fresh: true,
                    ..Cell::default()
                }];
            }
            Change::Clear | Change::Delete => {}
        }
    }
    if !changes.iter().any(|change| matches!(change, Change::Clear)) {
        new.extend(old);
    }
    let is_deleted = changes.iter().any(|change| matches!(change, Change::Delete));
    new.retain(|cell| !is_deleted && !removed.contains(&cell.path));
    new.sort_by(|a, b| {
        a.path
            .cmp(&b.path)
            .then_with(|| (b.is_fresh, b.life.1, &b.value).cmp(&(a.is_fresh, a.life.1, &a.value)))
    });
    new.dedup_by(|later, first| later.path == first.path);
    if new.len() > ELEMENTS_MAX {
        invalid(format!("a collection may have at most {ELEMENTS_MAX} elements"))
    } else {
        Ok(new)
    }
}

/// A row with all that the batch does to it.
struct Touched<'a> {
    layout: &'a Layout,
    row: Row,
    changes: BTreeMap<usize, Vec<&'a Change>>,
}

impl Touched<'_> {
    fn finish(&mut self, context: &mut Context<'_>, early: &[&Mutation]) -> Result<()> {
        let (table, marker) = (&self.layout.table, self.row.marker);
        let is_replaced = |position| {
            let changes = self.changes.get(&position);
            changes.is_some_and(|all| {
                matches!(
                    all[..],
                    [Change::Clear, Change::Put(_)] | [Change::Clear | Change::Delete]
                )
            })
        };
        let mut regular = (table.keys()..table.columns.len())
            .filter(|position| table.columns[*position].role == Role::Regular);
        if (self.row.marker.is_none() || !regular.all(is_replaced))
            && let Some(old) = (Store {
                context,
                layout: self.layout,
            })
            .get(&self.row.key)?
        {
            self.row = Row {
                marker: self.row.marker.or(old.marker),
                ..old
            };
        }
        for (position, changes) in &self.changes {
            context.tick(changes.len() * (1 + self.row.columns[*position].len()))?;
            self.row.columns[*position] = change(
                &table.columns[*position],
                std::mem::take(&mut self.row.columns[*position]),
                changes,
            )?;
        }
        let mut deleted = early.iter().flat_map(|mutation| &mutation.deleted);
        if deleted.any(|keys| keys.contains(&self.row.key)) {
            self.row.marker = marker;
            self.row.columns[table.keys()..]
                .iter_mut()
                .for_each(|cells| cells.retain(|cell| cell.is_fresh));
        }
        Ok(())
    }
}

/// Returns the body of the result.
pub(super) fn apply(
    keyspace: &str,
    mutations: &[Mutation],
    kind: Option<BatchKind>,
    context: &mut Context<'_>,
) -> Result<Vec<u8>> {
    let counters = mutations
        .iter()
        .filter(|mutation| mutation.layout.table.has_counters())
        .count();
    match kind {
        Some(BatchKind::Logged) if counters > 0 => {
            return invalid("Cannot include a counter statement in a logged batch");
        }
        Some(kind) if counters < mutations.len() && (counters > 0 || kind == BatchKind::Counter) => {
            return invalid("Counter and non-counter mutations cannot exist in the same batch");
        }
        _ => {}
    }
    let (is_applied, result) =
        conditions::decide(keyspace, mutations, kind.is_some(), context)?.unwrap_or_else(|| (true, void()));
    if !is_applied {
        return Ok(result);
    }
    let mut all = BTreeMap::new();
    for mutation in mutations {
        let (layout, table) = (&*mutation.layout, &mutation.layout.table);
        for keys in &mutation.keys {
            for is_static in [true, false] {
                let own = mutation
                    .changes
                    .iter()
                    .filter(|(position, _)| (table.columns[*position].role == Role::Static) == is_static);
                let marker = mutation
                    .marker
                    .filter(|_| !is_static && keys.len() == table.keys());
                if marker.is_none() && own.clone().next().is_none() {
                    continue;
                }
                let row = Row::new(
                    table,
                    if is_static {
                        &keys[..table.partition_keys()]
                    } else {
                        keys
                    },
                )?;
                let touched = all.entry((&table.name, row.key.clone())).or_insert(Touched {
                    layout,
                    row,
                    changes: BTreeMap::new(),
                });
                touched.row.marker = marker
                    .into_iter()
                    .chain(touched.row.marker)
                    .max_by_key(|life| life.1);
                own.for_each(|(position, change)| touched.changes.entry(*position).or_default().push(change));
            }
        }
    }
    let is_conditional = mutations.iter().any(|mutation| mutation.check.is_some());
    let (early, late): (Vec<_>, Vec<_>) = mutations.iter().partition(|mutation| {
        is_conditional && mutation.keys[0].len() == mutation.layout.table.partition_keys()
    });
    all.values_mut()
        .try_for_each(|touched| touched.finish(context, &early))?;
    delete(&early, context)?;
    for Touched { layout, row, .. } in all.values() {
        Store { context, layout }.save(row)?;
    }
    delete(&late, context).map(|()| result)
}

/// Deletes the rows that the mutations name, and some that have expired.
fn delete(mutations: &[&Mutation], context: &mut Context<'_>) -> Result<()> {
    for mutation in mutations {
        let mut store = Store {
            context,
            layout: &mutation.layout,
        };
        mutation
            .deleted
            .iter()
            .try_for_each(|keys| store.delete(keys.clone()))?;
        if mutation.has_ttl {
            store.sweep()?;
        }
    }
    Ok(())
}
