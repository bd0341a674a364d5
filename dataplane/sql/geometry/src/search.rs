//! What a spatial index needs: the box of each shape, and the least distance from a [`Target`] to a box.

use crate::globe::{Cap, Vector};
use crate::segments::edges;
use crate::shape::{Shape, Space};
use crate::{Limits, Result};
use geo::Coord;

/// A box, as `[x_min, y_min, x_max, y_max]`.
pub type Bounds = [f64; 4];

/// The smallest radius of curvature of the WGS 84 spheroid, rounded down.
const LEAST_RADIUS: f64 = 6_335_000.0;

impl Shape {
    /// A box that holds the shape on the plane, and also on the globe if its coordinates can be degrees.
    ///
    /// Indexes store these boxes. A later release may return smaller ones, but must not need larger ones.
    pub fn bounds(&self) -> Option<Bounds> {
        let mut bounds = self.extent()?;
        if self.dimension() == 0 || self.check_degrees().is_err() {
            return Some(bounds);
        }
        let parts = self.parts();
        for [start, end] in parts.paths().flat_map(edges) {
            let span = (end.x - start.x).abs();
            // Such an edge crosses the antimeridian or a pole, and its ring may enclose a pole.
            if span >= 180.0 {
                return Some([-180.0, -90.0, 180.0, 90.0]);
            }
            // An arc bulges towards the nearer pole.
            let bulged = |y: f64| {
                (y.to_radians().tan() / (span / 2.0).to_radians().cos())
                    .atan()
                    .to_degrees()
            };
            bounds[1] = bounds[1].min(bulged(start.y.min(end.y)));
            bounds[3] = bounds[3].max(bulged(start.y.max(end.y)));
        }
        Some(bounds)
    }
}

/// The shape from which a search measures.
pub struct Target {
    shape: Shape,
    outline: Outline,
}

enum Outline {
    Plane(Bounds),
    Globe(Cap),
}

impl Target {
    /// Prepares a search among shapes like `sample`. `None` if the shape is empty.
    pub fn new(shape: Shape, sample: &Shape) -> Result<Option<Target>> {
        let space = shape.common_space(sample)?;
        let outline = shape.extent().map(|extent| match space {
            Space::Plane => Outline::Plane(extent),
            Space::Globe => Outline::Globe(Cap::of(&shape.geometry)),
        });
        Ok(outline.map(|outline| Target { shape, outline }))
    }

    /// The distance to a shape, unless that is empty.
    pub fn distance(&self, other: &Shape, limits: &dyn Limits) -> Result<Option<f64>> {
        if matches!(self.outline, Outline::Plane(_)) != (self.shape.common_space(other)? == Space::Plane) {
            return Err(crate::refused(
                "the column has both geometries and geographies; search it with a geography",
            ));
        }
        self.shape.distance(other, limits)
    }

    /// No shape with these [`Shape::bounds`] is nearer than this.
    pub fn least_distance(&self, [x0, y0, x1, y1]: Bounds) -> f64 {
        let cap = match &self.outline {
            Outline::Plane(own) => {
                let x = (x0 - own[2]).max(own[0] - x1).max(0.0);
                let y = (y0 - own[3]).max(own[1] - y1).max(0.0);
                return (x * x + y * y).sqrt() * (1.0 - 1e-12);
            }
            Outline::Globe(cap) if cap.is_convex() => cap,
            Outline::Globe(_) => return 0.0,
        };
        let Coord { x, y } = cap.centre.degrees().0;
        let (y0, y1) = (y0.clamp(-90.0, 90.0), y1.clamp(-90.0, 90.0));
        let angle = if (x0..=x1).contains(&x) {
            (y0 - y).max(y - y1).max(0.0).to_radians()
        } else {
            // The nearest point is on the nearer meridian: where a great circle meets it squarely, or at a corner.
            let apart = |edge: f64| 180.0 - ((edge - x).rem_euclid(360.0) - 180.0).abs();
            let span = apart(x0).min(apart(x1));
            let to = |latitude: f64| Vector::of(Coord::from((x + span, latitude))).angle(cap.centre);
            match span < 90.0 {
                true => to((y.to_radians().tan() / span.to_radians().cos())
                    .atan()
                    .to_degrees()
                    .clamp(y0, y1)),
                false => to(y0).min(to(y1)),
            }
        };
        (angle - cap.radius - 1e-14).max(0.0) * LEAST_RADIUS
    }
}
