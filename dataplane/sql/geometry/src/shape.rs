//! A [`Shape`]: a geometry with its coordinate system.

use crate::{Result, refused};
use geo::{
    BoundingRect, Coord, CoordsIter, Geometry, GeometryCollection, LineString, MapCoordsInPlace,
    MultiLineString, MultiPoint, MultiPolygon, Point, Polygon,
};

/// Longitude and latitude on WGS 84.
pub(crate) const WGS84: i32 = 4326;

/// LIMIT: the vertices of one geometry.
pub(crate) const VERTICES_MAX: usize = 500_000;

/// LIMIT: the levels of collections within collections.
pub(crate) const DEPTH_MAX: usize = 8;

/// LIMIT: the magnitude of a coordinate. Products of several must stay finite.
const COORDINATE_MAX: f64 = 1e30;

/// A geometry with its coordinate system.
///
/// An empty point has NaN as its coordinates, as in WKB. No member of a collection is empty.
#[derive(Clone, Debug, PartialEq)]
pub struct Shape {
    pub(crate) geometry: Geometry,
    pub(crate) srid: i32,
    pub(crate) space: Space,
    /// One for each vertex, or none. Only the formats use them.
    pub(crate) altitudes: Vec<f64>,
}

/// See [`Shape::next_altitude`].
pub(crate) type Altitudes<'a> = &'a dyn Fn() -> Option<f64>;

/// How the edges of a shape run, and how it is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// PostGIS's `geometry`: straight lines, in the units of the coordinates.
    Plane,
    /// PostGIS's `geography`: great circles, in metres.
    Globe,
}

/// The type of a geometry, with its number in WKB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are those of the OGC")]
pub enum Kind {
    Point = 1,
    LineString,
    Polygon,
    MultiPoint,
    MultiLineString,
    MultiPolygon,
    GeometryCollection,
}

const KINDS: [(Kind, &str); 7] = [
    (Kind::Point, "Point"),
    (Kind::LineString, "LineString"),
    (Kind::Polygon, "Polygon"),
    (Kind::MultiPoint, "MultiPoint"),
    (Kind::MultiLineString, "MultiLineString"),
    (Kind::MultiPolygon, "MultiPolygon"),
    (Kind::GeometryCollection, "GeometryCollection"),
];

impl Kind {
    /// The type with this name, in any case.
    pub fn named(name: &str) -> Option<Kind> {
        let found = KINDS.iter().find(|(_, known)| known.eq_ignore_ascii_case(name));
        found.map(|(kind, _)| *kind)
    }

    /// The type with this number.
    pub fn numbered(number: u32) -> Option<Kind> {
        KINDS.get(number.checked_sub(1)? as usize).map(|(kind, _)| *kind)
    }

    /// Its name, as GeoJSON spells it.
    pub fn name(self) -> &'static str {
        KINDS[self as usize - 1].1
    }

    pub(crate) fn of(geometry: &Geometry) -> Kind {
        match geometry {
            Geometry::Point(_) => Kind::Point,
            Geometry::Line(_) | Geometry::LineString(_) => Kind::LineString,
            Geometry::Polygon(_) | Geometry::Rect(_) | Geometry::Triangle(_) => Kind::Polygon,
            Geometry::MultiPoint(_) => Kind::MultiPoint,
            Geometry::MultiLineString(_) => Kind::MultiLineString,
            Geometry::MultiPolygon(_) => Kind::MultiPolygon,
            Geometry::GeometryCollection(_) => Kind::GeometryCollection,
        }
    }

    /// The type of the members of a multi form.
    pub(crate) fn member(self) -> Option<Kind> {
        Kind::numbered((self as u32).saturating_sub(3)).filter(|_| self != Kind::GeometryCollection)
    }

    pub(crate) fn empty(self) -> Geometry {
        match self {
            Kind::Point => Point::new(f64::NAN, f64::NAN).into(),
            Kind::LineString => LineString::empty().into(),
            Kind::Polygon => Polygon::empty().into(),
            _ => self.collect(Vec::new()),
        }
    }

    /// Makes a multi form or a collection. The members must have the right type. Empty ones are left out.
    pub(crate) fn collect(self, members: Vec<Geometry>) -> Geometry {
        fn all<T: TryFrom<Geometry>>(members: impl Iterator<Item = Geometry>) -> Vec<T> {
            members.filter_map(|member| member.try_into().ok()).collect()
        }
        let members = members.into_iter().filter(|member| !is_empty(member));
        match self {
            Kind::MultiPoint => MultiPoint(all(members)).into(),
            Kind::MultiLineString => MultiLineString(all(members)).into(),
            Kind::MultiPolygon => MultiPolygon(all(members)).into(),
            _ => Geometry::GeometryCollection(GeometryCollection(members.collect())),
        }
    }
}

impl Shape {
    pub(crate) fn new(geometry: Geometry, srid: i32) -> Result<Shape> {
        if geometry.coords_count() > VERTICES_MAX {
            return Err(too_many_vertices());
        }
        let shape = Shape {
            geometry,
            srid: 0,
            space: Space::Plane,
            altitudes: Vec::new(),
        };
        shape.with_srid(srid.into())
    }

    /// Reads any text that PostGIS takes for a geometry: WKT, WKB in hexadecimal digits, or GeoJSON.
    pub fn from_text(text: &str) -> Result<Shape> {
        match text.trim_ascii_start().as_bytes().first() {
            Some(b'{') => Shape::from_geojson(text),
            Some(b'0') => {
                let bytes = data_encoding::HEXUPPER_PERMISSIVE.decode(text.trim_ascii().as_bytes());
                Shape::from_wkb(
                    &bytes.map_err(|error| refused(format_args!("invalid hexadecimal WKB: {error}")))?,
                )
            }
            _ => Shape::from_wkt(text),
        }
    }

    /// Another geometry in the same coordinate system.
    pub(crate) fn with(&self, geometry: impl Into<Geometry>) -> Shape {
        Shape {
            geometry: geometry.into(),
            srid: self.srid,
            space: self.space,
            altitudes: Vec::new(),
        }
    }

    /// Gives its vertices these altitudes, if there are any.
    pub fn with_altitudes(self, altitudes: Vec<f64>) -> Result<Shape> {
        if !altitudes.is_empty() && altitudes.len() != self.vertices() {
            return Err(refused(
                "either all points of a geometry have an altitude, or none has",
            ));
        }
        altitudes
            .iter()
            .try_for_each(|altitude| vertex(*altitude, 0.0).map(drop))?;
        Ok(Shape { altitudes, ..self })
    }

    /// The altitude of each vertex. A flat shape has none.
    pub fn altitudes(&self) -> &[f64] {
        &self.altitudes
    }

    /// Returns the altitudes one by one, for a format that visits the vertices in their order.
    pub(crate) fn next_altitude(&self) -> impl Fn() -> Option<f64> {
        let place = std::cell::Cell::new(0);
        move || self.altitudes.get(place.replace(place.get() + 1)).copied()
    }

    /// Exchanges the first two coordinates.
    pub fn flipped(mut self) -> Shape {
        self.geometry
            .map_coords_in_place(|Coord { x, y }| Coord { x: y, y: x });
        Shape {
            space: Space::Plane,
            ..self
        }
    }

    /// Names another coordinate system, and keeps the coordinates.
    pub fn with_srid(self, srid: i64) -> Result<Shape> {
        match i32::try_from(srid.max(0)) {
            Ok(srid @ ..=999_999) => Shape { srid, ..self }.into_space(self.space),
            _ => Err(refused(format_args!("the SRID {srid} is out of range"))),
        }
    }

    /// Converts between `geometry` and `geography`.
    pub fn into_space(self, space: Space) -> Result<Shape> {
        if space == Space::Plane {
            return Ok(Shape { space, ..self });
        }
        self.check_degrees()?;
        Ok(Shape {
            srid: WGS84,
            space,
            ..self
        })
    }

    /// Fails unless the coordinates are longitudes and latitudes.
    pub(crate) fn check_degrees(&self) -> Result<()> {
        if !matches!(self.srid, 0 | WGS84) {
            let srid = self.srid;
            return Err(refused(format_args!(
                "a geography needs the SRID 4326, not {srid}; convert it with ST_Transform"
            )));
        }
        let mut vertices = self.geometry.coords_iter();
        match vertices.find(|it| it.x.abs() > 180.0 || it.y.abs() > 90.0) {
            Some(Coord { x, y }) => Err(refused(format_args!(
                "({x} {y}) is not a longitude and a latitude; the longitude comes first"
            ))),
            None => Ok(()),
        }
    }

    /// The space in which an operation on two shapes runs. Fails if their coordinate systems differ.
    pub(crate) fn common_space(&self, other: &Shape) -> Result<Space> {
        match (self.space, other.space) {
            (Space::Globe, Space::Globe) => Ok(Space::Globe),
            (Space::Globe, Space::Plane) => other.check_degrees().map(|()| Space::Globe),
            (Space::Plane, Space::Globe) => other.common_space(self),
            _ if self.srid == other.srid => Ok(Space::Plane),
            _ => Err(refused(format_args!(
                "the geometries have different SRIDs, {} and {}; use ST_SetSRID or ST_Transform",
                self.srid, other.srid
            ))),
        }
    }

    /// Fails for a geography.
    pub(crate) fn check_plane(&self) -> Result<()> {
        match self.space {
            Space::Plane => Ok(()),
            Space::Globe => Err(refused(
                "this operation works only on the plane; convert the geography with geometry()",
            )),
        }
    }

    /// The number of its coordinate system, or 0.
    pub fn srid(&self) -> i32 {
        self.srid
    }

    /// Whether it lies on the globe.
    pub fn is_geography(&self) -> bool {
        self.space != Space::Plane
    }

    /// Its type.
    pub fn kind(&self) -> Kind {
        Kind::of(&self.geometry)
    }

    /// Whether it has no point.
    pub fn is_empty(&self) -> bool {
        is_empty(&self.geometry)
    }

    /// The number of its vertices. The first one of a ring counts twice.
    pub fn vertices(&self) -> usize {
        if self.is_empty() {
            0
        } else {
            self.geometry.coords_count()
        }
    }

    /// 0 for points, 1 for lines and 2 for polygons.
    pub fn dimension(&self) -> u8 {
        match self.kind() {
            Kind::GeometryCollection => self.members().iter().map(Shape::dimension).max().unwrap_or(0),
            kind => (kind as u8 - 1) % 3,
        }
    }

    /// The smallest and the largest x and y, in the order `[x_min, y_min, x_max, y_max]`.
    pub fn extent(&self) -> Option<[f64; 4]> {
        let rect = self.geometry.bounding_rect().filter(|_| !self.is_empty())?;
        Some([rect.min().x, rect.min().y, rect.max().x, rect.max().y])
    }

    /// The members of a multi form or a collection, or else the shape itself.
    pub fn members(&self) -> Vec<Shape> {
        members(&self.geometry)
            .into_iter()
            .map(|it| self.with(it))
            .collect()
    }

    /// The vertex of a line at a position from 1, or from -1 at the end.
    pub fn vertex(&self, position: i64) -> Option<Shape> {
        let Geometry::LineString(LineString(vertices)) = &self.geometry else {
            return None;
        };
        let index = if position < 0 {
            vertices.len() as i64 + position
        } else {
            position - 1
        };
        Some(self.with(Point(*vertices.get(usize::try_from(index).ok()?)?)))
    }

    /// The outer ring of a polygon.
    pub fn exterior(&self) -> Option<Shape> {
        match &self.geometry {
            Geometry::Polygon(polygon) => Some(self.with(polygon.exterior().clone())),
            _ => None,
        }
    }

    pub(crate) fn parts(&self) -> Parts<'_> {
        let mut parts = Parts::default();
        if !self.is_empty() {
            parts.add(&self.geometry);
        }
        parts
    }
}

/// The points, lines and polygons of a shape, at any depth.
#[derive(Default)]
pub(crate) struct Parts<'a> {
    pub(crate) points: Vec<&'a Point>,
    pub(crate) lines: Vec<&'a LineString>,
    pub(crate) polygons: Vec<&'a Polygon>,
}

impl<'a> Parts<'a> {
    fn add(&mut self, geometry: &'a Geometry) {
        match geometry {
            Geometry::Point(point) => self.points.push(point),
            Geometry::LineString(line) => self.lines.push(line),
            Geometry::Polygon(polygon) => self.polygons.push(polygon),
            Geometry::MultiPoint(points) => self.points.extend(points),
            Geometry::MultiLineString(lines) => self.lines.extend(lines),
            Geometry::MultiPolygon(polygons) => self.polygons.extend(polygons),
            Geometry::GeometryCollection(members) => members.iter().for_each(|member| self.add(member)),
            Geometry::Line(_) | Geometry::Rect(_) | Geometry::Triangle(_) => {}
        }
    }

    pub(crate) fn rings(&self) -> impl Iterator<Item = &'a LineString> {
        self.polygons.iter().flat_map(|polygon| rings(polygon))
    }

    /// The vertices of each point, line and ring.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &'a [Coord]> {
        let points = self.points.iter().map(|point| std::slice::from_ref(&point.0));
        points.chain(
            self.lines
                .iter()
                .copied()
                .chain(self.rings())
                .map(|line| &line.0[..]),
        )
    }
}

pub(crate) fn rings(polygon: &Polygon) -> impl Iterator<Item = &LineString> {
    let exterior = Some(polygon.exterior()).filter(|ring| !ring.0.is_empty());
    exterior.into_iter().chain(polygon.interiors())
}

pub(crate) fn members(geometry: &Geometry) -> Vec<Geometry> {
    match geometry {
        Geometry::MultiPoint(points) => points.iter().copied().map(Geometry::from).collect(),
        Geometry::MultiLineString(lines) => lines.iter().cloned().map(Geometry::from).collect(),
        Geometry::MultiPolygon(polygons) => polygons.iter().cloned().map(Geometry::from).collect(),
        Geometry::GeometryCollection(members) => members.0.clone(),
        _ if is_empty(geometry) => Vec::new(),
        _ => vec![geometry.clone()],
    }
}

pub(crate) fn is_empty(geometry: &Geometry) -> bool {
    match geometry {
        Geometry::Point(point) => point.x().is_nan(),
        _ => geometry.coords_iter().next().is_none(),
    }
}

/// Checks a vertex that comes from outside.
pub(crate) fn vertex(x: f64, y: f64) -> Result<Coord> {
    match x.abs() <= COORDINATE_MAX && y.abs() <= COORDINATE_MAX {
        true => Ok(Coord { x, y }),
        false => Err(refused(format_args!(
            "a coordinate must be a number of at most {COORDINATE_MAX:e}, unlike ({x:e} {y:e})"
        ))),
    }
}

pub(crate) fn line(vertices: Vec<Coord>) -> Result<Geometry> {
    match vertices.len() {
        1 => Err(refused("a line needs at least two points")),
        _ => Ok(LineString(vertices).into()),
    }
}

pub(crate) fn polygon(rings: Vec<Vec<Coord>>) -> Result<Geometry> {
    if rings.iter().any(|ring| ring.len() < 4) {
        return Err(refused("a ring of a polygon needs at least four points"));
    }
    if rings.iter().any(|ring| ring.first() != ring.last()) {
        return Err(refused("a ring of a polygon must end at its first point"));
    }
    let mut rings = rings.into_iter().map(LineString);
    Ok(Polygon::new(rings.next().unwrap_or_else(LineString::empty), rings.collect()).into())
}

pub(crate) fn too_many_vertices() -> crate::Error {
    refused(format_args!(
        "a geometry can have at most {VERTICES_MAX} vertices"
    ))
}

pub(crate) fn too_deep() -> crate::Error {
    refused(format_args!(
        "collections can be nested at most {DEPTH_MAX} levels deep"
    ))
}

pub(crate) fn too_many_dimensions() -> crate::Error {
    refused("a point can have two coordinates and an altitude, but no measure (M)")
}
