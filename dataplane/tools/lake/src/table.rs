//! Reads the tables of a snapshot, and writes one as a Parquet file.

use crate::Result;
use crate::columns::{Class, Field, Layout, Survey, Type};
use parquet::basic::{Compression, ConvertedType, Repetition, Type as Physical};
use parquet::data_type::{ByteArray, ByteArrayType, DoubleType, Int64Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type as Schema;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Statement};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

/// The memory for the rows of one row group.
const GROUP_BYTES: usize = 32 << 20;

/// The tables that hold data of their own, or else the wanted tables and views. A virtual table holds data if it
/// keeps content or is an R-tree.
pub(crate) fn names(snapshot: &Connection, wanted: &BTreeSet<String>) -> Result<Vec<String>> {
    let mut all = snapshot.prepare(concat!(
        "SELECT name, type = 'table' OR type = 'virtual' AND EXISTS (SELECT 1 FROM pragma_table_list s
             WHERE s.type = 'shadow' AND s.name IN (t.name || '_content', t.name || '_node'))
         FROM pragma_table_list t
         WHERE schema = 'main' AND NOT ",
        orion_lexer::is_internal!("lower(name)"),
        " ORDER BY name"
    ))?;
    let mut names = Vec::new();
    for table in all.query_map([], |row| <(String, bool)>::try_from(row))? {
        let (name, has_data) = table?;
        if wanted.contains(&name.to_ascii_lowercase()) || (wanted.is_empty() && has_data) {
            names.push(name);
        }
    }
    let is_missing = |wanted: &&String| !names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
    match wanted.iter().find(is_missing) {
        Some(name) => Err(crate::Error::Refused(format!(
            "it has no table or view \"{name}\""
        ))),
        None => Ok(names),
    }
}

/// Whether one of the wanted names is that of a view.
pub(crate) fn has_view(snapshot: &Connection, wanted: &BTreeSet<String>) -> Result<bool> {
    let mut view = snapshot.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'view' AND lower(name) = ?")?;
    wanted
        .iter()
        .try_fold(false, |has, name| Ok(has || view.exists([name])?))
}

fn select<'c>(snapshot: &'c Connection, table: &str) -> Result<Statement<'c>> {
    Ok(snapshot.prepare(&format!(
        "SELECT * FROM {} NOT INDEXED",
        orion_lexer::names::quoted(table)
    ))?)
}

/// Counts the kinds of values in each column.
pub(crate) fn survey(snapshot: &Connection, table: &str) -> Result<Vec<Survey>> {
    let mut statement = select(snapshot, table)?;
    let mut surveys = Vec::from_iter(statement.columns().map(|column| Survey {
        name: column.name().to_owned(),
        declared: column.decl_type().unwrap_or_default().to_owned(),
        counts: Default::default(),
    }));
    let mut rows = statement.raw_query();
    while let Some(row) = rows.next()? {
        for (index, survey) in surveys.iter_mut().enumerate() {
            if let Some(class) = Class::of(row.get_ref(index)?) {
                survey.counts[class as usize] += 1;
            }
        }
    }
    Ok(surveys)
}

/// The values of one field in a row group.
#[derive(Clone, Default)]
struct Chunk {
    /// 1 for each row that has a value, and 0 for NULL.
    levels: Vec<i16>,
    longs: Vec<i64>,
    doubles: Vec<f64>,
    bytes: Vec<ByteArray>,
}

impl Chunk {
    /// Returns false if the type does not hold the value.
    fn push(&mut self, row: usize, ty: Type, value: ValueRef<'_>) -> bool {
        match (ty, value) {
            (Type::Long, ValueRef::Integer(integer)) => self.longs.push(integer),
            (Type::Double, ValueRef::Integer(integer)) => self.doubles.push(integer as f64),
            (Type::Double, ValueRef::Real(real)) => self.doubles.push(real),
            (Type::String, ValueRef::Text(bytes))
            | (Type::Binary, ValueRef::Text(bytes) | ValueRef::Blob(bytes)) => {
                self.bytes.push(bytes.to_vec().into())
            }
            _ => return false,
        }
        self.levels.resize(row, 0);
        self.levels.push(1);
        true
    }
}

/// Writes the rows of a table, and returns their number.
pub(crate) fn write(
    snapshot: &Connection,
    table: &str,
    database: &str,
    layout: &Layout,
    path: &Path,
) -> Result<u64> {
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .build();
    let mut file =
        SerializedFileWriter::new(File::create(path)?, schema(&layout.fields)?, properties.into())?;
    let mut statement = select(snapshot, table)?;
    let (mut rows, mut total) = (statement.raw_query(), 0);
    loop {
        let (mut chunks, mut count, mut bytes) = (vec![Chunk::default(); layout.fields.len()], 0, 0);
        while bytes < GROUP_BYTES
            && let Some(row) = rows.next()?
        {
            chunks[0].push(count, Type::String, database.into());
            for (index, targets) in layout.targets.iter().enumerate() {
                let value = row.get_ref(index)?;
                let target = Class::of(value).map(|class| targets[class as usize]);
                if target.is_some_and(|it| !chunks[it].push(count, layout.fields[it].ty, value)) {
                    return Err(crate::Error::Refused(
                        "its values differ each time that it is read".to_owned(),
                    ));
                }
                bytes += value.as_bytes().map_or(8, |it| it.len() + 64);
            }
            (count, bytes) = (count + 1, bytes + 100 + 2 * chunks.len());
        }
        if count == 0 {
            file.close()?;
            return Ok(total);
        }
        let mut group = file.next_row_group()?;
        for (mut chunk, field) in chunks.into_iter().zip(&layout.fields) {
            let Some(mut column) = group.next_column()? else {
                break;
            };
            chunk.levels.resize(count, 0);
            let levels = Some(&chunk.levels[..]);
            match field.ty {
                Type::Long => column
                    .typed::<Int64Type>()
                    .write_batch(&chunk.longs, levels, None)?,
                Type::Double => column
                    .typed::<DoubleType>()
                    .write_batch(&chunk.doubles, levels, None)?,
                Type::String | Type::Binary => {
                    column
                        .typed::<ByteArrayType>()
                        .write_batch(&chunk.bytes, levels, None)?
                }
            };
            column.close()?;
        }
        group.close()?;
        total += count as u64;
    }
}

fn schema(fields: &[Field]) -> Result<Arc<Schema>> {
    let columns = fields.iter().zip(1..).map(|(field, id)| {
        let (physical, meaning) = match field.ty {
            Type::Long => (Physical::INT64, ConvertedType::NONE),
            Type::Double => (Physical::DOUBLE, ConvertedType::NONE),
            Type::String => (Physical::BYTE_ARRAY, ConvertedType::UTF8),
            Type::Binary => (Physical::BYTE_ARRAY, ConvertedType::NONE),
        };
        let column = Schema::primitive_type_builder(&field.name, physical).with_converted_type(meaning);
        column
            .with_repetition(Repetition::OPTIONAL)
            .with_id(Some(id))
            .build()
            .map(Arc::new)
    });
    let columns = columns.collect::<std::result::Result<_, _>>()?;
    Ok(Schema::group_type_builder("table")
        .with_fields(columns)
        .build()?
        .into())
}
