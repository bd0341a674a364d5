//! PostGIS's functions, on the shapes of `orion-geometry`.

use crate::{Aggregate, Call, Error, Function, Result};
use orion_extension::length;
use orion_geometry::{Kind, MEMORY_FACTOR, Overlay, Relation, Shape, Space};
use rusqlite::types::{Value, ValueRef};

/// The function whose index is a spatial index. It checks its argument, and returns NULL.
const SPATIAL_INDEX: &str = "spatial_idx";

pub(crate) static FUNCTIONS: &[Function] = &[
    Function::scalar(SPATIAL_INDEX, 1..=1, |call| call.shape(0).map(|_| Value::Null)),
    // Input
    Function::scalar("st_point", 2..=3, |call| {
        call.with_srid(Shape::point(call.real(0)?, call.real(1)?)?, 2)
    }),
    Function::scalar("st_makepoint", 2..=3, |call| {
        let altitudes = Vec::from_iter(call.optional(2, Call::real)?);
        stored(Shape::point(call.real(0)?, call.real(1)?)?.with_altitudes(altitudes)?)
    }),
    Function::scalar("st_makeenvelope", 4..=5, |call| {
        let extent = [call.real(0)?, call.real(1)?, call.real(2)?, call.real(3)?];
        call.with_srid(Shape::rectangle(extent)?, 4)
    }),
    Function::scalar("st_geomfromtext st_geomfromewkt", 1..=2, |call| {
        call.with_srid(Shape::from_wkt(&call.held_text()?)?, 1)
    }),
    Function::scalar("st_geomfromwkb st_geomfromewkb", 1..=2, |call| {
        match call.raw(0) {
            ValueRef::Blob(_) => call.with_srid(call.shape(0)?.into_space(Space::Plane)?, 1),
            _ => Err(call.mismatch(0, "a blob")),
        }
    }),
    Function::scalar("st_geomfromgeojson", 1..=1, |call| {
        stored(Shape::from_geojson(&call.held_text()?)?)
    }),
    Function::scalar("geography st_geogfromtext st_geographyfromtext", 1..=1, |call| {
        stored(call.shape(0)?.into_space(Space::Globe)?)
    }),
    Function::scalar("geometry", 1..=1, |call| {
        stored(call.shape(0)?.into_space(Space::Plane)?)
    }),
    // Output
    Function::scalar("st_astext", 1..=2, |call| {
        Ok(call.shape(0)?.to_wkt(call.places(15)?).into())
    }),
    Function::scalar("st_asewkt", 1..=2, |call| {
        Ok(call.shape(0)?.to_ewkt(call.places(15)?).into())
    }),
    Function::scalar("st_asgeojson", 1..=3, |call| {
        let mut shape = call.shape(0)?;
        // PostGIS's option 8 names a system other than WGS 84, and 0 names none.
        match call.optional(2, Call::integer)? {
            None | Some(8) => {}
            Some(0) => shape = shape.into_space(Space::Plane)?.with_srid(0)?,
            Some(_) => return Err(call.mismatch(2, "0 or 8")),
        }
        Ok(shape.to_geojson(call.places(9)?).into())
    }),
    Function::scalar("st_asbinary", 1..=1, |call| Ok(call.shape(0)?.to_wkb().into())),
    Function::scalar("st_asewkb", 1..=1, |call| Ok(call.shape(0)?.to_ewkb().into())),
    // Properties
    Function::scalar("st_x", 1..=1, |call| coordinate(call, 0)),
    Function::scalar("st_y", 1..=1, |call| coordinate(call, 1)),
    Function::scalar("st_z", 1..=1, |call| {
        coordinate(call, 0)?;
        Ok(call.shape(0)?.altitudes().first().copied().into())
    }),
    Function::scalar("st_ndims", 1..=1, |call| {
        Ok(Value::Integer(
            2 + i64::from(!call.shape(0)?.altitudes().is_empty()),
        ))
    }),
    Function::scalar("st_xmin", 1..=1, |call| extent(call, 0)),
    Function::scalar("st_ymin", 1..=1, |call| extent(call, 1)),
    Function::scalar("st_xmax", 1..=1, |call| extent(call, 2)),
    Function::scalar("st_ymax", 1..=1, |call| extent(call, 3)),
    Function::scalar("st_srid", 1..=1, |call| Ok(call.shape(0)?.srid().into())),
    Function::scalar("st_setsrid", 2..=2, |call| call.with_srid(call.shape(0)?, 1)),
    Function::scalar("st_transform", 2..=2, |call| {
        stored(call.flat(0)?.transformed(call.integer(1)?)?)
    }),
    Function::scalar("st_geometrytype", 1..=1, |call| {
        Ok(format!("ST_{}", call.shape(0)?.kind().name()).into())
    }),
    Function::scalar("st_dimension", 1..=1, |call| {
        Ok(call.shape(0)?.dimension().into())
    }),
    Function::scalar("st_isempty", 1..=1, |call| Ok(call.shape(0)?.is_empty().into())),
    Function::scalar("st_isvalid", 1..=1, |call| {
        Ok(call.shape(0)?.is_valid(call)?.into())
    }),
    Function::scalar("st_npoints", 1..=1, |call| {
        Ok(Value::Integer(call.shape(0)?.vertices() as i64))
    }),
    Function::scalar("st_numgeometries", 1..=1, |call| {
        Ok(Value::Integer(call.shape(0)?.members().len() as i64))
    }),
    Function::scalar("st_geometryn", 2..=2, |call| {
        let (members, index) = (
            call.flat(0)?.members(),
            usize::try_from(call.integer(1)?.saturating_sub(1)),
        );
        stored(index.ok().and_then(|index| members.into_iter().nth(index)))
    }),
    Function::scalar("st_pointn", 2..=2, |call| {
        stored(call.flat(0)?.vertex(call.integer(1)?))
    }),
    Function::scalar("st_exteriorring", 1..=1, |call| stored(call.flat(0)?.exterior())),
    // Relations
    Function::scalar("st_intersects", 2..=2, |call| {
        relation(call, Relation::Intersects)
    }),
    Function::scalar("st_disjoint", 2..=2, |call| relation(call, Relation::Disjoint)),
    Function::scalar("st_contains", 2..=2, |call| relation(call, Relation::Contains)),
    Function::scalar("st_within", 2..=2, |call| relation(call, Relation::Within)),
    Function::scalar("st_covers", 2..=2, |call| relation(call, Relation::Covers)),
    Function::scalar("st_coveredby", 2..=2, |call| relation(call, Relation::CoveredBy)),
    Function::scalar("st_touches", 2..=2, |call| relation(call, Relation::Touches)),
    Function::scalar("st_crosses", 2..=2, |call| relation(call, Relation::Crosses)),
    Function::scalar("st_overlaps", 2..=2, |call| relation(call, Relation::Overlaps)),
    Function::scalar("st_equals", 2..=2, |call| relation(call, Relation::Equals)),
    Function::scalar("st_relate", 2..=2, |call| {
        Ok(call.shape(0)?.relate(&call.shape(1)?, call)?.into())
    }),
    Function::scalar("st_relate", 3..=3, |call| {
        Ok(call
            .shape(0)?
            .matches(&call.shape(1)?, &call.text(2)?, call)?
            .into())
    }),
    Function::scalar("st_dwithin", 3..=3, |call| match call.real(2)? {
        ..0.0 => Err(call.mismatch(2, "zero or more")),
        most => Ok(distance(call)?.is_some_and(|it| it <= most).into()),
    }),
    // Measures
    Function::scalar("st_distance", 2..=2, |call| Ok(distance(call)?.into())),
    Function::scalar("st_distancesphere", 2..=2, |call| {
        Ok(call.shape(0)?.distance_on_sphere(&call.shape(1)?, call)?.into())
    }),
    Function::scalar("st_length", 1..=1, |call| {
        Ok(measured(call)?.length(call)?.into())
    }),
    Function::scalar("st_perimeter", 1..=1, |call| {
        Ok(measured(call)?.perimeter(call)?.into())
    }),
    Function::scalar("st_area", 1..=1, |call| Ok(call.shape(0)?.area(call)?.into())),
    // New shapes
    Function::scalar("st_force2d", 1..=1, |call| {
        stored(call.shape(0)?.with_altitudes(Vec::new())?)
    }),
    Function::scalar("st_flipcoordinates", 1..=1, |call| {
        stored(call.shape(0)?.flipped())
    }),
    Function::scalar("st_makevalid", 1..=1, |call| match call.shape(0)? {
        shape if shape.is_valid(call)? => stored(shape),
        _ => stored(call.flat(0)?.made_valid(call)?),
    }),
    Function::scalar("st_buffer", 2..=3, |call| {
        let segments = call.optional(2, Call::integer)?.unwrap_or(8);
        stored(call.shape(0)?.buffer(call.real(1)?, segments, call)?)
    }),
    Function::scalar("st_intersection", 2..=2, |call| {
        overlay(call, Overlay::Intersection)
    }),
    Function::scalar("st_union", 2..=2, |call| overlay(call, Overlay::Union)),
    Function::scalar("st_difference", 2..=2, |call| overlay(call, Overlay::Difference)),
    Function::scalar("st_symdifference", 2..=2, |call| {
        overlay(call, Overlay::SymmetricDifference)
    }),
    Function::scalar("st_simplify", 2..=2, |call| {
        stored(call.flat(0)?.simplified(call.real(1)?, call)?)
    }),
    Function::scalar("st_centroid", 1..=1, |call| stored(call.flat(0)?.centroid()?)),
    Function::scalar("st_envelope", 1..=1, |call| stored(call.shape(0)?.envelope()?)),
    Function::scalar("st_convexhull", 1..=1, |call| {
        stored(call.flat(0)?.convex_hull(call)?)
    }),
    Function::scalar("st_makeline", 2..=2, |call| {
        stored(Shape::line_through(&[call.flat(0)?, call.flat(1)?])?)
    }),
    Function::aggregate("st_makeline", 1, || {
        gather(|shapes, _| Shape::line_through(shapes))
    }),
    Function::aggregate("st_extent", 1, || Box::<Extent>::default()),
    Function::aggregate("st_collect", 1, || gather(|shapes, _| Shape::collection(shapes))),
    Function::aggregate("st_union", 1, || {
        gather(|shapes, call| {
            Shape::collection(shapes)?
                .map(|all| all.dissolved(call))
                .transpose()
        })
    }),
    // MySQL's dialect has the latitude first in the texts of the SRID 4326, and measures those shapes on the globe.
    Function::scalar("mysql_axes", 1..=1, |call| match call.shape(0)? {
        shape if shape.srid() == 4326 => stored(shape.flipped()),
        shape => stored(shape),
    }),
    Function::scalar("mysql_space", 1..=2, |call| {
        let shape = call.shape(0)?;
        match (shape.srid(), call.optional(1, Call::shape)?) {
            (srid, Some(other)) if other.srid() != srid => {
                Err(Error::refused("the geometries have different SRIDs"))
            }
            (4326, _) => stored(shape.into_space(Space::Globe)?),
            (0 | 3857, _) => stored(shape),
            _ => Err(Error::refused(
                "this dialect supports only the SRIDs 0, 3857 and 4326",
            )),
        }
    }),
];

/// Reads a geometry or a geography from its stored form, WKB, WKT or GeoJSON.
pub fn shape_of(value: ValueRef<'_>) -> Result<Shape> {
    match value {
        ValueRef::Blob(bytes) => Ok(Shape::from_wkb(bytes)?),
        ValueRef::Text(text) => Ok(Shape::from_text(&String::from_utf8_lossy(text))?),
        other => Err(Error::refused(format_args!(
            "{} is not a geometry",
            orion_extension::shown(other)
        ))),
    }
}

/// Reads the arguments of the functions for places.
pub(crate) trait ShapeArguments {
    /// An argument that is a geometry or a geography.
    fn shape(&self, place: usize) -> Result<Shape>;
    /// The same for an operation that would lose altitudes.
    fn flat(&self, place: usize) -> Result<Shape>;
    fn held_text(&self) -> Result<std::borrow::Cow<'_, str>>;
    fn admit(&self, place: usize) -> Result<()>;
    fn with_srid(&self, shape: Shape, place: usize) -> Result<Value>;
    fn places(&self, default: i64) -> Result<usize>;
}

impl ShapeArguments for Call<'_> {
    fn shape(&self, place: usize) -> Result<Shape> {
        self.admit(place)?;
        shape_of(self.raw(place))
    }

    fn flat(&self, place: usize) -> Result<Shape> {
        match self.shape(place)? {
            shape if shape.altitudes().is_empty() => Ok(shape),
            _ => Err(Error::refused(
                "it does not support altitudes; drop them with ST_Force2D",
            )),
        }
    }

    fn held_text(&self) -> Result<std::borrow::Cow<'_, str>> {
        self.admit(0)?;
        self.text(0)
    }

    fn admit(&self, place: usize) -> Result<()> {
        let bytes = length(self.raw(place));
        self.work(bytes)?;
        self.hold(MEMORY_FACTOR * bytes)
    }

    fn with_srid(&self, shape: Shape, place: usize) -> Result<Value> {
        match self.optional(place, Call::integer)? {
            Some(srid) => stored(shape.with_srid(srid)?),
            None => stored(shape),
        }
    }

    fn places(&self, default: i64) -> Result<usize> {
        Ok(self.optional(1, Call::integer)?.unwrap_or(default).clamp(0, 30) as usize)
    }
}

fn stored(shape: impl Into<Option<Shape>>) -> Result<Value> {
    Ok(shape.into().as_ref().map(Shape::to_stored).into())
}

fn coordinate(call: &Call<'_>, axis: usize) -> Result<Value> {
    match call.shape(0)? {
        point if point.kind() == Kind::Point => Ok(point.extent().map(|it| it[axis]).into()),
        other => Err(Error::refused(format_args!(
            "it needs a Point, not a {}",
            other.kind().name()
        ))),
    }
}

fn extent(call: &Call<'_>, side: usize) -> Result<Value> {
    Ok(call.shape(0)?.extent().map(|it| it[side]).into())
}

/// PostGIS counts altitudes in the lengths of a geography, but not in those of a geometry.
fn measured(call: &Call<'_>) -> Result<Shape> {
    match call.shape(0)? {
        shape if shape.is_geography() => call.flat(0),
        shape => Ok(shape),
    }
}

fn relation(call: &Call<'_>, relation: Relation) -> Result<Value> {
    Ok(call.shape(0)?.is_related(relation, &call.shape(1)?, call)?.into())
}

fn distance(call: &Call<'_>) -> Result<Option<f64>> {
    Ok(call.shape(0)?.distance(&call.shape(1)?, call)?)
}

fn overlay(call: &Call<'_>, operation: Overlay) -> Result<Value> {
    stored(call.flat(0)?.overlay(operation, &call.flat(1)?, call)?)
}

type Combine = fn(&[Shape], &Call<'_>) -> orion_geometry::Result<Option<Shape>>;

/// An aggregate that keeps its shapes.
struct Gathered(Vec<Shape>, Combine);

fn gather(combine: Combine) -> Box<dyn Aggregate> {
    Box::new(Gathered(Vec::new(), combine))
}

impl Aggregate for Gathered {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        self.0.extend(row.optional(0, Call::flat)?);
        Ok(())
    }

    fn value(&self, call: &Call<'_>) -> Result<Value> {
        call.work(50 * self.0.len())?;
        stored((self.1)(&self.0, call)?)
    }
}

/// The box around all shapes so far.
#[derive(Default)]
struct Extent(Option<[f64; 4]>);

impl Aggregate for Extent {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        let own = row.optional(0, Call::shape)?.and_then(|shape| shape.extent());
        let united =
            |a: [f64; 4], b: [f64; 4]| [a[0].min(b[0]), a[1].min(b[1]), a[2].max(b[2]), a[3].max(b[3])];
        self.0 = self.0.into_iter().chain(own).reduce(united);
        Ok(())
    }

    fn value(&self, _: &Call<'_>) -> Result<Value> {
        Ok(self.0.map(Shape::box_text).into())
    }
}
