//! The geometry behind the spatial index.

use crate::places::{ShapeArguments, shape_of};
use orion_extension::{Bounds, Call, Error, Origin, Result, Shapes};
use orion_geometry::{Shape, Target};
use rusqlite::types::ValueRef;

pub(crate) struct Indexed;

fn shape_in(value: ValueRef<'_>) -> Result<Option<Shape>> {
    (value != ValueRef::Null).then(|| shape_of(value)).transpose()
}

impl Shapes for Indexed {
    fn bounds(&self, value: ValueRef<'_>, declared_type: &str) -> Result<Option<Bounds>> {
        let needs_geography = declared_type
            .get(..9)
            .is_some_and(|it| it.eq_ignore_ascii_case("GEOGRAPHY"));
        match shape_in(value)? {
            // Searches would otherwise measure in degrees where the column's type promises metres.
            Some(shape) if needs_geography && !shape.is_geography() => Err(Error::refused(
                "a GEOGRAPHY column needs a geography; convert the value with geography()",
            )),
            shape => Ok(shape.and_then(|shape| shape.bounds())),
        }
    }

    fn origin(&self, call: &Call<'_>, sample: ValueRef<'_>) -> Result<Option<Box<dyn Origin>>> {
        let origin = call.shape(1)?;
        let target = Target::new(origin.clone(), shape_in(sample)?.as_ref().unwrap_or(&origin))?;
        Ok(target.map(|it| Box::new(Search(it)) as _))
    }
}

struct Search(Target);

impl Origin for Search {
    fn least_distance(&self, bounds: Bounds) -> f64 {
        self.0.least_distance(bounds)
    }

    fn distance(&self, value: ValueRef<'_>, call: &Call<'_>) -> Result<Option<f64>> {
        match shape_in(value)? {
            Some(shape) => Ok(self.0.distance(&shape, call)?),
            None => Ok(None),
        }
    }
}
