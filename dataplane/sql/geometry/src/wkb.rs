//! Well-known binary (WKB), with PostGIS's extension for the SRID.
//!
//! The stored form of a geometry is extended WKB in little-endian order. That of a geography has the byte
//! [`GLOBE`] after it.

use crate::shape::{self, Altitudes, DEPTH_MAX, Kind, Shape, Space, VERTICES_MAX};
use crate::{Error, Result, refused};
use geo::{Coord, Geometry, LineString, Point};

const HAS_SRID: u32 = 0x2000_0000;
const HAS_M: u32 = 0x4000_0000;
const HAS_Z: u32 = 0x8000_0000;
/// What ISO's WKB adds to the number of a type with altitudes.
const ISO_Z: u32 = 1000;
const LITTLE_ENDIAN: u8 = 1;
const GLOBE: u8 = b'G';

impl Shape {
    /// Reads WKB, extended WKB, the stored form, or a shape of a GeoPackage.
    pub fn from_wkb(bytes: &[u8]) -> Result<Shape> {
        let mut reader = Reader {
            rest: bytes,
            is_little_endian: true,
            srid: None,
            items: 0,
            has_z: false,
            altitudes: Vec::new(),
        };
        reader.geopackage_header()?;
        let shape =
            Shape::new(reader.geometry(0)?, reader.srid.unwrap_or(0))?.with_altitudes(reader.altitudes)?;
        match reader.rest {
            [] => Ok(shape),
            [GLOBE] => shape.into_space(Space::Globe),
            _ => Err(invalid("it has bytes after its end")),
        }
    }

    /// WKB without the SRID.
    pub fn to_wkb(&self) -> Vec<u8> {
        self.encoded(0, ISO_Z)
    }

    /// WKB with the SRID.
    pub fn to_ewkb(&self) -> Vec<u8> {
        self.encoded(self.srid, HAS_Z)
    }

    /// The form that a column stores.
    pub fn to_stored(&self) -> Vec<u8> {
        let mut bytes = self.to_ewkb();
        bytes.extend((self.space == Space::Globe).then_some(GLOBE));
        bytes
    }

    fn encoded(&self, srid: i32, mark_of_z: u32) -> Vec<u8> {
        let mut out = Vec::with_capacity(18 + 16 * self.vertices());
        let mark = if self.altitudes.is_empty() { 0 } else { mark_of_z };
        write(&self.geometry, srid, mark, &self.next_altitude(), &mut out);
        out
    }
}

fn invalid(reason: &str) -> Error {
    refused(format_args!("invalid WKB: {reason}"))
}

struct Reader<'a> {
    rest: &'a [u8],
    is_little_endian: bool,
    srid: Option<i32>,
    /// The vertices, rings and members so far.
    items: usize,
    /// Whether the current geometry has altitudes.
    has_z: bool,
    altitudes: Vec<f64>,
}

impl Reader<'_> {
    /// Skips the header that a GeoPackage puts before WKB, if there is one, and takes its SRID.
    fn geopackage_header(&mut self) -> Result<()> {
        const ENVELOPE_BYTES: [usize; 5] = [0, 32, 48, 48, 64];
        let [b'G', b'P', 0, flags, rest @ ..] = self.rest else {
            return Ok(());
        };
        self.rest = rest;
        self.is_little_endian = flags & 1 == 1;
        self.srid = Some(i32::from_le_bytes(self.take()?));
        let envelope = ENVELOPE_BYTES
            .get(usize::from(flags >> 1 & 7))
            .filter(|_| flags & 0x20 == 0);
        let rest = envelope.and_then(|bytes| self.rest.get(*bytes..));
        self.rest = rest.ok_or_else(|| invalid("its header from a GeoPackage is not supported"))?;
        Ok(())
    }

    /// Takes bytes, and returns them in little-endian order.
    fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self
            .rest
            .split_first_chunk()
            .ok_or_else(|| invalid("it ends too early"))?;
        self.rest = rest;
        let mut bytes = *bytes;
        if !self.is_little_endian {
            bytes.reverse();
        }
        Ok(bytes)
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let count = u32::from_le_bytes(self.take()?) as usize;
        if count > self.rest.len() / 4 {
            return Err(invalid("it ends too early"));
        }
        self.items += count;
        if self.items > 2 * VERTICES_MAX {
            return Err(shape::too_many_vertices());
        }
        (0..count).map(|_| item(self)).collect()
    }

    fn vertex(&mut self) -> Result<Coord> {
        self.point()?
            .ok_or_else(|| invalid("a coordinate is not a number"))
    }

    /// `None` for an empty point.
    fn point(&mut self) -> Result<Option<Coord>> {
        let [x, y] = [self.take()?, self.take()?].map(f64::from_le_bytes);
        let altitude = self.has_z.then(|| self.take()).transpose()?;
        if x.is_nan() && y.is_nan() {
            return Ok(None);
        }
        self.altitudes.extend(altitude.map(f64::from_le_bytes));
        shape::vertex(x, y).map(Some)
    }

    fn geometry(&mut self, depth: usize) -> Result<Geometry> {
        self.is_little_endian = match self.take()? {
            [order @ (0 | 1)] => order == LITTLE_ENDIAN,
            _ => return Err(invalid("its first byte is no byte order")),
        };
        let code = u32::from_le_bytes(self.take()?);
        let number = code & !(HAS_SRID | HAS_M | HAS_Z);
        if code & HAS_M != 0 || (2001..=3007).contains(&number) {
            return Err(shape::too_many_dimensions());
        }
        self.has_z = code & HAS_Z != 0 || number > ISO_Z;
        let kind = Kind::numbered(number.checked_sub(ISO_Z).unwrap_or(number));
        let kind = kind.ok_or_else(|| invalid("its type is not supported"))?;
        if code & HAS_SRID != 0 {
            let srid = i32::from_le_bytes(self.take()?);
            self.srid.get_or_insert(srid);
        }
        match kind {
            Kind::Point => Ok(self
                .point()?
                .map_or_else(|| kind.empty(), |vertex| Point(vertex).into())),
            Kind::LineString => shape::line(self.list(Reader::vertex)?),
            Kind::Polygon => shape::polygon(self.list(|it| it.list(Reader::vertex))?),
            _ if depth == DEPTH_MAX => Err(shape::too_deep()),
            _ => {
                let members = self.list(|it| it.geometry(depth + 1))?;
                match kind.member() {
                    Some(expected) if members.iter().any(|it| Kind::of(it) != expected) => {
                        Err(invalid("a member has the wrong type"))
                    }
                    _ => Ok(kind.collect(members)),
                }
            }
        }
    }
}

/// `mark` is added to the number of each type.
fn write(geometry: &Geometry, srid: i32, mark: u32, altitude: Altitudes<'_>, out: &mut Vec<u8>) {
    out.push(LITTLE_ENDIAN);
    out.extend(((Kind::of(geometry) as u32 + mark) | if srid == 0 { 0 } else { HAS_SRID }).to_le_bytes());
    if srid != 0 {
        out.extend(srid.to_le_bytes());
    }
    let count = |count: usize, out: &mut Vec<u8>| out.extend((count as u32).to_le_bytes());
    let vertex = |vertex: &Coord, out: &mut Vec<u8>| {
        out.extend(vertex.x.to_le_bytes());
        out.extend(vertex.y.to_le_bytes());
        out.extend(altitude().into_iter().flat_map(f64::to_le_bytes));
    };
    let line = |line: &LineString, out: &mut Vec<u8>| {
        count(line.0.len(), out);
        line.coords().for_each(|it| vertex(it, out));
    };
    match geometry {
        Geometry::Point(point) => vertex(&point.0, out),
        Geometry::LineString(only) => line(only, out),
        Geometry::Polygon(polygon) => {
            count(shape::rings(polygon).count(), out);
            shape::rings(polygon).for_each(|ring| line(ring, out));
        }
        _ => {
            let members = shape::members(geometry);
            count(members.len(), out);
            members
                .iter()
                .for_each(|member| write(member, 0, mark, altitude, out));
        }
    }
}
