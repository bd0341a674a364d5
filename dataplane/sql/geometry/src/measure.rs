//! Distance, length and area.

use crate::segments::Segments;
use crate::shape::{Shape, Space};
use crate::{Limits, Result, globe};
use geo::{
    Area, Coord, Distance, Euclidean, Geodesic, GeodesicArea, Geometry, Length, Line, LineString, Polygon,
};
use std::ops::ControlFlow;

/// The steps of one geodesic.
pub(crate) const GEODESIC_STEPS: usize = 500;

impl Shape {
    /// The shortest distance, in metres on the spheroid if either shape is a geography. `None` if one is empty.
    pub fn distance(&self, other: &Shape, limits: &dyn Limits) -> Result<Option<f64>> {
        let space = self.common_space(other)?;
        Ok(match (&self.geometry, &other.geometry) {
            _ if self.is_empty() || other.is_empty() => None,
            _ if space == Space::Globe => Some(globe::distance(self, other, limits)?),
            (Geometry::Point(a), Geometry::Point(b)) => Some(Euclidean.distance(a, b)),
            _ if self.intersects(other, limits)? => Some(0.0),
            _ => {
                let [a, b] = [self, other].map(|it| Segments::of(it.parts().paths()));
                let mut least = f64::INFINITY;
                a.pairs(&b, least, limits, &mut |i, j| {
                    let (a, b) = (&a.edges[i], &b.edges[j]);
                    let ends = [(a.start, b), (a.end, b), (b.start, a), (b.end, a)];
                    least = ends
                        .iter()
                        .fold(least, |least, (end, edge)| least.min(to_edge(*end, edge)));
                    Ok(ControlFlow::Continue(least))
                })?;
                Some(least)
            }
        })
    }

    /// The shortest distance in metres on a sphere. The coordinates must be degrees.
    pub fn distance_on_sphere(&self, other: &Shape, limits: &dyn Limits) -> Result<Option<f64>> {
        self.check_degrees().and(other.check_degrees())?;
        match self.is_empty() || other.is_empty() {
            true => Ok(None),
            false => globe::distance_on_sphere(self, other, limits).map(Some),
        }
    }

    /// The length of its lines. Polygons have none.
    pub fn length(&self, limits: &dyn Limits) -> Result<f64> {
        self.length_of(&self.parts().lines, limits)
    }

    /// The length of the rings of its polygons.
    pub fn perimeter(&self, limits: &dyn Limits) -> Result<f64> {
        self.length_of(&Vec::from_iter(self.parts().rings()), limits)
    }

    fn length_of(&self, lines: &[&LineString], limits: &dyn Limits) -> Result<f64> {
        lines
            .iter()
            .flat_map(|line| line.lines())
            .try_fold(0.0, |sum, edge| match self.space {
                Space::Plane => Ok(sum + Euclidean.length(&edge)),
                Space::Globe => limits.work(GEODESIC_STEPS).map(|()| sum + Geodesic.length(&edge)),
            })
    }

    /// The area of its polygons.
    pub fn area(&self, limits: &dyn Limits) -> Result<f64> {
        let of_ring = |ring: &LineString| {
            let polygon = Polygon::new(ring.clone(), Vec::new());
            match self.space {
                Space::Plane => Ok(polygon.unsigned_area()),
                Space::Globe => (limits.work(GEODESIC_STEPS * ring.0.len()))
                    .map(|()| polygon.geodesic_area_signed().abs()),
            }
        };
        let mut area = 0.0;
        for polygon in self.parts().polygons {
            area += of_ring(polygon.exterior())?;
            for hole in polygon.interiors() {
                area -= of_ring(hole)?;
            }
        }
        Ok(area)
    }
}

/// The distance from a point to an edge.
pub(crate) fn to_edge(point: Coord, edge: &Line) -> f64 {
    Euclidean.distance(point, edge)
}
