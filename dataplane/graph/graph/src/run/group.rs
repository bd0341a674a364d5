//! The operator that groups rows and aggregates their values.

use super::{Sink, pass};
use crate::value::Key;
use crate::{Aggregate, Context, Flow, Fold, Result, Row, Slot, Value};
use std::collections::{HashMap, HashSet};

/// The groups, in the order of their first rows.
#[derive(Default)]
pub(super) struct Groups {
    positions: HashMap<Key, usize>,
    all: Vec<(Key, Vec<Total>)>,
}

/// One aggregate of one group so far.
#[derive(Default)]
struct Total {
    count: i64,
    values: Vec<Value>,
    seen: HashSet<Key>,
}

pub(super) fn key(slots: &[Slot], context: &mut Context<'_>, row: &Row) -> Result<Key> {
    context.tick(slots.iter().map(|slot| row[*slot].weight()).sum())?;
    Ok(Key(slots.iter().map(|slot| row[*slot].clone()).collect()))
}

impl Groups {
    fn totals(&mut self, key: Key, count: usize) -> &mut [Total] {
        let position = match key.0.is_empty() && !self.all.is_empty() {
            true => 0,
            false => *self.positions.entry(key).or_insert_with_key(|key| {
                self.all.push((
                    key.clone(),
                    std::iter::repeat_with(Total::default).take(count).collect(),
                ));
                self.all.len() - 1
            }),
        };
        &mut self.all[position].1
    }

    pub(super) fn add(
        &mut self,
        keys: &[Slot],
        aggregates: &[Aggregate],
        context: &mut Context<'_>,
        row: &mut Row,
    ) -> Result<()> {
        for (total, aggregate) in self
            .totals(key(keys, context, row)?, aggregates.len())
            .iter_mut()
            .zip(aggregates)
        {
            let value = aggregate.input.eval(context, row)?;
            context.tick(value.weight())?;
            if value.is_null() || (aggregate.is_distinct && !total.seen.insert(Key(vec![value.clone()]))) {
                continue;
            }
            total.count += 1;
            match &aggregate.fold {
                Fold::Count => {}
                Fold::Collect => total.values.push(value),
                Fold::Reduce(function, first) => {
                    let so_far = total.values.pop().unwrap_or_else(|| first.clone());
                    total.values.push(function(context, &[so_far, value])?);
                }
            }
        }
        Ok(())
    }

    pub(super) fn finish(
        mut self,
        keys: &[Slot],
        aggregates: &[Aggregate],
        context: &mut Context<'_>,
        row: &mut Row,
        next: &mut Sink<'_>,
    ) -> Result<Flow> {
        if keys.is_empty() {
            self.totals(Key(Vec::new()), aggregates.len());
        }
        drop(self.positions);
        for (key, totals) in self.all {
            keys.iter()
                .zip(key.0)
                .for_each(|(slot, value)| row[*slot] = value);
            for (mut total, aggregate) in totals.into_iter().zip(aggregates) {
                row[aggregate.slot] = match &aggregate.fold {
                    Fold::Count => total.count.into(),
                    Fold::Collect => context.admit(total.values.into())?,
                    Fold::Reduce(_, first) => total.values.pop().unwrap_or_else(|| first.clone()),
                };
            }
            pass!(next(context, row));
        }
        Ok(Flow::Continue)
    }
}
