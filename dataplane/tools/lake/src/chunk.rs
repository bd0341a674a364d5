//! A [`Chunk`] has the values of one field in a row group, and [`Statistics`] sum up those of a file.

use crate::Result;
use crate::columns::Type;
use crate::logical::Converted;
use parquet::data_type::{BoolType, ByteArray, ByteArrayType, DoubleType, FloatType, Int32Type, Int64Type};
use parquet::file::writer::SerializedColumnWriter;
use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

/// LIMIT: the bytes of a text that serves as a bound.
const BOUND_BYTES_MAX: usize = 64;

#[derive(Clone, Default)]
pub(crate) struct Chunk {
    /// The rows up to the last value.
    rows: usize,
    /// Parquet's definition levels: 0 for NULL, 1 for a value or an empty list, and 2 for an element of a list.
    levels: Vec<i16>,
    /// Its repetition levels: 1 for each element of a list after the first.
    repeats: Vec<i16>,
    longs: Vec<i64>,
    doubles: Vec<f64>,
    floats: Vec<f32>,
    bytes: Vec<ByteArray>,
}

impl Chunk {
    fn skip_to(&mut self, row: usize) {
        self.levels.extend((self.rows..row).map(|_| 0));
        self.repeats.resize(self.levels.len(), 0);
        self.rows = row;
    }

    /// Returns false if the type does not hold the value.
    pub(crate) fn push(&mut self, row: usize, ty: Type, value: ValueRef<'_>) -> bool {
        let elements = self.floats.len();
        match (ty, value) {
            (Type::Long, ValueRef::Integer(integer)) => self.longs.push(integer),
            (Type::Double, ValueRef::Integer(integer)) => self.doubles.push(integer as f64),
            (Type::Double, ValueRef::Real(real)) => self.doubles.push(real),
            (Type::String, ValueRef::Text(bytes))
            | (Type::Binary, ValueRef::Text(bytes) | ValueRef::Blob(bytes)) => {
                self.bytes.push(bytes.to_vec().into())
            }
            _ => match ty.convert(value) {
                Some(Converted::Number(number)) => self.longs.push(number),
                Some(Converted::Floats(floats)) => self.floats.extend(floats),
                None => return false,
            },
        }
        self.skip_to(row);
        self.rows += 1;
        self.repeats.push(0);
        match self.floats.len() - elements {
            0 => self.levels.push(1),
            added => self.levels.extend(std::iter::repeat_n(2, added)),
        }
        self.repeats.resize(self.levels.len(), 1);
        true
    }

    /// Writes it as a column of so many rows.
    pub(crate) fn write(
        mut self,
        rows: usize,
        ty: Type,
        mut column: SerializedColumnWriter<'_>,
    ) -> Result<()> {
        self.skip_to(rows);
        let levels = Some(&self.levels[..]);
        let longs = self.longs.iter();
        match ty {
            Type::Boolean => column.typed::<BoolType>().write_batch(
                &Vec::from_iter(longs.map(|long| *long == 1)),
                levels,
                None,
            ),
            Type::Date => column.typed::<Int32Type>().write_batch(
                &Vec::from_iter(longs.map(|long| *long as i32)),
                levels,
                None,
            ),
            Type::Long | Type::Timestamp | Type::Timestamptz | Type::Decimal(..) => {
                column.typed::<Int64Type>().write_batch(&self.longs, levels, None)
            }
            Type::Double => column
                .typed::<DoubleType>()
                .write_batch(&self.doubles, levels, None),
            Type::Vector => {
                column
                    .typed::<FloatType>()
                    .write_batch(&self.floats, levels, Some(&self.repeats))
            }
            Type::String | Type::Binary => {
                column
                    .typed::<ByteArrayType>()
                    .write_batch(&self.bytes, levels, None)
            }
        }?;
        Ok(column.close()?)
    }
}

/// What a manifest of Iceberg says of a field in a file. It is a part of the stored state.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Statistics {
    pub(crate) nulls: u64,
    /// The least and the greatest value in Iceberg's binary form, as hexadecimal digits.
    pub(crate) bounds: Option<[String; 2]>,
}

/// The extremes of a field so far.
#[derive(Clone, Default)]
pub(crate) struct Extremes {
    values: u64,
    longs: Option<[i64; 2]>,
    doubles: Option<[f64; 2]>,
    bytes: Option<[Vec<u8>; 2]>,
}

impl Extremes {
    pub(crate) fn add(&mut self, chunk: &Chunk) {
        self.values += (chunk.longs.len() + chunk.doubles.len() + chunk.bytes.len()) as u64;
        let longs = || chunk.longs.iter().chain(self.longs.iter().flatten()).copied();
        self.longs = longs().min().zip(longs().max()).map(Into::into);
        let doubles = || chunk.doubles.iter().chain(self.doubles.iter().flatten()).copied();
        self.doubles = doubles()
            .min_by(f64::total_cmp)
            .zip(doubles().max_by(f64::total_cmp))
            .map(Into::into);
        let bytes = || {
            chunk
                .bytes
                .iter()
                .map(ByteArray::data)
                .chain(self.bytes.iter().flatten().map(Vec::as_slice))
        };
        self.bytes = bytes()
            .min()
            .zip(bytes().max())
            .map(|(least, most)| [least.to_vec(), most.to_vec()]);
    }

    /// `None` for a list, whose elements Iceberg would count.
    pub(crate) fn statistics(self, rows: u64, ty: Type) -> Option<Statistics> {
        let of_longs = |encode: fn(i64) -> Vec<u8>| self.longs.map(|bounds| bounds.map(encode));
        let bounds = match ty {
            Type::Vector => return None,
            Type::Boolean => of_longs(|long| vec![long as u8]),
            Type::Date => of_longs(|long| (long as i32).to_le_bytes().into()),
            Type::Long | Type::Timestamp | Type::Timestamptz => of_longs(|long| long.to_le_bytes().into()),
            // A decimal has the fewest bytes that keep its sign.
            Type::Decimal(..) => of_longs(|long| {
                long.to_be_bytes()[((long ^ long >> 63).leading_zeros() as usize - 1) / 8..].into()
            }),
            Type::Double => self
                .doubles
                .map(|bounds| bounds.map(|double| double.to_le_bytes().into())),
            Type::String => self
                .bytes
                .filter(|bounds| bounds.iter().all(|bound| bound.len() <= BOUND_BYTES_MAX)),
            Type::Binary => None,
        };
        Some(Statistics {
            nulls: rows - self.values,
            bounds: bounds.map(|bounds| bounds.map(|bound| data_encoding::HEXLOWER.encode(&bound))),
        })
    }
}
