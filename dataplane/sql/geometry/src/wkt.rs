//! Well-known text (WKT), with PostGIS's prefix `SRID=4326;`.

use crate::shape::{self, Altitudes, DEPTH_MAX, Kind, Shape, VERTICES_MAX};
use crate::{Error, Result, refused};
use geo::{Coord, Geometry, LineString, Point};

impl Shape {
    /// Reads WKT, which may have an SRID before it.
    pub fn from_wkt(text: &str) -> Result<Shape> {
        let mut reader = Reader {
            text,
            at: 0,
            items: 0,
            altitudes: Vec::new(),
        };
        let mut srid = 0;
        if reader.take("SRID") {
            reader.expect("=")?;
            srid = reader.word().parse().map_err(|_| reader.expected("an SRID"))?;
            reader.expect(";")?;
        }
        let geometry = reader.geometry(0)?;
        match reader.rest().is_empty() {
            true => Shape::new(geometry, srid)?.with_altitudes(reader.altitudes),
            false => Err(reader.expected("the end")),
        }
    }

    /// WKT with at most `places` decimal places.
    pub fn to_wkt(&self, places: usize) -> String {
        tagged(
            &self.geometry,
            Style {
                places,
                is_extended: false,
                has_z: !self.altitudes.is_empty(),
                altitude: &self.next_altitude(),
            },
        )
    }

    /// The text of PostGIS's type `box2d` for an [extent](Shape::extent).
    pub fn box_text(extent: [f64; 4]) -> String {
        let [x_min, y_min, x_max, y_max] = extent.map(|value| number(value, 15));
        format!("BOX({x_min} {y_min},{x_max} {y_max})")
    }

    /// WKT with the SRID.
    pub fn to_ewkt(&self, places: usize) -> String {
        let text = tagged(
            &self.geometry,
            Style {
                places,
                is_extended: true,
                has_z: false,
                altitude: &self.next_altitude(),
            },
        );
        match self.srid {
            0 => text,
            srid => format!("SRID={srid};{text}"),
        }
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// The vertices, rings and members so far.
    items: usize,
    altitudes: Vec<f64>,
}

impl<'a> Reader<'a> {
    /// Skips white space.
    fn rest(&mut self) -> &'a str {
        let rest = self.text[self.at..].trim_ascii_start();
        self.at = self.text.len() - rest.len();
        rest
    }

    fn take(&mut self, token: &str) -> bool {
        let is_next = (self.rest().get(..token.len())).is_some_and(|it| it.eq_ignore_ascii_case(token));
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        match self.take(token) {
            true => Ok(()),
            false => Err(self.expected(&format!("'{token}'"))),
        }
    }

    fn expected(&self, what: &str) -> Error {
        let before = &self.text[self.text.floor_char_boundary(self.at.saturating_sub(30))..self.at];
        refused(format_args!("invalid WKT: expected {what} at \"{before}\""))
    }

    /// Takes a name or a number.
    fn word(&mut self) -> &'a str {
        let rest = self.rest();
        let length = rest
            .bytes()
            .take_while(|it| it.is_ascii_alphanumeric() || b"+-.".contains(it))
            .count();
        self.at += length;
        &rest[..length]
    }

    fn vertex(&mut self) -> Result<Coord> {
        let mut number = || self.word().parse().map_err(|_| self.expected("a number"));
        let vertex = shape::vertex(number()?, number()?)?;
        let third = self.word();
        if !third.is_empty() {
            let altitude = third.parse().map_err(|_| self.expected("',' or ')'"))?;
            self.altitudes.push(altitude);
        }
        match self.word() {
            "" => Ok(vertex),
            _ => Err(shape::too_many_dimensions()),
        }
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect("(")?;
        let mut items = Vec::new();
        while items.is_empty() || self.take(",") {
            self.items += 1;
            if self.items > 2 * VERTICES_MAX {
                return Err(shape::too_many_vertices());
            }
            items.push(item(self)?);
        }
        self.expect(")").map(|()| items)
    }

    fn geometry(&mut self, depth: usize) -> Result<Geometry> {
        let name = self.word();
        if name.eq_ignore_ascii_case("BOX") {
            return match self.list(Reader::vertex)?[..] {
                [low, high] => Ok(Shape::rectangle([low.x, low.y, high.x, high.y])?.geometry),
                _ => Err(self.expected("two corners")),
            };
        }
        let kind = Kind::named(name.trim_end_matches(['Z', 'M', 'z', 'm']));
        let kind = kind.ok_or_else(|| self.expected("a type such as POINT"))?;
        self.take("Z");
        match name[kind.name().len()..].contains(['M', 'm']) || self.take("M") {
            true => Err(shape::too_many_dimensions()),
            false => self.body(kind, depth),
        }
    }

    fn body(&mut self, kind: Kind, depth: usize) -> Result<Geometry> {
        if self.take("EMPTY") {
            return Ok(kind.empty());
        }
        match kind {
            Kind::Point => {
                self.expect("(")?;
                let vertex = self.vertex()?;
                self.expect(")").map(|()| Point(vertex).into())
            }
            Kind::LineString => shape::line(self.list(Reader::vertex)?),
            Kind::Polygon => shape::polygon(self.list(|it| it.list(Reader::vertex))?),
            _ if depth == DEPTH_MAX => Err(shape::too_deep()),
            _ => {
                let members = self.list(|it| match kind.member() {
                    Some(Kind::Point) if !it.rest().starts_with(['(', 'E', 'e']) => {
                        Ok(Point(it.vertex()?).into())
                    }
                    Some(member) => it.body(member, depth),
                    None => it.geometry(depth + 1),
                });
                Ok(kind.collect(members?))
            }
        }
    }
}

#[derive(Clone, Copy)]
struct Style<'a> {
    places: usize,
    /// PostGIS's own form has no parentheses around the members of a MULTIPOINT.
    is_extended: bool,
    /// Whether the name of each type has a Z after it.
    has_z: bool,
    altitude: Altitudes<'a>,
}

fn tagged(geometry: &Geometry, style: Style<'_>) -> String {
    let name = Kind::of(geometry).name().to_ascii_uppercase();
    match shape::is_empty(geometry) {
        true => name + " EMPTY",
        false if style.has_z => name + " Z " + &body(geometry, style),
        false => name + &body(geometry, style),
    }
}

fn body(geometry: &Geometry, style: Style<'_>) -> String {
    let list = |items: Vec<String>| format!("({})", items.join(","));
    let vertex = |vertex: &Coord| {
        let values = [vertex.x, vertex.y].into_iter().chain((style.altitude)());
        Vec::from_iter(values.map(|value| number(value, style.places))).join(" ")
    };
    let line = |line: &LineString| list(line.coords().map(vertex).collect());
    match geometry {
        Geometry::Point(point) => list(vec![vertex(&point.0)]),
        Geometry::LineString(only) => line(only),
        Geometry::Polygon(polygon) => list(shape::rings(polygon).map(line).collect()),
        Geometry::MultiPoint(points) if style.is_extended => {
            list(points.iter().map(|it| vertex(&it.0)).collect())
        }
        Geometry::GeometryCollection(members) => list(members.iter().map(|it| tagged(it, style)).collect()),
        _ => list(
            shape::members(geometry)
                .iter()
                .map(|it| body(it, style))
                .collect(),
        ),
    }
}

/// The shortest text of a number, rounded to `places` decimal places. Very large and very small numbers have an
/// exponent, as in PostGIS.
pub(crate) fn number(value: f64, places: usize) -> String {
    if value != 0.0 && (value.abs() <= 1e-8 || value.abs() >= 1e15) {
        let text = format!("{value:e}");
        let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let sign = if exponent.starts_with('-') { "" } else { "+" };
        return format!("{}e{sign}{exponent}", rounded(mantissa, places));
    }
    rounded(&value.to_string(), places)
}

/// Rounds a decimal text of at most 17 significant digits. A half goes to the even digit.
fn rounded(text: &str, places: usize) -> String {
    let (whole, fraction) = text
        .trim_start_matches('-')
        .split_once('.')
        .unwrap_or((text.trim_start_matches('-'), ""));
    let (digits, kept) = (
        [whole, fraction].concat().parse::<u128>().unwrap_or(0),
        places.min(fraction.len()),
    );
    let unit = 10_u128.pow((fraction.len() - kept) as u32);
    let digits = digits / unit + u128::from(2 * (digits % unit) + digits / unit % 2 > unit);
    let sign = if text.starts_with('-') && digits > 0 {
        "-"
    } else {
        ""
    };
    let one = 10_u128.pow(kept as u32);
    let text = format!("{sign}{}.{:0kept$}", digits / one, digits % one);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
