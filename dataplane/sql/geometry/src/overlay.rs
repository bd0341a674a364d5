//! Intersection, union and differences of shapes of any dimension.
//!
//! `geo` combines the polygons. It rounds their vertices to a grid of about a billionth of their extent. Lines
//! are cut here at the edges of the other shape, and each piece is then kept or dropped as a whole.

use crate::measure::to_edge;
use crate::segments::{self, Segments, is_in_area};
use crate::shape::{Kind, Parts, Shape};
use crate::{Limits, Result};
use geo::line_intersection::{LineIntersection, line_intersection};
use geo::orient::Direction;
use geo::{
    BooleanOps, Coord, Geometry, Intersects, Line, LineString, MultiPolygon, OpType, Orient, Point, Polygon,
    unary_union,
};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// A set operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overlay {
    /// The points of both shapes.
    Intersection,
    /// The points of either shape.
    Union,
    /// The points of the first shape alone.
    Difference,
    /// The points of exactly one shape.
    SymmetricDifference,
}

impl Overlay {
    /// Whether a point of the first shape, or else of the second, is in the result.
    fn keeps(self, is_of_first: bool, is_in_other: bool) -> bool {
        match self {
            Overlay::Intersection => is_in_other,
            Overlay::Union => true,
            Overlay::Difference => is_of_first && !is_in_other,
            Overlay::SymmetricDifference => !is_in_other,
        }
    }
}

/// A part of an edge that meets the edges of another shape only at its ends, or lies on one.
struct Piece {
    edge: Line,
    /// The position of the whole edge.
    position: usize,
    is_on_edge: bool,
}

impl Shape {
    /// Combines two shapes.
    pub fn overlay(&self, operation: Overlay, other: &Shape, limits: &dyn Limits) -> Result<Shape> {
        self.common_space(other)?;
        self.check_plane().and(other.check_plane())?;
        segments::admit(&[self, other], limits)?;
        let (first, second) = (self.parts(), other.parts());
        let on_areas = match operation {
            Overlay::Intersection => OpType::Intersection,
            Overlay::Union => OpType::Union,
            Overlay::Difference => OpType::Difference,
            Overlay::SymmetricDifference => OpType::Xor,
        };
        let areas = match (self.areas(), other.areas()) {
            (only, none) if none.0.is_empty() && operation.keeps(true, false) => only,
            (none, only) if none.0.is_empty() && operation.keeps(false, false) => only,
            (a, b) => a.boolean_op(&b, on_areas),
        };
        let (mut edges, mut points) = (Vec::new(), Vec::new());
        for (own, theirs, is_first) in [(&first, &second, true), (&second, &first, false)] {
            let cutters = Segments::of(theirs.paths());
            // Polygons that only touch have lines or points in common.
            let rings = own.rings().filter(|_| operation == Overlay::Intersection);
            let lines = Segments::of(own.lines.iter().copied().chain(rings).map(|line| &line.0[..]));
            let (pieces, crossings) = cut(&lines, &cutters, limits)?;
            let edges_of_lines = own.lines.iter().map(|line| line.0.len() - 1).sum();
            // The first shape has had its own piece for one that lies on its edge.
            for piece in pieces.into_iter().filter(|piece| is_first || !piece.is_on_edge) {
                // The rest of a ring that lies in a polygon is part of `areas`.
                let is_in_other = piece.is_on_edge
                    || (piece.position < edges_of_lines && is_in_area(middle(&piece.edge), theirs, limits)?);
                edges.extend(operation.keeps(is_first, is_in_other).then_some(piece.edge));
            }
            points.extend(
                crossings
                    .into_iter()
                    .filter(|_| operation == Overlay::Intersection),
            );
            for point in &own.points {
                limits.work(cutters.edges.len())?;
                let is_in_other = cutters.edges.iter().any(|edge| edge.intersects(&point.0))
                    || is_in_area(point.0, theirs, limits)?;
                points.extend(operation.keeps(is_first, is_in_other).then_some(point.0));
            }
        }
        let dimension = match operation {
            Overlay::Intersection => self.dimension().min(other.dimension()),
            Overlay::Difference => self.dimension(),
            _ => self.dimension().max(other.dimension()),
        };
        let result = assemble(areas, edges, points, tolerance(&[self, other]), limits)?;
        Ok(self.with(result.unwrap_or_else(|| {
            [Kind::Point, Kind::LineString, Kind::Polygon][usize::from(dimension)].empty()
        })))
    }

    /// The union of the members of a collection.
    pub fn dissolved(&self, limits: &dyn Limits) -> Result<Shape> {
        self.check_plane()?;
        segments::admit(&[self], limits)?;
        let parts = self.parts();
        let lines = Segments::of(parts.lines.iter().map(|line| &line.0[..]));
        let (pieces, _) = cut(&lines, &Segments::of(parts.paths()), limits)?;
        let edges = pieces.into_iter().map(|piece| piece.edge).collect();
        let points = parts.points.iter().map(|point| point.0).collect();
        let result = assemble(united(&parts.polygons), edges, points, tolerance(&[self]), limits)?;
        Ok(self.with(result.unwrap_or_else(|| Kind::GeometryCollection.empty())))
    }

    /// Its polygons, which do not overlap.
    fn areas(&self) -> MultiPolygon {
        let polygons = self.parts().polygons;
        match self.kind() {
            Kind::GeometryCollection => united(&polygons),
            _ => polygons.into_iter().cloned().collect(),
        }
    }
}

pub(crate) fn united(polygons: &[&Polygon]) -> MultiPolygon {
    unary_union(&Vec::from_iter(
        polygons.iter().map(|it| it.orient(Direction::Default)),
    ))
}

fn middle(edge: &Line) -> Coord {
    (edge.start + edge.end) / 2.0
}

/// How far the rounding of an overlay can move an edge.
fn tolerance(shapes: &[&Shape]) -> f64 {
    let extents = || shapes.iter().filter_map(|shape| shape.extent());
    let span = |axis: usize| {
        extents().map(|it| it[axis + 2]).fold(f64::MIN, f64::max)
            - extents().map(|it| it[axis]).fold(f64::MAX, f64::min)
    };
    let magnitude = extents().flatten().map(f64::abs).fold(0.0, f64::max);
    span(0).max(span(1)).max(0.0) * 1e-8 + magnitude * 1e-15
}

/// Cuts edges where they meet the `cutters`. Returns the pieces without repeated ones, and the points at which the edges meet.
fn cut(lines: &Segments, cutters: &Segments, limits: &dyn Limits) -> Result<(Vec<Piece>, Vec<Coord>)> {
    let mut meetings: Vec<Vec<Line>> = vec![Vec::new(); lines.edges.len()];
    lines.pairs(cutters, 0.0, limits, &mut |i, j| {
        // The point must not depend on the order of the edges, so that both shapes get the same vertex.
        let mut pair = [lines.edges[i], cutters.edges[j]];
        pair.sort_by_key(|edge| [key(edge.start), key(edge.end)]);
        meetings[i].extend(match pair {
            [point, edge] | [edge, point] if point.start == point.end => {
                edge.intersects(&point.start).then_some(point)
            }
            [a, b] => line_intersection(a, b).map(|meeting| match meeting {
                LineIntersection::SinglePoint { intersection, .. } => Line::new(intersection, intersection),
                LineIntersection::Collinear { intersection } => intersection,
            }),
        });
        Ok(ControlFlow::Continue(0.0))
    })?;
    // The parts of each edge that an earlier edge runs along too.
    let mut repeats: Vec<Vec<Line>> = vec![Vec::new(); lines.edges.len()];
    lines.pairs(lines, 0.0, limits, &mut |i, j| {
        let meeting = (j < i).then(|| line_intersection(lines.edges[i], lines.edges[j]));
        if let Some(LineIntersection::Collinear { intersection }) = meeting.flatten() {
            repeats[i].push(intersection);
        }
        Ok(ControlFlow::Continue(0.0))
    })?;
    let (mut pieces, mut crossings) = (Vec::new(), Vec::new());
    for (position, (edge, meetings)) in lines.edges.iter().zip(meetings).enumerate() {
        let repeats = &repeats[position];
        limits.work((meetings.len() + repeats.len()).pow(2))?;
        let along =
            |point: Coord| (point.x - edge.start.x) * edge.dx() + (point.y - edge.start.y) * edge.dy();
        let mut cuts = Vec::from_iter(meetings.iter().flat_map(|it| [it.start, it.end]));
        cuts.dedup();
        crossings.extend(&cuts);
        cuts.extend(repeats.iter().chain([edge]).flat_map(|it| [it.start, it.end]));
        cuts.sort_by(|a, b| along(*a).total_cmp(&along(*b)));
        cuts.dedup();
        for ends in cuts.windows(2) {
            let edge = Line::new(ends[0], ends[1]);
            let at = along(middle(&edge));
            let covers = |it: &Line| (along(it.start) < at) != (along(it.end) < at);
            let is_on_edge = meetings.iter().any(covers);
            pieces.extend((!repeats.iter().any(covers)).then_some(Piece {
                edge,
                position,
                is_on_edge,
            }));
        }
    }
    Ok((pieces, crossings))
}

/// A value by which vertices can be sorted and compared.
pub(crate) fn key(vertex: Coord) -> [u64; 2] {
    [vertex.x + 0.0, vertex.y + 0.0].map(f64::to_bits)
}

/// Makes a geometry of the simplest type. It leaves out the edges and points that another part covers.
fn assemble(
    areas: MultiPolygon,
    edges: Vec<Line>,
    mut points: Vec<Coord>,
    tolerance: f64,
    limits: &dyn Limits,
) -> Result<Option<Geometry>> {
    let covering = Parts {
        polygons: areas.iter().collect(),
        ..Parts::default()
    };
    let mut outline = Segments::of(covering.paths()).edges;
    let is_covered = |point: Coord, outline: &[Line]| {
        limits.work(4 * outline.len())?;
        Ok(outline.iter().any(|edge| to_edge(point, edge) <= tolerance)
            || is_in_area(point, &covering, limits)?)
    };
    let mut kept = Vec::new();
    for edge in edges {
        if !is_covered(middle(&edge), &outline)? {
            kept.push(edge);
        }
    }
    outline.extend(&kept);
    points.sort_by(|a, b| a.x.total_cmp(&b.x).then(a.y.total_cmp(&b.y)));
    points.dedup();
    let mut members = Vec::new();
    for point in points {
        if !is_covered(point, &outline)? {
            members.push(Geometry::from(Point(point)));
        }
    }
    members.extend(joined(&kept).into_iter().map(Geometry::from));
    members.extend(areas.into_iter().map(Geometry::from));
    Ok(match members.len() {
        0 | 1 => members.pop(),
        _ => Some(collected(members)),
    })
}

/// Joins consecutive edges into lines. A line ends where a third edge meets it.
fn joined(edges: &[Line]) -> Vec<LineString> {
    let mut degrees = BTreeMap::<_, usize>::new();
    for end in edges.iter().flat_map(|edge| [edge.start, edge.end]) {
        *degrees.entry(key(end)).or_default() += 1;
    }
    let mut lines: Vec<LineString> = Vec::new();
    for edge in edges {
        match lines.last_mut() {
            Some(line) if line.0.last() == Some(&edge.start) && degrees[&key(edge.start)] == 2 => {
                line.0.push(edge.end)
            }
            _ => lines.push((*edge).into()),
        }
    }
    lines
}

/// A multi form if all members have one simple type, and otherwise a collection.
pub(crate) fn collected(members: Vec<Geometry>) -> Geometry {
    let multis = [Kind::MultiPoint, Kind::MultiLineString, Kind::MultiPolygon];
    let fits = |multi: &Kind| {
        members
            .iter()
            .all(|member| Some(Kind::of(member)) == multi.member())
    };
    multis
        .into_iter()
        .find(fits)
        .unwrap_or(Kind::GeometryCollection)
        .collect(members)
}
