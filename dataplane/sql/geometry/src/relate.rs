//! The relations of the OGC between two shapes.

use crate::segments::{self, Segments};
use crate::shape::{Kind, Shape, Space};
use crate::{Limits, Result, globe, refused};
use geo::coordinate_position::CoordPos;
use geo::dimensions::Dimensions;
use geo::relate::IntersectionMatrix;
use geo::{CoordinatePosition, Geometry, Intersects, Relate};
use std::ops::ControlFlow;

/// PostGIS takes geographies that are at most so many metres apart for intersecting.
const TOUCHING_METRES: f64 = 1e-5;

/// A relation of one shape to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the OGC")]
pub enum Relation {
    Intersects,
    Disjoint,
    Contains,
    Within,
    Covers,
    CoveredBy,
    Touches,
    Crosses,
    Overlaps,
    Equals,
}

impl Shape {
    /// Whether this shape has the relation to the other.
    pub fn is_related(&self, relation: Relation, other: &Shape, limits: &dyn Limits) -> Result<bool> {
        use Relation::*;
        let space = self.common_space(other)?;
        let is_area = matches!(self.kind(), Kind::Polygon | Kind::MultiPolygon);
        match (relation, &other.geometry) {
            (Disjoint, _) => Ok(!self.is_related(Intersects, other, limits)?),
            (Within, _) => other.is_related(Contains, self, limits),
            (CoveredBy, _) => other.is_related(Covers, self, limits),
            _ if self.is_empty() || other.is_empty() => {
                Ok(relation == Equals && self.is_empty() == other.is_empty())
            }
            (Intersects, _) | (Covers, Geometry::Point(_)) => match space {
                Space::Plane => self.intersects(other, limits),
                Space::Globe => Ok(globe::distance(self, other, limits)? <= TOUCHING_METRES),
            },
            (Contains, Geometry::Point(point)) if is_area && space == Space::Plane => {
                limits.work(self.vertices())?;
                let mut polygons = self.parts().polygons.into_iter();
                Ok(polygons.any(|it| it.coordinate_position(&point.0) == CoordPos::Inside))
            }
            _ if space == Space::Plane && self.is_apart_from(other) => Ok(false),
            _ => {
                let matrix = self.matrix(other, limits)?;
                Ok(match relation {
                    Contains => matrix.is_contains(),
                    Covers => matrix.is_covers(),
                    Touches => matrix.is_touches(),
                    Crosses => matrix.is_crosses(),
                    Overlaps => matrix.is_overlaps(),
                    _ => matrix.is_equal_topo(),
                })
            }
        }
    }

    /// The nine characters of the DE-9IM matrix.
    pub fn relate(&self, other: &Shape, limits: &dyn Limits) -> Result<String> {
        let matrix = self.matrix(other, limits)?;
        let places = [CoordPos::Inside, CoordPos::OnBoundary, CoordPos::Outside];
        let cells = places
            .iter()
            .flat_map(|own| places.map(|theirs| matrix.get(*own, theirs)));
        let symbols = cells.map(|cell| match cell {
            Dimensions::Empty => 'F',
            Dimensions::ZeroDimensional => '0',
            Dimensions::OneDimensional => '1',
            Dimensions::TwoDimensional => '2',
        });
        Ok(symbols.collect())
    }

    /// Whether the DE-9IM matrix matches a pattern such as `T*F**F***`.
    pub fn matches(&self, other: &Shape, pattern: &str, limits: &dyn Limits) -> Result<bool> {
        if pattern.len() != 9 || !pattern.bytes().all(|it| b"TFtf012*".contains(&it)) {
            return Err(refused(
                "a pattern must have nine of the characters T, F, 0, 1, 2 and *",
            ));
        }
        let fits =
            |(wanted, cell): (char, char)| wanted == '*' || wanted == cell || (wanted == 'T' && cell != 'F');
        Ok(pattern
            .to_ascii_uppercase()
            .chars()
            .zip(self.relate(other, limits)?.chars())
            .all(fits))
    }

    fn matrix(&self, other: &Shape, limits: &dyn Limits) -> Result<IntersectionMatrix> {
        self.common_space(other)?;
        for shape in [self, other] {
            shape.check_plane()?;
            if shape.kind() == Kind::GeometryCollection && !shape.is_empty() {
                return Err(refused("this relation is not defined for a geometry collection"));
            }
        }
        segments::admit(&[self, other], limits)?;
        let empty = Kind::MultiPoint.empty();
        let [a, b] = [self, other].map(|it| if it.is_empty() { &empty } else { &it.geometry });
        Ok(a.relate(b))
    }

    fn is_apart_from(&self, other: &Shape) -> bool {
        match self.extent().zip(other.extent()) {
            Some((a, b)) => a[0] > b[2] || b[0] > a[2] || a[1] > b[3] || b[1] > a[3],
            None => true,
        }
    }

    /// Whether the shapes have a common point on the plane.
    pub(crate) fn intersects(&self, other: &Shape, limits: &dyn Limits) -> Result<bool> {
        if self.is_apart_from(other) {
            return Ok(false);
        }
        let (own, theirs) = (self.parts(), other.parts());
        for (inner, outer) in [(&own, &theirs), (&theirs, &own)] {
            for path in inner.paths() {
                if segments::is_in_area(path[0], outer, limits)? {
                    return Ok(true);
                }
            }
        }
        let (a, b) = (Segments::of(own.paths()), Segments::of(theirs.paths()));
        a.pairs(&b, 0.0, limits, &mut |i, j| {
            Ok(match a.edges[i].intersects(&b.edges[j]) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(0.0),
            })
        })
    }
}
