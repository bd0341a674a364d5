//! The geometry objects of GeoJSON (RFC 7946).

use crate::shape::{self, Altitudes, DEPTH_MAX, Kind, Shape, WGS84};
use crate::wkt::number;
use crate::{Error, Result, refused};
use geo::{Coord, Geometry, LineString, Point};
use serde_json::value::RawValue;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// LIMIT: the length of a GeoJSON text. Its lists take several times as much memory.
const BYTES_MAX: usize = 16 << 20;

/// The altitude of each position so far, if it has one.
type Heights = RefCell<Vec<Option<f64>>>;

type Object<'a> = BTreeMap<String, &'a RawValue>;

impl Shape {
    /// Reads a geometry object. Its SRID is 4326 unless it names another.
    pub fn from_geojson(text: &str) -> Result<Shape> {
        if text.len() > BYTES_MAX {
            return Err(refused(format_args!(
                "a GeoJSON text can have at most {BYTES_MAX} bytes"
            )));
        }
        let object: Object<'_> = serde_json::from_str(text).map_err(invalid)?;
        let srid = match object.get("crs").filter(|crs| crs.get() != "null") {
            Some(crs) => srid_of(crs).ok_or_else(|| invalid("its crs must have a name such as EPSG:3857"))?,
            None => WGS84,
        };
        let heights = Heights::default();
        let shape = Shape::new(read(&object, 0, &heights)?, srid)?;
        let heights = heights.into_inner();
        // Like PostGIS, this takes a missing altitude for 0 if others have one.
        match heights.iter().any(Option::is_some) {
            true => shape.with_altitudes(heights.into_iter().map(Option::unwrap_or_default).collect()),
            false => Ok(shape),
        }
    }

    /// A geometry object with at most `places` decimal places.
    pub fn to_geojson(&self, places: usize) -> String {
        self.geojson(places, self.srid == WGS84)
    }

    /// The same as PostGIS's cast to `json` writes it, which also names WGS 84.
    pub fn to_json(&self) -> String {
        self.geojson(15, false)
    }

    fn geojson(&self, places: usize, omits_system: bool) -> String {
        let crs = match self.srid {
            srid if srid == 0 || omits_system => String::new(),
            srid => format!(r#""crs":{{"type":"name","properties":{{"name":"EPSG:{srid}"}}}},"#),
        };
        write(&self.geometry, &crs, places, &self.next_altitude())
    }
}

fn invalid(reason: impl ToString) -> Error {
    refused(format_args!("invalid GeoJSON: {:.200}", reason.to_string()))
}

fn srid_of(crs: &RawValue) -> Option<i32> {
    let crs: Object<'_> = serde_json::from_str(crs.get()).ok()?;
    let properties: BTreeMap<String, String> = serde_json::from_str(crs.get("properties")?.get()).ok()?;
    let name = properties.get("name")?;
    match name.rsplit(':').next()? {
        "CRS84" => Some(WGS84),
        code => code.parse().ok().filter(|_| name.contains("EPSG")),
    }
}

fn read(object: &Object<'_>, depth: usize, heights: &Heights) -> Result<Geometry> {
    let field = |name: &str| {
        object
            .get(name)
            .ok_or_else(|| invalid(format_args!("it has no \"{name}\"")))
    };
    let name: String = serde_json::from_str(field("type")?.get()).map_err(invalid)?;
    match Kind::named(&name) {
        Some(Kind::GeometryCollection) if depth == DEPTH_MAX => Err(shape::too_deep()),
        Some(kind @ Kind::GeometryCollection) => {
            let member = |it: &RawValue| {
                read(
                    &serde_json::from_str(it.get()).map_err(invalid)?,
                    depth + 1,
                    heights,
                )
            };
            Ok(kind.collect(list(field("geometries")?, member)?))
        }
        Some(kind) => coordinates(kind, field("coordinates")?, heights),
        None if name.starts_with("Feature") => {
            Err(invalid("pass the \"geometry\" of a feature, not the feature"))
        }
        None => Err(invalid(format_args!("the type \"{name}\" is unknown"))),
    }
}

fn list<T>(json: &RawValue, item: impl Fn(&RawValue) -> Result<T>) -> Result<Vec<T>> {
    let items: Vec<&RawValue> = serde_json::from_str(json.get()).map_err(invalid)?;
    items.into_iter().map(item).collect()
}

fn position(json: &RawValue, heights: &Heights) -> Result<Option<Coord>> {
    match serde_json::from_str::<Vec<f64>>(json.get()).map_err(invalid)?[..] {
        [] => Ok(None),
        [_] => Err(invalid("a position needs two numbers")),
        [x, y, ref rest @ ..] if rest.len() < 2 => {
            heights.borrow_mut().push(rest.first().copied());
            shape::vertex(x, y).map(Some)
        }
        _ => Err(shape::too_many_dimensions()),
    }
}

fn coordinates(kind: Kind, json: &RawValue, heights: &Heights) -> Result<Geometry> {
    let vertex =
        |json: &RawValue| position(json, heights)?.ok_or_else(|| invalid("a position needs two numbers"));
    match (kind, kind.member()) {
        (_, Some(member)) => Ok(kind.collect(list(json, |it| coordinates(member, it, heights))?)),
        (Kind::LineString, _) => shape::line(list(json, vertex)?),
        (Kind::Polygon, _) => shape::polygon(list(json, |ring| list(ring, vertex))?),
        _ => Ok(position(json, heights)?.map_or_else(|| kind.empty(), |it| Point(it).into())),
    }
}

fn write(geometry: &Geometry, crs: &str, places: usize, altitude: Altitudes<'_>) -> String {
    let content = match geometry {
        Geometry::GeometryCollection(members) => {
            let members = members.iter().map(|member| write(member, "", places, altitude));
            format!(r#""geometries":{}"#, array(members.collect()))
        }
        _ => format!(r#""coordinates":{}"#, nested(geometry, places, altitude)),
    };
    format!(r#"{{"type":"{}",{crs}{content}}}"#, Kind::of(geometry).name())
}

fn array(items: Vec<String>) -> String {
    format!("[{}]", items.join(","))
}

fn nested(geometry: &Geometry, places: usize, altitude: Altitudes<'_>) -> String {
    let vertex = |vertex: &Coord| {
        array(
            [vertex.x, vertex.y]
                .into_iter()
                .chain(altitude())
                .map(|value| number(value, places))
                .collect(),
        )
    };
    let line = |line: &LineString| array(line.coords().map(vertex).collect());
    match geometry {
        _ if shape::is_empty(geometry) => array(Vec::new()),
        Geometry::Point(point) => vertex(&point.0),
        Geometry::LineString(only) => line(only),
        Geometry::Polygon(polygon) => array(shape::rings(polygon).map(line).collect()),
        _ => array(
            shape::members(geometry)
                .iter()
                .map(|it| nested(it, places, altitude))
                .collect(),
        ),
    }
}
