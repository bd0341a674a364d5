//! Runs a plan. Each operator calls the next one with each of its rows, so a limit stops the operators before
//! it. An operator that needs all rows keeps them, and passes them on when its input has ended.

mod changes;
mod find;
mod group;
mod walk;

use crate::expr::eval_all;
use crate::value::Key;
use crate::{Context, Expr, Kind, Op, Result, Row, SortKey, Value};
use group::Groups;
use std::collections::HashSet;

/// LIMIT: the operators that a row passes without a buffer between them, because each takes some stack.
const DEPTH_MAX: usize = 2000;

/// Whether more rows are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// They are.
    Continue,
    /// They are not.
    Stop,
}

/// Takes rows.
pub type Sink<'a> = dyn FnMut(&mut Context<'_>, &mut Row) -> Result<Flow> + 'a;

/// Returns from the function unless more rows are wanted.
macro_rules! pass {
    ($flow:expr) => {
        if $flow? == $crate::Flow::Stop {
            return Ok($crate::Flow::Stop);
        }
    };
}
use pass;

/// What an operator remembers during one run of its plan.
enum State {
    None,
    Seen(HashSet<Key>),
    /// The rows that are still to be skipped or passed.
    Left(u64),
    /// The rows so far, and how many of them the following operators can use.
    Rows(Vec<Row>, usize),
    Groups(Groups),
}

/// Runs a plan on one row, and gives each resulting row to `sink`. Returns what `sink` has said last.
pub fn run(
    plan: &[Op],
    context: &mut Context<'_>,
    row: &mut Row,
    sink: &mut dyn FnMut(&mut Context<'_>, &mut Row) -> Result<Flow>,
) -> Result<Flow> {
    let states = (0..plan.len()).map(|index| begin(&plan[index..], context, row));
    let mut states = states.collect::<Result<Vec<_>>>()?;
    let mut last = Flow::Continue;
    let sink =
        &mut |context: &mut Context<'_>, row: &mut Row| sink(context, row).inspect(|flow| last = *flow);
    push(plan, &mut states, context, row, sink)?;
    for (index, op) in plan.iter().enumerate() {
        let state = std::mem::replace(&mut states[index], State::None);
        let mut next = |context: &mut Context<'_>, row: &mut Row| {
            push(&plan[index + 1..], &mut states[index + 1..], context, row, sink)
        };
        match (op, state) {
            (Op::Group(keys, aggregates), State::Groups(groups)) => {
                groups.finish(keys, aggregates, context, row, &mut next)?
            }
            (_, State::Rows(mut rows, _)) => {
                if let Op::Sort(keys) = op {
                    sort(&mut rows, keys, context)?;
                }
                each(rows, context, |context, mut kept| next(context, &mut kept))?
            }
            _ => Flow::Continue,
        };
    }
    Ok(last)
}

/// The state of the first operator.
fn begin(plan: &[Op], context: &mut Context<'_>, row: &mut Row) -> Result<State> {
    let mut count = |expr: &Expr| match expr.eval(context, row)? {
        Value::Integer(count @ 0..) => Ok(count.cast_unsigned()),
        _ => Kind::Argument.fail("a number of rows must be an integer that is not negative"),
    };
    Ok(match plan {
        [Op::Distinct(_), ..] => State::Seen(HashSet::new()),
        [Op::Skip(expr) | Op::Limit(expr), ..] => State::Left(count(expr)?),
        [
            Op::Sort(_),
            Op::Limit(limit @ (Expr::Constant(_) | Expr::Parameter(_))),
            ..,
        ] => State::Rows(Vec::new(), count(limit)? as usize),
        [Op::Sort(_) | Op::Buffer, ..] => State::Rows(Vec::new(), usize::MAX),
        [Op::Group(..), ..] => State::Groups(Groups::default()),
        _ => State::None,
    })
}

fn each<T>(
    items: impl IntoIterator<Item = T>,
    context: &mut Context<'_>,
    mut next: impl FnMut(&mut Context<'_>, T) -> Result<Flow>,
) -> Result<Flow> {
    for item in items {
        pass!(next(context, item));
    }
    Ok(Flow::Continue)
}

fn sort(rows: &mut [Row], keys: &[SortKey], context: &mut Context<'_>) -> Result<()> {
    // A sort cannot be interrupted, so it is refused if its keys could take minutes to compare.
    let weight = |row: &Row| keys.iter().map(|key| row[key.slot].weight()).sum::<usize>();
    if rows.iter().map(weight).fold(0, usize::saturating_add) > Value::WEIGHT_MAX {
        return Kind::Memory.fail("the keys of the sort are too large");
    }
    rows.sort_by(|a, b| {
        let order = |key: &SortKey| {
            let order = (key.order)(&a[key.slot], &b[key.slot]);
            if key.is_descending { order.reverse() } else { order }
        };
        keys.iter()
            .map(order)
            .find(|order| order.is_ne())
            .unwrap_or(std::cmp::Ordering::Equal)
    });
    context.tick(rows.len())
}

fn push(
    plan: &[Op],
    states: &mut [State],
    context: &mut Context<'_>,
    row: &mut Row,
    sink: &mut Sink<'_>,
) -> Result<Flow> {
    context.tick(1)?;
    let (Some((op, plan)), Some((state, states))) = (plan.split_first(), states.split_first_mut()) else {
        return sink(context, row);
    };
    if context.depth >= DEPTH_MAX {
        return Kind::Unsupported.fail(format!("a query may have at most {DEPTH_MAX} steps in a row"));
    }
    context.depth += 1;
    let flow = apply(op, state, context, row, &mut |context, row| {
        push(plan, states, context, row, sink)
    });
    context.depth -= 1;
    flow
}

fn apply(
    op: &Op,
    state: &mut State,
    context: &mut Context<'_>,
    row: &mut Row,
    next: &mut Sink<'_>,
) -> Result<Flow> {
    match (op, state) {
        (Op::Find(slot, source), _) => return find::find(*slot, source, context, row, next),
        (Op::Produce(producer), _) => return producer(context, row, next),
        (Op::Expand(hop, slot), _) => return walk::expand(hop, *slot, context, row, next),
        (Op::Walk(walk), _) => return walk::walk(walk, context, row, next),
        (Op::Filter(condition), _) if !condition.holds(context, row)? => return Ok(Flow::Continue),
        (Op::Let(slot, expr), _) => row[*slot] = expr.eval(context, row)?,
        (Op::Unwind(slot, list), _) => {
            return each(
                list.eval(context, row)?.elements(),
                context,
                |context, element| {
                    row[*slot] = element.clone();
                    next(context, row)
                },
            );
        }
        (Op::Union(plans), _) => return each(plans, context, |context, plan| run(plan, context, row, next)),
        (Op::Optional(plan, slots), _) => {
            let mut is_found = false;
            let flow = run(plan, context, row, &mut |context, row| {
                is_found = true;
                next(context, row)
            })?;
            if is_found {
                return Ok(flow);
            }
            row[slots.clone()].fill(Value::Null);
        }
        (Op::Each(plan), _) => _ = run(plan, context, row, &mut |_, _| Ok(Flow::Continue))?,
        (Op::Call(_, procedure, args, slots), _) => {
            let args = eval_all(args, context, row)?;
            return each(procedure(context, &args)?, context, |context, values| {
                slots
                    .iter()
                    .zip(values)
                    .for_each(|(slot, value)| row[*slot] = value);
                next(context, row)
            });
        }
        (Op::Distinct(slots), State::Seen(seen)) => {
            if !seen.insert(group::key(slots, context, row)?) {
                return Ok(Flow::Continue);
            }
        }
        (Op::Skip(_), State::Left(left @ 1..)) => {
            *left -= 1;
            return Ok(Flow::Continue);
        }
        (Op::Limit(_), State::Left(0)) => return Ok(Flow::Stop),
        (Op::Limit(_), State::Left(left)) => {
            *left -= 1;
            return next(context, row).map(|flow| if *left == 0 { Flow::Stop } else { flow });
        }
        (_, State::Rows(rows, usable)) => {
            context.tick(row.len())?;
            rows.push(row.clone());
            if let Op::Sort(keys) = op
                && rows.len() / 2 > (*usable).max(512)
            {
                sort(rows, keys, context)?;
                rows.truncate(*usable);
            }
            return Ok(Flow::Continue);
        }
        (Op::Group(keys, aggregates), State::Groups(groups)) => {
            return groups
                .add(keys, aggregates, context, row)
                .map(|()| Flow::Continue);
        }
        (Op::Write(all), _) => all
            .iter()
            .try_for_each(|change| changes::apply(change, context, row))?,
        _ => {}
    }
    next(context, row)
}
