//! Reads the tables of a snapshot, and writes one as a Parquet file.

use crate::Result;
use crate::chunk::{Chunk, Extremes, Statistics};
use crate::columns::{Class, ELEMENT_IDS, Field, Layout, Survey, Type};
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type as Schema;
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
        logical: Type::logical(&column.decl_type().unwrap_or_default().to_ascii_uppercase()),
        converted: Default::default(),
    }));
    let mut rows = statement.raw_query();
    while let Some(row) = rows.next()? {
        for (index, survey) in surveys.iter_mut().enumerate() {
            let value = row.get_ref(index)?;
            if let Some(class) = Class::of(value) {
                survey.counts[class as usize] += 1;
                survey.converted[class as usize] +=
                    u64::from(survey.logical.and_then(|ty| ty.convert(value)).is_some());
            }
        }
    }
    Ok(surveys)
}

/// Writes the rows of a table, and returns their number and the statistics of each field.
pub(crate) fn write(
    snapshot: &Connection,
    table: &str,
    database: &str,
    layout: &Layout,
    path: &Path,
) -> Result<(u64, Vec<Option<Statistics>>)> {
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .build();
    let mut file =
        SerializedFileWriter::new(File::create(path)?, schema(&layout.fields)?, properties.into())?;
    let mut statement = select(snapshot, table)?;
    let (mut rows, mut total) = (statement.raw_query(), 0);
    let mut extremes = vec![Extremes::default(); layout.fields.len()];
    loop {
        let (mut chunks, mut count, mut bytes) = (vec![Chunk::default(); layout.fields.len()], 0, 0);
        while bytes < GROUP_BYTES
            && let Some(row) = rows.next()?
        {
            chunks[0].push(count, Type::String, database.into());
            for (index, targets) in layout.targets.iter().enumerate() {
                let value = row.get_ref(index)?;
                let is_taken = layout.preferred[index]
                    .is_some_and(|main| chunks[main].push(count, layout.fields[main].ty, value));
                let target = Class::of(value)
                    .filter(|_| !is_taken)
                    .map(|class| targets[class as usize]);
                if target.is_some_and(|it| !chunks[it].push(count, layout.fields[it].ty, value)) {
                    return Err(crate::Error::Refused(
                        "its values differ each time that it is read".to_owned(),
                    ));
                }
                bytes += value.as_bytes().map_or(8, |it| 2 * it.len() + 64);
            }
            (count, bytes) = (count + 1, bytes + 100 + 2 * chunks.len());
        }
        if count == 0 {
            file.close()?;
            let fields = extremes.into_iter().zip(&layout.fields);
            return Ok((
                total,
                fields
                    .map(|(extremes, field)| extremes.statistics(total, field.ty))
                    .collect(),
            ));
        }
        let mut group = file.next_row_group()?;
        for ((chunk, field), extremes) in chunks.into_iter().zip(&layout.fields).zip(&mut extremes) {
            let Some(column) = group.next_column()? else {
                break;
            };
            extremes.add(&chunk);
            chunk.write(count, field.ty, column)?;
        }
        group.close()?;
        total += count as u64;
    }
}

fn schema(fields: &[Field]) -> Result<Arc<Schema>> {
    let columns = fields
        .iter()
        .zip(1..)
        .map(|(field, id)| column(field, id).map(Arc::new));
    let columns = columns.collect::<std::result::Result<_, _>>()?;
    Ok(Schema::group_type_builder("table")
        .with_fields(columns)
        .build()?
        .into())
}

fn column(Field { name, ty, .. }: &Field, id: i32) -> parquet::errors::Result<Schema> {
    let of = |physical| Schema::primitive_type_builder(name, physical);
    let with = |physical, meaning| of(physical).with_logical_type(Some(meaning));
    let column = match *ty {
        Type::Long => of(Physical::INT64),
        Type::Double => of(Physical::DOUBLE),
        Type::String => with(Physical::BYTE_ARRAY, LogicalType::String),
        Type::Binary => of(Physical::BYTE_ARRAY),
        Type::Boolean => of(Physical::BOOLEAN),
        Type::Date => with(Physical::INT32, LogicalType::Date),
        Type::Timestamp | Type::Timestamptz => with(
            Physical::INT64,
            LogicalType::timestamp(*ty == Type::Timestamptz, TimeUnit::MICROS),
        ),
        Type::Decimal(digits, scale) => {
            with(Physical::INT64, LogicalType::decimal(scale.into(), digits.into()))
                .with_precision(digits.into())
                .with_scale(scale.into())
        }
        Type::Vector => {
            let element = Schema::primitive_type_builder("element", Physical::FLOAT)
                .with_repetition(Repetition::REQUIRED);
            let element = element.with_id(Some(ELEMENT_IDS + id)).build()?;
            let list = Schema::group_type_builder("list").with_repetition(Repetition::REPEATED);
            return Schema::group_type_builder(name)
                .with_logical_type(Some(LogicalType::List))
                .with_repetition(Repetition::OPTIONAL)
                .with_fields(vec![list.with_fields(vec![element.into()]).build()?.into()])
                .with_id(Some(id))
                .build();
        }
    };
    column
        .with_repetition(Repetition::OPTIONAL)
        .with_id(Some(id))
        .build()
}
