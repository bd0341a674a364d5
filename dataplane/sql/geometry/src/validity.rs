//! The OGC's rules for valid geometries. The check in `geo` takes quadratic time, and misses an interior that
//! holes cut apart.

use crate::overlay::key;
use crate::segments::{self, Segments};
use crate::shape::{self, Kind, Shape};
use crate::{Limits, Result};
use geo::bool_ops::FillRule;
use geo::coordinate_position::{CoordPos, coord_pos_relative_to_ring};
use geo::line_intersection::{LineIntersection, line_intersection};
use geo::{BooleanOps, Geometry, Line, LineString, MultiPolygon, OpType, Point, Polygon};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

impl Shape {
    /// Whether it follows the OGC's rules. Relations and overlays are defined only for such shapes.
    pub fn is_valid(&self, limits: &dyn Limits) -> Result<bool> {
        self.check_plane()?;
        match &self.geometry {
            _ if self.is_empty() => Ok(true),
            Geometry::Point(_) | Geometry::MultiPoint(_) => Ok(true),
            Geometry::LineString(line) => Ok(line.coords().any(|it| *it != line.0[0])),
            Geometry::Polygon(polygon) => is_valid_polygon(polygon, limits),
            _ => {
                let members = self.members();
                for (position, member) in members.iter().enumerate() {
                    if !member.is_valid(limits)? {
                        return Ok(false);
                    }
                    for earlier in members[..position]
                        .iter()
                        .filter(|_| self.kind() == Kind::MultiPolygon)
                    {
                        limits.work(member.vertices() + earlier.vertices())?;
                        // Polygons may have only points in common.
                        if member.intersects(earlier, limits)?
                            && !member.matches(earlier, "F***0****", limits)?
                        {
                            return Ok(false);
                        }
                    }
                }
                Ok(true)
            }
        }
    }

    /// A valid shape in its place. An area is what lies within an odd number of its rings.
    pub fn made_valid(&self, limits: &dyn Limits) -> Result<Shape> {
        Ok(match &self.geometry {
            _ if self.is_valid(limits)? => self.clone(),
            Geometry::LineString(line) => self.with(Point(line.0[0])),
            Geometry::Polygon(_) | Geometry::MultiPolygon(_) => {
                segments::admit(&[self], limits)?;
                let areas = MultiPolygon::from_iter(self.parts().polygons.into_iter().cloned());
                let mut areas =
                    areas.boolean_op_with_fill_rule(&MultiPolygon::empty(), OpType::Union, FillRule::EvenOdd);
                match areas.0.len() {
                    0 | 1 if self.kind() == Kind::Polygon => {
                        self.with(areas.0.pop().unwrap_or_else(Polygon::empty))
                    }
                    _ => self.with(areas),
                }
            }
            _ => {
                let members = self
                    .members()
                    .into_iter()
                    .map(|member| Ok(member.made_valid(limits)?.geometry));
                self.with(Kind::GeometryCollection.collect(members.collect::<Result<_>>()?))
            }
        })
    }
}

fn is_valid_polygon(polygon: &Polygon, limits: &dyn Limits) -> Result<bool> {
    let rings = Vec::from_iter(shape::rings(polygon));
    let Some(touches) = touches(&rings, limits)? else {
        return Ok(false);
    };
    // Rings and the points at which they touch form a graph. A cycle in it encloses a part of the interior.
    let (mut parents, mut points) = (Vec::from_iter(0..rings.len()), BTreeMap::new());
    for (ring, point) in touches {
        let first = *points.entry(point).or_insert(ring);
        let [a, b] = [first, ring].map(|mut it| {
            while parents[it] != it {
                parents[it] = parents[parents[it]];
                it = parents[it];
            }
            it
        });
        if a == b && first != ring {
            return Ok(false);
        }
        parents[a] = b;
    }
    for (position, hole) in rings.iter().enumerate().skip(1) {
        for (other, ring) in rings.iter().enumerate().filter(|(other, _)| *other != position) {
            limits.work(ring.0.len())?;
            let mut places = hole.coords().map(|it| coord_pos_relative_to_ring(*it, ring));
            let is_inside = places.find(|it| *it != CoordPos::OnBoundary) == Some(CoordPos::Inside);
            if is_inside != (other == 0) {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Each ring with the points at which it touches another.
type Touches = BTreeSet<(usize, [u64; 2])>;

/// `None` if rings cross, or one touches itself.
fn touches(rings: &[&LineString], limits: &dyn Limits) -> Result<Option<Touches>> {
    let (mut edges, mut owners, mut lengths) = (Vec::new(), Vec::new(), Vec::new());
    for (number, ring) in rings.iter().enumerate() {
        let before = edges.len();
        edges.extend(ring.lines().filter(|edge: &Line| edge.start != edge.end));
        owners.resize(edges.len(), number);
        lengths.push(edges.len() - before);
    }
    let (segments, mut touches) = (Segments::new(edges), BTreeSet::new());
    let is_broken = segments.pairs(&segments, 0.0, limits, &mut |i, j| {
        let meeting = (i < j).then(|| line_intersection(segments.edges[i], segments.edges[j]));
        match meeting.flatten() {
            None => {}
            Some(LineIntersection::SinglePoint {
                intersection,
                is_proper: false,
            }) => {
                if owners[i] != owners[j] {
                    touches.extend([owners[i], owners[j]].map(|ring| (ring, key(intersection))));
                } else if j - i != 1 && j - i != lengths[owners[i]] - 1 {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Some(_) => return Ok(ControlFlow::Break(())),
        }
        Ok(ControlFlow::Continue(0.0))
    })?;
    Ok((!is_broken && lengths.iter().all(|length| *length >= 3)).then_some(touches))
}
