//! [`Segments`]: the edges of shapes, for the search of pairs that are near each other.

use crate::shape::{Parts, Shape};
use crate::{Limits, Result, refused};
use geo::coordinate_position::CoordPos;
use geo::{BoundingRect, Coord, CoordinatePosition, CoordsIter, Intersects, Line, Rect};
use std::ops::ControlFlow;

/// The number of consecutive edges that share a bounding box.
const RUN: usize = 32;

/// LIMIT: the vertices in one call of an algorithm that cannot be interrupted.
const VERTICES_MAX: usize = 100_000;

/// LIMIT: the pairs of edges that meet in such a call, without neighbours.
const CROSSINGS_MAX: usize = 200_000;

/// LIMIT: the product of its parts and its vertices. The call may locate each part in all others.
const LOCATIONS_MAX: usize = 200_000_000;

/// The memory that those algorithms take for a vertex or a crossing.
const NODE_BYTES: usize = 400;

/// Edges in the order of their paths. A point is an edge without length.
pub(crate) struct Segments {
    pub(crate) edges: Vec<Line>,
    runs: Vec<Rect>,
}

impl Segments {
    pub(crate) fn of<'a>(paths: impl Iterator<Item = &'a [Coord]>) -> Segments {
        Segments::new(paths.flat_map(edges).map(|[a, b]| Line::new(a, b)).collect())
    }

    pub(crate) fn new(edges: Vec<Line>) -> Segments {
        let cover = |a: Rect, b: Rect| {
            let min = (a.min().x.min(b.min().x), a.min().y.min(b.min().y));
            Rect::new(min, (a.max().x.max(b.max().x), a.max().y.max(b.max().y)))
        };
        let bounds = |run: &[Line]| run.iter().map(Line::bounding_rect).reduce(cover);
        Segments {
            runs: edges.chunks(RUN).filter_map(bounds).collect(),
            edges,
        }
    }

    /// Calls `visit` with the positions of each pair of edges whose boxes are at most `reach` apart. It returns
    /// the reach for the pairs that follow, or ends the search. Returns whether it has ended the search.
    pub(crate) fn pairs(
        &self,
        other: &Segments,
        mut reach: f64,
        limits: &dyn Limits,
        visit: &mut dyn FnMut(usize, usize) -> Result<ControlFlow<(), f64>>,
    ) -> Result<bool> {
        for (first, own) in self.runs.iter().enumerate() {
            limits.work(other.runs.len())?;
            for (second, theirs) in other.runs.iter().enumerate() {
                if gap(own, theirs) > reach {
                    continue;
                }
                for (i, a) in self.run(first) {
                    limits.work(4 * RUN)?;
                    let bounds = a.bounding_rect();
                    for (j, b) in other.run(second) {
                        if gap(&bounds, &b.bounding_rect()) <= reach {
                            match visit(i, j)? {
                                ControlFlow::Continue(next) => reach = next,
                                ControlFlow::Break(()) => return Ok(true),
                            }
                        }
                    }
                }
            }
        }
        Ok(false)
    }

    fn run(&self, number: usize) -> impl Iterator<Item = (usize, &Line)> {
        self.edges.iter().enumerate().skip(number * RUN).take(RUN)
    }
}

/// The edges of a path, or a point twice.
pub(crate) fn edges<T: Copy>(path: &[T]) -> impl Iterator<Item = [T; 2]> {
    let ends = &path[usize::from(path.len() > 1)..];
    path.iter().zip(ends).map(|(start, end)| [*start, *end])
}

/// The larger of the distances between two boxes along the axes. It is at most their distance.
fn gap(a: &Rect, b: &Rect) -> f64 {
    let x = (a.min().x - b.max().x).max(b.min().x - a.max().x);
    x.max(a.min().y - b.max().y).max(b.min().y - a.max().y)
}

/// Whether a point is in one of the polygons, or on its boundary.
pub(crate) fn is_in_area(point: Coord, parts: &Parts<'_>, limits: &dyn Limits) -> Result<bool> {
    for polygon in &parts.polygons {
        limits.work(polygon.coords_count())?;
        if polygon.coordinate_position(&point) != CoordPos::Outside {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Refuses shapes on which an algorithm that cannot be interrupted would take too much time or memory.
pub(crate) fn admit(shapes: &[&Shape], limits: &dyn Limits) -> Result<()> {
    let vertices: usize = shapes.iter().map(|shape| shape.vertices()).sum();
    limits.work(200 * vertices)?;
    if vertices <= 4 * RUN {
        return Ok(());
    }
    let too_complex = |reason: &str| {
        refused(format_args!(
            "the geometries are too complex for this operation: {reason}"
        ))
    };
    if vertices > VERTICES_MAX {
        return Err(too_complex(&format!(
            "they have more than {VERTICES_MAX} vertices"
        )));
    }
    let parts = Vec::from_iter(shapes.iter().map(|shape| shape.parts()));
    let paths = || parts.iter().flat_map(Parts::paths);
    if paths().count() * vertices > LOCATIONS_MAX {
        return Err(too_complex(
            "they have too many parts for their number of vertices",
        ));
    }
    let (segments, mut crossings) = (Segments::of(paths()), 0);
    segments.pairs(&segments, 0.0, limits, &mut |i, j| {
        if i + 1 < j {
            limits.work(100)?;
            crossings += usize::from(segments.edges[i].intersects(&segments.edges[j]));
        }
        match crossings > CROSSINGS_MAX {
            true => Err(too_complex(&format!(
                "their edges meet more than {CROSSINGS_MAX} times"
            ))),
            false => Ok(ControlFlow::Continue(0.0)),
        }
    })?;
    limits.hold((vertices + crossings) * NODE_BYTES)
}
