//! Shapes that are made from numbers or from other shapes.

use crate::globe::Cap;
use crate::measure::{GEODESIC_STEPS, to_edge};
use crate::overlay::{collected, united};
use crate::segments::{self, Segments};
use crate::shape::{self, Kind, Shape, Space, WGS84};
use crate::{Limits, Result, refused};
use geo::buffer::{BufferStyle, LineCap, LineJoin};
use geo::orient::Direction;
use geo::{
    Bearing, Buffer, Centroid, ConvexHull, Coord, CoordsIter, Destination, Distance, Geodesic, Geometry,
    Line, LineString, MapCoords, MultiPoint, MultiPolygon, Orient, Point, Polygon,
};
use std::f64::consts::{FRAC_PI_2, PI};
use std::ops::ControlFlow;

/// Web Mercator, and the radius of its sphere.
const MERCATOR: i32 = 3857;
const MERCATOR_RADIUS: f64 = 6_378_137.0;

/// LIMIT: the pairs of edges whose buffers overlap. The outlines of each pair may cross.
const BUFFER_PAIRS_MAX: usize = 1_000_000;

/// LIMIT: the metres from the middle of a geography to the edge of its buffer. The error of the projection is
/// 0.4 % there.
const BUFFER_METRES_MAX: f64 = 1_000_000.0;

impl Shape {
    /// A point without an SRID.
    pub fn point(x: f64, y: f64) -> Result<Shape> {
        Shape::new(Point(shape::vertex(x, y)?).into(), 0)
    }

    /// The rectangle `[x_min, y_min, x_max, y_max]`, without an SRID.
    pub fn rectangle([x0, y0, x1, y1]: [f64; 4]) -> Result<Shape> {
        let corners = [(x0, y0), (x0, y1), (x1, y1), (x1, y0), (x0, y0)];
        let ring = corners.into_iter().map(|(x, y)| shape::vertex(x, y));
        Shape::new(shape::polygon(vec![ring.collect::<Result<_>>()?])?, 0)
    }

    /// A multi form or a collection of the shapes. `None` if there are none.
    pub fn collection(shapes: &[Shape]) -> Result<Option<Shape>> {
        Shape::combined(shapes, || {
            Ok(collected(shapes.iter().map(|it| it.geometry.clone()).collect()))
        })
    }

    /// The line through points and lines. `None` if there are no shapes.
    pub fn line_through(shapes: &[Shape]) -> Result<Option<Shape>> {
        Shape::combined(shapes, || {
            let mut vertices = Vec::new();
            for shape in shapes.iter().filter(|shape| !shape.is_empty()) {
                let is_joint = match &shape.geometry {
                    Geometry::Point(_) | Geometry::MultiPoint(_) => false,
                    Geometry::LineString(line) => line.0.first() == vertices.last(),
                    _ => return Err(refused("a line can be made only of points and lines")),
                };
                vertices.extend(shape.geometry.coords_iter().skip(is_joint.into()));
            }
            shape::line(vertices)
        })
    }

    fn combined(shapes: &[Shape], geometry: impl FnOnce() -> Result<Geometry>) -> Result<Option<Shape>> {
        let Some(first) = shapes.first() else {
            return Ok(None);
        };
        for shape in shapes {
            shape.check_plane().and(first.common_space(shape))?;
        }
        Shape::new(geometry()?, first.srid).map(Some)
    }

    /// Its bounding box, which is a point or a line if it has no area.
    pub fn envelope(&self) -> Result<Shape> {
        self.check_plane()?;
        Ok(self.with(match self.extent() {
            None => self.geometry.clone(),
            Some([x0, y0, x1, y1]) if x0 == x1 && y0 == y1 => Point::new(x0, y0).into(),
            Some([x0, y0, x1, y1]) if x0 == x1 || y0 == y1 => {
                LineString::from(vec![(x0, y0), (x1, y1)]).into()
            }
            Some(extent) => Shape::rectangle(extent)?.geometry,
        }))
    }

    /// The centre of mass of its parts of the highest dimension.
    pub fn centroid(&self) -> Result<Shape> {
        self.check_plane()?;
        let centroid = self.geometry.centroid().filter(|_| !self.is_empty());
        Ok(self.with(centroid.map_or_else(|| Kind::Point.empty(), Geometry::from)))
    }

    /// The smallest convex shape that holds it.
    pub fn convex_hull(&self, limits: &dyn Limits) -> Result<Shape> {
        self.check_plane()?;
        if self.is_empty() {
            return Ok(self.clone());
        }
        limits.work(50 * self.vertices())?;
        let hull = MultiPoint::from_iter(self.geometry.coords_iter()).convex_hull();
        let mut corners = hull.exterior().0.clone();
        corners.dedup();
        Ok(match corners[..] {
            [only] => self.with(Point(only)),
            [start, end] | [start, end, _] => self.with(LineString(vec![start, end])),
            _ => self.with(hull.orient(Direction::Reversed)),
        })
    }

    /// Converts between the SRIDs 4326 and 3857.
    pub fn transformed(&self, srid: i64) -> Result<Shape> {
        self.check_plane()?;
        let convert: fn(Coord) -> Coord = match (self.srid, i32::try_from(srid)) {
            (0, _) => return Err(refused("the geometry has no SRID; give it one with ST_SetSRID")),
            (from, Ok(to)) if from == to => return Ok(self.clone()),
            (WGS84, Ok(MERCATOR)) => {
                self.check_degrees()?;
                if self.geometry.coords_iter().any(|it| it.y.abs() == 90.0) {
                    return Err(refused("the SRID 3857 has no place for a pole"));
                }
                |it| Coord::from((it.x.to_radians(), it.y.to_radians().tan().asinh())) * MERCATOR_RADIUS
            }
            (MERCATOR, Ok(WGS84)) => |it| {
                let Coord { x, y } = it / MERCATOR_RADIUS;
                let x = if x.abs() > PI + 1e-12 {
                    (x + PI).rem_euclid(2.0 * PI) - PI
                } else {
                    x.clamp(-PI, PI)
                };
                Coord::from((x.to_degrees(), y.sinh().atan().to_degrees()))
            },
            (from, _) => {
                return Err(refused(format_args!(
                    "only the SRIDs 4326 and 3857 can be converted, not {from} to {srid}"
                )));
            }
        };
        self.with(self.geometry.map_coords(convert)).with_srid(srid)
    }

    /// Drops the vertices that are within `tolerance` of the rest, by the algorithm of Douglas and Peucker.
    /// `None` if no line or ring remains.
    pub fn simplified(&self, tolerance: f64, limits: &dyn Limits) -> Result<Option<Shape>> {
        self.check_plane()?;
        let geometry = simplified(&self.geometry, tolerance.abs(), limits)?;
        Ok((self.is_empty() || !shape::is_empty(&geometry)).then(|| self.with(geometry)))
    }

    /// The points within `distance`, with `segments` edges for a quarter of a circle.
    pub fn buffer(&self, distance: f64, segments: i64, limits: &dyn Limits) -> Result<Shape> {
        shape::vertex(distance, 0.0)?;
        if !(1..=50).contains(&segments) {
            return Err(refused("a quarter of a circle must have 1 to 50 segments"));
        }
        if self.is_empty() {
            return Ok(self.with(Kind::Polygon.empty()));
        }
        if self.space == Space::Globe {
            return self.buffer_on_globe(distance, segments, limits);
        }
        // Details that the buffer would hide cause most crossings.
        let smooth = self.with(thinned(&self.geometry, distance.abs() / 1000.0, limits)?);
        smooth.admit_buffer(distance, segments as usize, limits)?;
        // The margin keeps a rounding error from adding a segment.
        let angle = FRAC_PI_2 / segments as f64 * (1.0 + 1e-12);
        let style = || {
            BufferStyle::new(distance)
                .line_join(LineJoin::Round(angle))
                .line_cap(LineCap::Round(angle))
        };
        let mut areas = Vec::new();
        let parts = smooth.parts();
        let points = parts.points.iter().map(|it| Geometry::from(**it));
        let lines = parts
            .lines
            .iter()
            .map(|it| match it.0.iter().all(|vertex| *vertex == it.0[0]) {
                true => Point(it.0[0]).into(),
                false => Geometry::from((*it).clone()),
            });
        for part in points
            .chain(lines)
            .chain(parts.polygons.iter().map(|it| (*it).clone().into()))
        {
            limits.work(2000 * part.coords_count())?;
            areas.extend(part.buffer_with_style(style()));
        }
        if areas.len() > 1 {
            MultiPolygon(areas) = united(&Vec::from_iter(&areas));
        }
        Ok(match areas.len() {
            0 | 1 => self.with(areas.pop().unwrap_or_else(Polygon::empty)),
            _ => self.with(MultiPolygon(areas)),
        })
    }

    fn admit_buffer(&self, distance: f64, segments: usize, limits: &dyn Limits) -> Result<()> {
        segments::admit(&[self], limits)?;
        let (edges, reach, mut pairs) = (Segments::of(self.parts().paths()), 2.0 * distance.abs(), 0);
        let is_too_complex = edges.pairs(&edges, reach, limits, &mut |i, j| {
            pairs += usize::from(i < j);
            Ok(if pairs > BUFFER_PAIRS_MAX {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(reach)
            })
        })?;
        match is_too_complex {
            true => Err(refused(
                "the geometry has too many details for a buffer of this width; simplify it first",
            )),
            false => limits.hold(64 * pairs + 200 * segments * self.vertices()),
        }
    }

    /// Makes the buffer on a map that keeps the distances from the middle of the shape.
    fn buffer_on_globe(&self, metres: f64, segments: i64, limits: &dyn Limits) -> Result<Shape> {
        let cap = Cap::of(&self.geometry);
        if cap.radius * MERCATOR_RADIUS + metres.max(0.0) > BUFFER_METRES_MAX {
            return Err(refused(
                "the buffer of a geography must fit into a circle with a radius of 1,000 km",
            ));
        }
        let centre = cap.centre.degrees();
        let flat = self.geometry.try_map_coords(|it| {
            limits.work(2 * GEODESIC_STEPS)?;
            let bearing = Geodesic.bearing(centre, it.into()).to_radians();
            Ok(Coord::from(bearing.sin_cos()) * Geodesic.distance(centre, Point(it)))
        })?;
        let buffer = Shape::new(flat, 0)?.buffer(metres, segments, limits)?;
        let round = buffer.geometry.try_map_coords(|it| {
            limits.work(GEODESIC_STEPS)?;
            Ok(Geodesic
                .destination(centre, it.x.atan2(it.y).to_degrees(), it.x.hypot(it.y))
                .0)
        })?;
        Ok(self.with(round))
    }
}

/// Simplifies a geometry, unless that would drop a part of it.
fn thinned(geometry: &Geometry, tolerance: f64, limits: &dyn Limits) -> Result<Geometry> {
    let paths = |geometry: &Geometry| Shape::new(geometry.clone(), 0).map(|it| it.parts().paths().count());
    let simple = simplified(geometry, tolerance, limits)?;
    Ok(if paths(&simple)? == paths(geometry)? {
        simple
    } else {
        geometry.clone()
    })
}

fn simplified(geometry: &Geometry, tolerance: f64, limits: &dyn Limits) -> Result<Geometry> {
    let kind = Kind::of(geometry);
    match geometry {
        Geometry::Point(_) => Ok(geometry.clone()),
        Geometry::LineString(line) => match douglas_peucker(&line.0, tolerance, limits)? {
            kept if kept.len() == 2 && kept[0] == kept[1] => Ok(kind.empty()),
            kept => shape::line(kept),
        },
        Geometry::Polygon(polygon) => {
            let rings = shape::rings(polygon).map(|ring| douglas_peucker(&ring.0, tolerance, limits));
            let mut rings = rings.collect::<Result<Vec<_>>>()?;
            let has_shell = rings.first().is_some_and(|shell| shell.len() >= 4);
            rings.retain(|ring| has_shell && ring.len() >= 4);
            shape::polygon(rings)
        }
        _ => {
            let members = shape::members(geometry)
                .into_iter()
                .map(|it| simplified(&it, tolerance, limits));
            Ok(kind.collect(members.collect::<Result<_>>()?))
        }
    }
}

/// Unlike the version in `geo`, this one does not recurse and can be interrupted.
fn douglas_peucker(path: &[Coord], tolerance: f64, limits: &dyn Limits) -> Result<Vec<Coord>> {
    let mut kept = Vec::from_iter(path.first().copied());
    let (mut start, mut ends) = (0, Vec::from_iter(path.len().checked_sub(1)));
    while let Some(&end) = ends.last() {
        limits.work(4 * (end - start))?;
        let chord = Line::new(path[start], path[end]);
        let distances = (start + 1..end).rev().map(|it| (it, to_edge(path[it], &chord)));
        match distances.max_by(|a, b| a.1.total_cmp(&b.1)) {
            Some((farthest, distance)) if distance > tolerance => ends.push(farthest),
            _ => {
                kept.push(path[end]);
                start = end;
                ends.pop();
            }
        }
    }
    Ok(kept)
}
