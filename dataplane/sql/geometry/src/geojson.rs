//! The geometry objects of GeoJSON (RFC 7946).

use crate::shape::{self, DEPTH_MAX, Kind, Shape, WGS84};
use crate::wkt::number;
use crate::{Error, Result, refused};
use geo::{Coord, Geometry, LineString, Point};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// LIMIT: the length of a GeoJSON text. Its lists take several times as much memory.
const BYTES_MAX: usize = 16 << 20;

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
        Shape::new(read(&object, 0)?, srid)
    }

    /// A geometry object with at most `places` decimal places.
    pub fn to_geojson(&self, places: usize) -> String {
        let crs = match self.srid {
            0 | WGS84 => String::new(),
            srid => format!(r#""crs":{{"type":"name","properties":{{"name":"EPSG:{srid}"}}}},"#),
        };
        write(&self.geometry, &crs, places)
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

fn read(object: &Object<'_>, depth: usize) -> Result<Geometry> {
    let field = |name: &str| {
        object
            .get(name)
            .ok_or_else(|| invalid(format_args!("it has no \"{name}\"")))
    };
    let name: String = serde_json::from_str(field("type")?.get()).map_err(invalid)?;
    match Kind::named(&name) {
        Some(Kind::GeometryCollection) if depth == DEPTH_MAX => Err(shape::too_deep()),
        Some(kind @ Kind::GeometryCollection) => {
            let member = |it: &RawValue| read(&serde_json::from_str(it.get()).map_err(invalid)?, depth + 1);
            Ok(kind.collect(list(field("geometries")?, member)?))
        }
        Some(kind) => coordinates(kind, field("coordinates")?),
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

fn position(json: &RawValue) -> Result<Option<Coord>> {
    match serde_json::from_str::<Vec<f64>>(json.get()).map_err(invalid)?[..] {
        [] => Ok(None),
        [_] => Err(invalid("a position needs two numbers")),
        [x, y] => shape::vertex(x, y).map(Some),
        _ => Err(shape::too_many_dimensions()),
    }
}

fn coordinates(kind: Kind, json: &RawValue) -> Result<Geometry> {
    let vertex = |json: &RawValue| position(json)?.ok_or_else(|| invalid("a position needs two numbers"));
    match (kind, kind.member()) {
        (_, Some(member)) => Ok(kind.collect(list(json, |it| coordinates(member, it))?)),
        (Kind::LineString, _) => shape::line(list(json, vertex)?),
        (Kind::Polygon, _) => shape::polygon(list(json, |ring| list(ring, vertex))?),
        _ => Ok(position(json)?.map_or_else(|| kind.empty(), |it| Point(it).into())),
    }
}

fn write(geometry: &Geometry, crs: &str, places: usize) -> String {
    let content = match geometry {
        Geometry::GeometryCollection(members) => {
            let members = members.iter().map(|member| write(member, "", places));
            format!(r#""geometries":{}"#, array(members.collect()))
        }
        _ => format!(r#""coordinates":{}"#, nested(geometry, places)),
    };
    format!(r#"{{"type":"{}",{crs}{content}}}"#, Kind::of(geometry).name())
}

fn array(items: Vec<String>) -> String {
    format!("[{}]", items.join(","))
}

fn nested(geometry: &Geometry, places: usize) -> String {
    let vertex = |it: &Coord| array(vec![number(it.x, places), number(it.y, places)]);
    let line = |line: &LineString| array(line.coords().map(vertex).collect());
    match geometry {
        _ if shape::is_empty(geometry) => array(Vec::new()),
        Geometry::Point(point) => vertex(&point.0),
        Geometry::LineString(only) => line(only),
        Geometry::Polygon(polygon) => array(shape::rings(polygon).map(line).collect()),
        _ => array(
            shape::members(geometry)
                .iter()
                .map(|it| nested(it, places))
                .collect(),
        ),
    }
}
