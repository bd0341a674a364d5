//! Connected components.

use super::edges::{Direction, Graph, Links};
use crate::{Call, Result, Rows};

const NONE: usize = usize::MAX;

/// The weak components are the strong ones of the graph whose edges run both ways.
pub(super) fn components(call: &Call<'_>) -> Result<Rows> {
    let direction = match call.optional(3, Call::text)?.as_deref() {
        None | Some("weak") => Direction::Both,
        Some("strong") => Direction::Out,
        Some(_) => return Err(call.mismatch(3, "'weak' or 'strong'")),
    };
    let graph = Graph::open(call, None, direction)?.complete()?;
    let labels = strong(&graph.links, call)?;
    Ok(graph.groups(&labels))
}

/// Labels each node with a node of its component, by the path-based algorithm. It does not recurse.
fn strong(links: &Links, call: &Call<'_>) -> Result<Vec<usize>> {
    let mut labels = vec![NONE; links.len()];
    // The nodes without a label, the position of each among them, and the positions at which components may start.
    let (mut open, mut positions, mut starts) = (Vec::new(), vec![NONE; links.len()], Vec::new());
    for root in 0..links.len() {
        let mut path = Vec::from_iter((positions[root] == NONE).then_some((root, 0)));
        while let Some((node, edge)) = path.pop() {
            call.work(10)?;
            if edge == 0 {
                positions[node] = open.len();
                starts.push(open.len());
                open.push(node);
            }
            match links[node].get(edge) {
                Some(&(other, _)) => {
                    path.push((node, edge + 1));
                    if positions[other] == NONE {
                        path.push((other, 0));
                    } else if labels[other] == NONE {
                        while starts.pop_if(|start| *start > positions[other]).is_some() {}
                    }
                }
                None => {
                    if let Some(start) = starts.pop_if(|start| *start == positions[node]) {
                        open.drain(start..).for_each(|member| labels[member] = node);
                    }
                }
            }
        }
    }
    Ok(labels)
}
