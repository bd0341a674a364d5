//! The operators that follow edges: one edge, any number of them, or as few as possible.

use super::{Sink, each, pass, run};
use crate::value::Edge;
use crate::{Context, Direction, Flow, Hop, Kind, Plan, Result, Row, Shortest, Slot, Value, Walk};
use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

type Edges = Vec<Arc<Edge>>;

/// Takes the edges of a walk, and the node at its end.
type Found<'a> = dyn FnMut(&mut Context<'_>, &mut Row, &[Arc<Edge>], i64) -> Result<Flow> + 'a;

/// The start of a hop, and its end if that is known. `None` if one of them is null.
fn ends(hop: &Hop, row: &Row) -> Result<Option<(i64, Option<i64>)>> {
    let node = |slot: Slot| match &row[slot] {
        Value::Node(id) => Ok(Some(*id)),
        Value::Null => Ok(None),
        other => other.mismatch("a node"),
    };
    let to = if hop.is_to_bound {
        node(hop.to)?.map(Some)
    } else {
        Some(None)
    };
    Ok(node(hop.from)?.zip(to))
}

fn avoided<'a>(hop: &'a Hop, row: &'a Row) -> impl Iterator<Item = i64> + 'a {
    hop.avoids
        .iter()
        .flat_map(|slot| row[*slot].elements())
        .filter_map(|edge| Some(edge.entity()?.1))
}

pub(super) fn expand(
    hop: &Hop,
    slot: Slot,
    context: &mut Context<'_>,
    row: &mut Row,
    next: &mut Sink<'_>,
) -> Result<Flow> {
    let Some((from, to)) = ends(hop, row)? else {
        return Ok(Flow::Continue);
    };
    let mut edges = context.edges(from, hop.direction, &hop.types, to)?;
    edges.retain(|edge| avoided(hop, row).all(|id| id != edge.id));
    each(edges, context, |context, edge| {
        (row[hop.to], row[slot]) = (Value::Node(edge.other(from)), Value::Edge(edge));
        next(context, row)
    })
}

pub(super) fn walk(
    walk: &Walk,
    context: &mut Context<'_>,
    row: &mut Row,
    next: &mut Sink<'_>,
) -> Result<Flow> {
    let Some((from, to)) = ends(&walk.hop, row)? else {
        return Ok(Flow::Continue);
    };
    if let (Some((wanted, test)), Some(to)) = (&walk.shortest, to) {
        return shortest(walk, *wanted, test, [from, to], context, row, next);
    }
    trails(
        walk,
        from,
        walk.length.clone(),
        context,
        row,
        &mut |context, row, edges, end| {
            if to.is_some_and(|to| to != end) {
                return Ok(Flow::Continue);
            }
            bind(walk, edges, end, context, row)?;
            next(context, row)
        },
    )
}

fn bind(walk: &Walk, edges: &[Arc<Edge>], end: i64, context: &mut Context<'_>, row: &mut Row) -> Result<()> {
    let edges = edges.iter().cloned();
    row[walk.edges] = context.admit(if walk.is_reversed {
        edges.rev().collect()
    } else {
        edges.collect()
    })?;
    row[walk.hop.to] = Value::Node(end);
    Ok(())
}

/// The edges of a node that a walk may take.
fn steps(
    walk: &Walk,
    node: i64,
    direction: Direction,
    context: &mut Context<'_>,
    row: &mut Row,
) -> Result<Edges> {
    let all = context.edges(node, direction, &walk.hop.types, None)?;
    let Some((slot, condition)) = &walk.each else {
        return Ok(all);
    };
    let mut kept = Vec::new();
    for edge in all {
        row[*slot] = Arc::clone(&edge).into();
        kept.extend(condition.holds(context, row)?.then_some(edge));
    }
    Ok(kept)
}

/// Finds all walks without a repeated edge, depth first.
fn trails(
    walk: &Walk,
    from: i64,
    length: RangeInclusive<usize>,
    context: &mut Context<'_>,
    row: &mut Row,
    found: &mut Found<'_>,
) -> Result<Flow> {
    let mut used = HashSet::<i64>::from_iter(avoided(&walk.hop, row));
    let (mut trail, mut untried, mut node) = (Edges::new(), Vec::<(i64, Edges)>::new(), from);
    loop {
        context.tick(1)?;
        if length.contains(&trail.len()) {
            pass!(found(context, row, &trail, node));
        }
        let may_go_on = trail.len() < *length.end();
        untried.push((
            node,
            if may_go_on {
                steps(walk, node, walk.hop.direction, context, row)?
            } else {
                Vec::new()
            },
        ));
        node = loop {
            let Some((at, edges)) = untried.last_mut() else {
                return Ok(Flow::Continue);
            };
            match edges.pop() {
                Some(edge) if used.insert(edge.id) => {
                    let other = edge.other(*at);
                    trail.push(edge);
                    break other;
                }
                Some(_) => {}
                None => {
                    untried.pop();
                    trail.pop().inspect(|edge| _ = used.remove(&edge.id));
                }
            }
        };
    }
}

fn shortest(
    walk: &Walk,
    wanted: Shortest,
    test: &Plan,
    [from, to]: [i64; 2],
    context: &mut Context<'_>,
    row: &mut Row,
    next: &mut Sink<'_>,
) -> Result<Flow> {
    if from == to && *walk.length.start() > 0 {
        return Kind::Semantic.fail(
            "a shortest path needs two different nodes; exclude the case with WHERE, or allow the length 0",
        );
    }
    let Some((least, candidates)) = meet(walk, [from, to], wanted, context, row)? else {
        return Ok(Flow::Continue);
    };
    let (mut flow, mut count) = (Flow::Continue, 0);
    let mut offer = |context: &mut Context<'_>, row: &mut Row, edges: &[Arc<Edge>], count: &mut usize| {
        bind(walk, edges, to, context, row)?;
        flow = run(test, context, row, &mut |context, row| {
            *count += 1;
            next(context, row)
        })?;
        Ok(if *count > 0 && wanted == Shortest::One {
            Flow::Stop
        } else {
            flow
        })
    };
    each(candidates, context, |context, edges| {
        offer(context, row, &edges, &mut count)
    })?;
    // The shortest walk that passes the test can be longer. The search then tries each length in turn.
    for length in least..=*walk.length.end() {
        let mut is_possible = false;
        if count == 0 {
            trails(
                walk,
                from,
                length..=length,
                context,
                row,
                &mut |context, row, edges, end| {
                    is_possible = true;
                    if end == to {
                        offer(context, row, edges, &mut count)
                    } else {
                        Ok(Flow::Continue)
                    }
                },
            )?;
        }
        if !is_possible {
            break;
        }
    }
    Ok(flow)
}

/// One half of a breadth-first search from both ends.
struct Search {
    direction: Direction,
    /// For each node that was reached, the last edges of the shortest walks to it.
    reached: HashMap<i64, Edges>,
    frontier: Vec<i64>,
}

impl Search {
    /// The shortest walks from `node` back to the search's start.
    fn walks(&self, node: i64, wanted: Shortest, context: &mut Context<'_>) -> Result<Vec<Edges>> {
        let (mut open, mut whole) = (vec![(node, Edges::new())], Vec::new());
        while let Some((node, mut edges)) = open.pop() {
            let Some((first, others)) = self.reached[&node].split_first() else {
                whole.push(edges);
                continue;
            };
            for edge in others.iter().filter(|_| wanted == Shortest::All) {
                context.tick(1 + edges.len())?;
                open.push((edge.other(node), [&edges[..], &[Arc::clone(edge)]].concat()));
            }
            edges.push(Arc::clone(first));
            open.push((first.other(node), edges));
        }
        Ok(whole)
    }
}

/// The length of the shortest walks between two nodes, and one or all of them.
fn meet(
    walk: &Walk,
    ends: [i64; 2],
    wanted: Shortest,
    context: &mut Context<'_>,
    row: &mut Row,
) -> Result<Option<(usize, Vec<Edges>)>> {
    let search = |node: i64, direction| Search {
        direction,
        reached: [(node, Vec::new())].into(),
        frontier: vec![node],
    };
    let (mut forward, mut backward) = (
        search(ends[0], walk.hop.direction),
        search(ends[1], walk.hop.direction.reversed()),
    );
    let (mut middles, mut length) = (Vec::from_iter((ends[0] == ends[1]).then_some(ends[0])), 0);
    while middles.is_empty() {
        let (near, far) = match forward.frontier.len() <= backward.frontier.len() {
            true => (&mut forward, &backward),
            false => (&mut backward, &forward),
        };
        if near.frontier.is_empty() || length == *walk.length.end() {
            return Ok(None);
        }
        let mut level = HashMap::<i64, Edges>::new();
        for node in std::mem::take(&mut near.frontier) {
            for edge in steps(walk, node, near.direction, context, row)? {
                if !near.reached.contains_key(&edge.other(node)) {
                    let edges = level.entry(edge.other(node)).or_default();
                    near.frontier.extend(edges.is_empty().then_some(edge.other(node)));
                    edges.push(edge);
                }
            }
        }
        middles.extend(near.frontier.iter().filter(|node| far.reached.contains_key(node)));
        near.reached.extend(level);
        length += 1;
    }
    let mut all = Vec::new();
    for middle in middles
        .into_iter()
        .take(if wanted == Shortest::One { 1 } else { usize::MAX })
    {
        let tails = backward.walks(middle, wanted, context)?;
        for head in forward.walks(middle, wanted, context)? {
            context.reserve(tails.len() * (length + 4) * size_of::<usize>())?;
            all.extend(
                tails
                    .iter()
                    .map(|tail| Edges::from_iter(head.iter().rev().chain(tail).cloned())),
            );
        }
    }
    Ok(Some((length, all)))
}
