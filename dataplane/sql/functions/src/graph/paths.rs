//! Searches from one node. They read only the edges that they reach, if the table has an index for that.

use super::edges::{Direction, Graph};
use crate::{Call, Result, Rows};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet};

/// The nodes within so many hops of the start, nearest first. The start is the first.
pub(super) fn neighbors(call: &Call<'_>) -> Result<Rows> {
    let most = call.integer(4)?;
    if most < 0 {
        return Err(call.mismatch(4, "zero or more"));
    }
    let mut graph = Graph::open(call, None, Direction::of(call, 5)?)?;
    let mut reached = Vec::from_iter(graph.find(3)?.map(|start| (start, 0)));
    let mut seen = HashSet::<usize>::from_iter(reached.iter().map(|(start, _)| *start));
    let mut next = 0;
    while let Some(&(node, hops)) = reached.get(next).filter(|(_, hops)| *hops < most) {
        graph.expand(node)?;
        call.work(10 * graph.links[node].len())?;
        let new = graph.links[node].iter().filter(|(other, _)| seen.insert(*other));
        reached.extend(new.map(|(other, _)| (*other, hops + 1)));
        next += 1;
    }
    Ok(graph.rows(reached, |node, hops| vec![node, hops.into()]))
}

/// The nodes of one cheapest path, by Dijkstra's algorithm. There are no rows if there is no path.
pub(super) fn shortest(call: &Call<'_>) -> Result<Rows> {
    let mut graph = Graph::open(call, Some(5), Direction::of(call, 6)?)?;
    let Some((start, end)) = graph.find(3)?.zip(graph.find(4)?) else {
        return Ok(Box::new(std::iter::empty()));
    };
    // The bits of floats that are not negative sort as the floats do.
    let mut queue = BinaryHeap::from([Reverse((0, start, start))]);
    let mut settled = HashMap::new();
    while !settled.contains_key(&end)
        && let Some(Reverse((cost, node, previous))) = queue.pop()
    {
        if settled.contains_key(&node) {
            continue;
        }
        let cost = f64::from_bits(cost);
        settled.insert(node, (cost, previous));
        graph.expand(node)?;
        call.work(40 * graph.links[node].len())?;
        let open = graph.links[node]
            .iter()
            .filter(|(other, _)| !settled.contains_key(other));
        queue.extend(open.map(|(other, weight)| Reverse(((cost + weight).to_bits(), *other, node))));
    }
    let last = Some(end).filter(|end| settled.contains_key(end));
    let path = Vec::from_iter(std::iter::successors(last, |node| {
        (*node != start).then(|| settled[node].1)
    }));
    let steps = path
        .iter()
        .rev()
        .zip(0_i64..)
        .map(|(node, step)| (*node, (step, settled[node].0)));
    Ok(graph.rows(steps.collect(), |node, (step, cost)| {
        vec![step.into(), node, cost.into()]
    }))
}
