//! Distances between geographies, whose edges are arcs of great circles.
//!
//! The nearest points of two shapes are found on a sphere. Their distance is then measured on the WGS 84
//! spheroid, as PostGIS does it.

use crate::measure::GEODESIC_STEPS;
use crate::segments::edges;
use crate::shape::Shape;
use crate::{Limits, Result, refused};
use geo::coordinate_position::CoordPos;
use geo::{Coord, CoordinatePosition, CoordsIter, Distance, Geodesic, Geometry, MapCoords, Point, Polygon};

/// The mean radius of the WGS 84 spheroid.
const RADIUS: f64 = 6_371_008.771_415_059;

/// A direction from the centre of the earth.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Vector([f64; 3]);

impl Vector {
    pub(crate) fn of(degrees: Coord) -> Vector {
        let (sin_x, cos_x) = degrees.x.to_radians().sin_cos();
        let (sin_y, cos_y) = degrees.y.to_radians().sin_cos();
        Vector([cos_y * cos_x, cos_y * sin_x, sin_y])
    }

    pub(crate) fn degrees(self) -> Point {
        let [x, y, z] = self.0;
        Point::new(y.atan2(x).to_degrees(), z.atan2(x.hypot(y)).to_degrees())
    }

    fn dot(self, other: Vector) -> f64 {
        self.0[0] * other.0[0] + self.0[1] * other.0[1] + self.0[2] * other.0[2]
    }

    fn cross(self, other: Vector) -> Vector {
        let ([a, b, c], [x, y, z]) = (self.0, other.0);
        Vector([b * z - c * y, c * x - a * z, a * y - b * x])
    }

    fn plus(self, factor: f64, other: Vector) -> Vector {
        Vector(std::array::from_fn(|axis| self.0[axis] + factor * other.0[axis]))
    }

    fn unit(self) -> Option<Vector> {
        let length = self.dot(self).sqrt();
        (length > 1e-15).then(|| Vector(self.0.map(|it| it / length)))
    }

    /// The square of the straight distance, which is exact for near points.
    fn chord(self, other: Vector) -> f64 {
        let difference = self.plus(-1.0, other);
        difference.dot(difference)
    }

    /// The angle in radians.
    pub(crate) fn angle(self, other: Vector) -> f64 {
        let sum = self.plus(1.0, other);
        2.0 * self.chord(other).sqrt().atan2(sum.dot(sum).sqrt())
    }
}

/// A circle around all vertices of a shape. It holds the whole shape if it is smaller than a hemisphere.
pub(crate) struct Cap {
    pub(crate) centre: Vector,
    /// In radians.
    pub(crate) radius: f64,
}

impl Cap {
    pub(crate) fn around(vertices: &[Vector]) -> Cap {
        let middle = Vector(std::array::from_fn(|axis| {
            let values = || vertices.iter().map(|vertex| vertex.0[axis]);
            values().fold(1.0, f64::min) + values().fold(-1.0, f64::max)
        }));
        let centre = middle.unit().unwrap_or(Vector([0.0, 0.0, 1.0]));
        Cap {
            centre,
            radius: vertices.iter().map(|it| it.angle(centre)).fold(0.0, f64::max),
        }
    }

    pub(crate) fn of(geometry: &Geometry) -> Cap {
        Cap::around(&Vec::from_iter(geometry.coords_iter().map(Vector::of)))
    }

    pub(crate) fn is_convex(&self) -> bool {
        self.radius < 89_f64.to_radians()
    }
}

struct Arc {
    start: Vector,
    end: Vector,
    /// The axis of its great circle, unless it is a point.
    normal: Option<Vector>,
}

impl Arc {
    fn new([start, end]: [Vector; 2]) -> Result<Arc> {
        // Unlike `start × end`, this is accurate for a short edge.
        let normal = start.cross(end.plus(-1.0, start)).unit();
        match normal.is_none() && start.dot(end) < 0.0 {
            true => Err(refused(
                "an edge of a geography cannot join opposite points of the globe",
            )),
            false => Ok(Arc { start, end, normal }),
        }
    }

    /// Whether a point of the great circle is on the arc.
    fn spans(&self, normal: Vector, point: Vector) -> bool {
        self.start.cross(point).dot(normal) >= 0.0 && point.cross(self.end).dot(normal) >= 0.0
    }

    fn nearest(&self, to: Vector) -> Vector {
        let inner = self.normal.and_then(|normal| {
            let projected = to.plus(-normal.dot(to), normal).unit();
            projected.filter(|point| self.spans(normal, *point))
        });
        inner.unwrap_or(if self.start.chord(to) <= self.end.chord(to) {
            self.start
        } else {
            self.end
        })
    }

    fn crosses(&self, other: &Arc) -> bool {
        let Some((own, theirs)) = self.normal.zip(other.normal) else {
            return false;
        };
        let side = own.dot(other.end);
        let sides = [
            -own.dot(other.start),
            theirs.dot(self.start),
            -theirs.dot(self.end),
        ];
        // Arcs of one circle have rounding errors as their sides. If they overlap, an end of one is on the other.
        side.abs() > 1e-15 && sides.iter().all(|it| it * side.signum() > 1e-15)
    }
}

/// The distance in metres on the spheroid. Neither shape is empty.
pub(crate) fn distance(a: &Shape, b: &Shape, limits: &dyn Limits) -> Result<f64> {
    limits.work(GEODESIC_STEPS)?;
    if let (Geometry::Point(a), Geometry::Point(b)) = (&a.geometry, &b.geometry) {
        return Ok(Geodesic.distance(*a, *b));
    }
    Ok(nearest(a, b, limits)?.map_or(0.0, |[a, b]| Geodesic.distance(a.degrees(), b.degrees())))
}

pub(crate) fn distance_on_sphere(a: &Shape, b: &Shape, limits: &dyn Limits) -> Result<f64> {
    Ok(nearest(a, b, limits)?.map_or(0.0, |[a, b]| RADIUS * a.angle(b)))
}

/// The nearest points, or `None` if the shapes intersect.
fn nearest(a: &Shape, b: &Shape, limits: &dyn Limits) -> Result<Option<[Vector; 2]>> {
    if holds_part(a, b, limits)? || holds_part(b, a, limits)? {
        return Ok(None);
    }
    let (own, theirs) = (arcs(a, limits)?, arcs(b, limits)?);
    let (mut best, mut least) = (None, f64::INFINITY);
    for a in &own {
        limits.work(20 * theirs.len())?;
        for b in &theirs {
            if a.crosses(b) {
                return Ok(None);
            }
            for (end, arc) in [(a.start, b), (a.end, b), (b.start, a), (b.end, a)] {
                let point = arc.nearest(end);
                if point.chord(end) < least {
                    (best, least) = (Some([end, point]), point.chord(end));
                }
            }
        }
    }
    Ok(best.filter(|_| least > 1e-30))
}

fn arcs(shape: &Shape, limits: &dyn Limits) -> Result<Vec<Arc>> {
    limits.work(30 * shape.vertices())?;
    limits.hold(shape.vertices() * size_of::<Arc>())?;
    let mut arcs = Vec::new();
    for path in shape.parts().paths() {
        for edge in edges(&Vec::from_iter(path.iter().copied().map(Vector::of))) {
            arcs.push(Arc::new(edge)?);
        }
    }
    Ok(arcs)
}

/// Whether a polygon of `outer` holds the first vertex of a part of `inner`.
fn holds_part(outer: &Shape, inner: &Shape, limits: &dyn Limits) -> Result<bool> {
    for polygon in outer.parts().polygons {
        limits.work(60 * polygon.coords_count())?;
        let cap = Cap::around(&Vec::from_iter(polygon.exterior_coords_iter().map(Vector::of)));
        if !cap.is_convex() {
            return Err(refused("a polygon of a geography must fit into a hemisphere"));
        }
        // The gnomonic projection turns great circles into straight lines.
        let axis = Vector(if cap.centre.0[2].abs() < 0.9 {
            [0.0, 0.0, 1.0]
        } else {
            [1.0, 0.0, 0.0]
        });
        let east = axis.cross(cap.centre);
        let north = cap.centre.cross(east);
        let project = |it: Vector| Coord::from((it.dot(east), it.dot(north))) / it.dot(cap.centre);
        let flat: Polygon = polygon.map_coords(|it| project(Vector::of(it)));
        for path in inner.parts().paths() {
            limits.work(30 + flat.coords_count())?;
            let point = Vector::of(path[0]);
            if point.angle(cap.centre) <= cap.radius
                && flat.coordinate_position(&project(point)) != CoordPos::Outside
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
