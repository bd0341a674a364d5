//! Communities by the Louvain method, which maximizes modularity. Edges have no direction.

use super::edges::{Direction, Graph, Links};
use crate::{Call, Result, Rows};

/// A round over all nodes is the last one if it raises the modularity by less than this.
const GAIN_MIN: f64 = 1e-7;

pub(super) fn communities(call: &Call<'_>) -> Result<Rows> {
    let resolution = call.optional(4, Call::real)?.unwrap_or(1.0);
    if resolution <= 0.0 {
        return Err(call.mismatch(4, "positive"));
    }
    let mut graph = Graph::open(call, Some(3), Direction::Both)?.complete()?;
    let mut links = std::mem::take(&mut graph.links);
    let mut labels = Vec::from_iter(0..links.len());
    loop {
        let (communities, count) = renumbered(move_nodes(&links, resolution, call)?);
        if count == links.len() {
            return Ok(graph.groups(&labels));
        }
        labels.iter_mut().for_each(|label| *label = communities[*label]);
        links = merged(links, &communities, count, call)?;
    }
}

/// Moves each node to the neighbouring community that gains most, until little changes.
fn move_nodes(links: &Links, resolution: f64, call: &Call<'_>) -> Result<Vec<usize>> {
    let degrees = Vec::from_iter(
        links
            .iter()
            .map(|edges| edges.iter().map(|(_, weight)| weight).sum::<f64>()),
    );
    let total: f64 = degrees.iter().sum();
    let (mut communities, mut sizes) = (Vec::from_iter(0..links.len()), degrees.clone());
    let mut weights_to = vec![0.0; links.len()];
    let mut gained = total;
    while gained > GAIN_MIN * total {
        gained = 0.0;
        for (node, edges) in links.iter().enumerate() {
            call.work(10 + 10 * edges.len())?;
            let neighbours = || edges.iter().filter(|(other, _)| *other != node);
            neighbours().for_each(|(other, weight)| weights_to[communities[*other]] += weight);
            let own = communities[node];
            sizes[own] -= degrees[node];
            let gain = |to: usize| weights_to[to] - resolution * sizes[to] * degrees[node] / total;
            let choices = neighbours().map(|(other, _)| communities[*other]);
            let best = choices.fold(own, |best, it| if gain(it) > gain(best) { it } else { best });
            gained += gain(best) - gain(own);
            neighbours().for_each(|(other, _)| weights_to[communities[*other]] = 0.0);
            sizes[best] += degrees[node];
            communities[node] = best;
        }
    }
    Ok(communities)
}

/// Numbers the communities from 0, and counts them.
fn renumbered(mut communities: Vec<usize>) -> (Vec<usize>, usize) {
    let (mut numbers, mut count) = (vec![None; communities.len()], 0);
    for community in &mut communities {
        *community = *numbers[*community].get_or_insert(count);
        count = count.max(*community + 1);
    }
    (communities, count)
}

/// The graph whose nodes are the communities.
fn merged(links: Links, communities: &[usize], count: usize, call: &Call<'_>) -> Result<Links> {
    let mut merged: Links = vec![Vec::new(); count];
    for (node, edges) in links.into_iter().enumerate() {
        merged[communities[node]].extend(
            edges
                .into_iter()
                .map(|(other, weight)| (communities[other], weight)),
        );
    }
    for edges in &mut merged {
        call.work(20 * edges.len())?;
        edges.sort_by_key(|(other, _)| *other);
        let sums = edges
            .chunk_by(|a, b| a.0 == b.0)
            .map(|same| (same[0].0, same.iter().map(|it| it.1).sum()));
        *edges = sums.collect();
    }
    Ok(merged)
}
