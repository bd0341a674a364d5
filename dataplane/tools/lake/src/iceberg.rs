//! The metadata of a dataset as a table of Iceberg's format version 2, which is partitioned by database.
//!
//! The table needs no catalog: `metadata/version-hint.text` has the number of its newest `v<N>.metadata.json`. Each
//! snapshot has one manifest, which lists all of its files.

use crate::Result;
use crate::avro::Values;
use crate::columns::{ELEMENT_IDS, Field, Type};
use crate::objects::Objects;
use crate::state::{DIRECTORY, DataFile, Dataset};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::num::NonZeroUsize;
use std::time::{SystemTime, UNIX_EPOCH};
use uuid::Uuid;

const PARTITION_FIELD: i32 = 1000;

/// The snapshots of a dataset. It is a part of the stored state.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct History {
    id: Option<Uuid>,
    /// The number of the newest metadata file.
    version: u64,
    snapshots: Vec<Snapshot>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Snapshot {
    id: i64,
    sequence: i64,
    time_ms: u64,
    /// The first metadata file that has it.
    version: u64,
    /// The number of its fields. That also serves as the id of its schema, because fields are only added.
    fields: usize,
    /// Iceberg's summary.
    summary: Value,
}

/// The status of a file in a manifest.
#[derive(Clone, Copy, PartialEq)]
enum Status {
    Existing,
    Added,
    Deleted,
}

impl Dataset {
    fn metadata(&self, name: impl std::fmt::Display) -> String {
        format!("{}/metadata/{name}", self.directory())
    }

    /// The manifest of a snapshot, its manifest list, and the list of the data files that it has replaced.
    fn paths(&self, snapshot: i64) -> [String; 3] {
        [
            self.metadata(format_args!("manifest-{snapshot}.avro")),
            self.metadata(format_args!("snap-{snapshot}.avro")),
            format!("{DIRECTORY}/replaced-{snapshot}.json"),
        ]
    }
}

/// Adds a snapshot and writes its manifests, if the dataset has changed.
pub(crate) async fn add_snapshot(
    dataset: &mut Dataset,
    before: Option<&Dataset>,
    location: &str,
    objects: &Objects,
) -> Result<()> {
    if before == Some(dataset) {
        return Ok(());
    }
    let last = dataset.history.snapshots.last();
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64;
    let mut snapshot = Snapshot {
        id: (Uuid::new_v4().as_u64_pair().1 >> 1).cast_signed(),
        sequence: last.map_or(0, |it| it.sequence) + 1,
        time_ms: now.max(last.map_or(0, |it| it.time_ms + 1)),
        version: dataset.history.version + 1,
        fields: dataset.columns.0.len(),
        summary: Value::Null,
    };
    let added_by = (snapshot.id, snapshot.sequence);
    for file in dataset.files.values_mut() {
        file.added_by.get_or_insert(added_by);
    }
    let mut replaced = Vec::from_iter(before.into_iter().flat_map(|it| &it.files));
    replaced.retain(|(database, file)| dataset.files.get(*database) != Some(file));
    let status = |file: &DataFile| {
        if file.added_by == Some(added_by) {
            Status::Added
        } else {
            Status::Existing
        }
    };
    let present = dataset
        .files
        .iter()
        .map(|(database, file)| (status(file), database, file));
    let entries = Vec::from_iter(
        present.chain(
            replaced
                .iter()
                .map(|&(database, file)| (Status::Deleted, database, file)),
        ),
    );
    let [added, existing, deleted] = [Status::Added, Status::Existing, Status::Deleted].map(|wanted| {
        let files = entries.iter().filter(|(status, ..)| *status == wanted);
        files.fold([0, 0], |[count, rows], (.., file)| {
            [count + 1, rows + file.rows as i64]
        })
    });
    let [manifest_path, list_path, replaced_path] = dataset.paths(snapshot.id);
    let manifest = manifest(&entries, &dataset.columns.0, snapshot.id, location);
    let oldest = dataset.files.values().filter_map(|it| Some(it.added_by?.1)).min();
    let mut list = Values::default();
    list.text(&format!("{location}/{manifest_path}"));
    let head = [
        manifest.len() as i64,
        0,
        0,
        snapshot.sequence,
        oldest.unwrap_or(snapshot.sequence),
        snapshot.id,
    ];
    for number in head.into_iter().chain(
        [0, 1]
            .into_iter()
            .flat_map(|it| [added[it], existing[it], deleted[it]]),
    ) {
        list.number(number);
    }
    let metadata = [
        ("avro.schema", list_schema().to_string()),
        ("format-version", "2".to_owned()),
        ("snapshot-id", snapshot.id.to_string()),
        ("sequence-number", snapshot.sequence.to_string()),
    ];
    objects.put(&manifest_path, manifest).await?;
    objects.put(&list_path, list.into_file(1, &metadata)).await?;
    let replaced = serde_json::to_vec(&Vec::from_iter(replaced.iter().map(|(_, file)| &file.path)))?;
    objects.put(&replaced_path, replaced).await?;
    snapshot.summary = json!({
        "operation": if deleted[0] == 0 { "append" } else { "overwrite" },
        "added-data-files": added[0].to_string(),
        "added-records": added[1].to_string(),
        "deleted-data-files": deleted[0].to_string(),
        "deleted-records": deleted[1].to_string(),
        "total-data-files": (added[0] + existing[0]).to_string(),
        "total-records": (added[1] + existing[1]).to_string(),
    });
    dataset.history.id.get_or_insert_with(Uuid::new_v4);
    dataset.history.version = snapshot.version;
    dataset.history.snapshots.push(snapshot);
    Ok(())
}

/// Forgets the snapshots beyond `keep`, and returns the objects that only they need.
pub(crate) async fn expire(
    dataset: &mut Dataset,
    keep: Option<NonZeroUsize>,
    objects: &Objects,
) -> Result<Vec<String>> {
    let snapshots = &dataset.history.snapshots;
    let (count, mut paths) = (
        keep.map_or(0, |keep| snapshots.len().saturating_sub(keep.get())),
        Vec::new(),
    );
    for pair in snapshots.windows(2).take(count) {
        let [.., replaced] = dataset.paths(pair[1].id);
        if let Some(json) = objects.get(&replaced).await? {
            paths.extend(serde_json::from_slice::<Vec<String>>(&json)?);
        }
        paths.extend(dataset.paths(pair[0].id));
        paths.extend(
            (pair[0].version..pair[1].version)
                .map(|it| dataset.metadata(format_args!("v{it}.metadata.json"))),
        );
    }
    dataset.history.snapshots.drain(..count);
    dataset.history.version += u64::from(count > 0);
    Ok(paths)
}

/// Makes the newest snapshot the current one for readers.
pub(crate) async fn publish(dataset: &Dataset, location: &str, objects: &Objects) -> Result<()> {
    let History {
        id,
        version,
        snapshots,
    } = &dataset.history;
    let (hint, number) = (
        dataset.metadata("version-hint.text"),
        version.to_string().into_bytes(),
    );
    let Some(current) = snapshots.last() else {
        return Ok(());
    };
    if objects.get(&hint).await?.as_ref() == Some(&number) {
        return Ok(());
    }
    let mut sizes = Vec::from_iter(snapshots.iter().map(|it| it.fields));
    sizes.dedup();
    let parents = [None].into_iter().chain(snapshots.iter().map(Some));
    let described = snapshots.iter().zip(parents).map(|(it, parent)| {
        let mut described = json!({
            "snapshot-id": it.id,
            "sequence-number": it.sequence,
            "timestamp-ms": it.time_ms,
            "manifest-list": format!("{location}/{}", dataset.paths(it.id)[1]),
            "summary": it.summary,
            "schema-id": it.fields,
        });
        if let Some(parent) = parent {
            described["parent-snapshot-id"] = parent.id.into();
        }
        described
    });
    let metadata = json!({
        "format-version": 2,
        "table-uuid": id,
        "location": format!("{location}/{}", dataset.directory()),
        "last-sequence-number": current.sequence,
        "last-updated-ms": current.time_ms,
        "last-column-id": last_id(&dataset.columns.0[..current.fields]),
        "schemas": Vec::from_iter(sizes.iter().map(|size| schema(&dataset.columns.0[..*size]))),
        "current-schema-id": current.fields,
        "partition-specs": [{"spec-id": 0, "fields": partition_spec()}],
        "default-spec-id": 0,
        "last-partition-id": PARTITION_FIELD,
        "sort-orders": [{"order-id": 0, "fields": []}],
        "default-sort-order-id": 0,
        "properties": {},
        "current-snapshot-id": current.id,
        "refs": {"main": {"snapshot-id": current.id, "type": "branch"}},
        "snapshots": Vec::from_iter(described),
        "snapshot-log": Vec::from_iter(snapshots.iter().map(|it| json!({"snapshot-id": it.id, "timestamp-ms": it.time_ms}))),
        "metadata-log": [],
    });
    let path = dataset.metadata(format_args!("v{version}.metadata.json"));
    objects.put(&path, serde_json::to_vec(&metadata)?).await?;
    objects.put(&hint, number).await
}

fn schema(fields: &[Field]) -> Value {
    let described = fields.iter().zip(1..).map(
        |(field, id)| json!({"id": id, "name": field.name, "required": false, "type": type_of(field, id)}),
    );
    json!({"type": "struct", "schema-id": fields.len(), "fields": Vec::from_iter(described)})
}

fn type_of(field: &Field, id: i32) -> Value {
    match field.ty {
        Type::Decimal(digits, scale) => json!(format!("decimal({digits}, {scale})")),
        Type::Vector => {
            json!({"type": "list", "element-id": ELEMENT_IDS + id, "element": "float", "element-required": true})
        }
        named => json!(named),
    }
}

/// No id of a field or of the elements of a list is larger.
fn last_id(fields: &[Field]) -> i32 {
    let has_list = fields.iter().any(|field| field.ty == Type::Vector);
    fields.len() as i32 + if has_list { ELEMENT_IDS } else { 0 }
}

fn partition_spec() -> Value {
    json!([{"source-id": 1, "field-id": PARTITION_FIELD, "name": "_database", "transform": "identity"}])
}

fn manifest(
    entries: &[(Status, &String, &DataFile)],
    fields: &[Field],
    snapshot: i64,
    location: &str,
) -> Vec<u8> {
    let mut values = Values::default();
    for (status, database, file) in entries {
        let (added_by, sequence) = file.added_by.unwrap_or_default();
        values
            .number(*status as i64)
            .some()
            .number(if *status == Status::Deleted {
                snapshot
            } else {
                added_by
            });
        values.some().number(sequence).some().number(sequence);
        values
            .number(0)
            .text(&format!("{location}/{}", file.path))
            .text("PARQUET");
        values
            .some()
            .text(database)
            .number(file.rows as i64)
            .number(file.bytes as i64);
        let known = || {
            (1..)
                .zip(&file.statistics)
                .filter_map(|(id, field)| Some((id, field.as_ref()?)))
        };
        values.map(known().map(|(id, _)| (id, file.rows as i64)), Values::number);
        values.map(
            known().map(|(id, field)| (id, field.nulls as i64)),
            Values::number,
        );
        for side in [0, 1] {
            let decoded = |bounds: &[String; 2]| data_encoding::HEXLOWER.decode(bounds[side].as_bytes()).ok();
            let bounds = known().filter_map(|(id, field)| Some((id, decoded(field.bounds.as_ref()?)?)));
            values.map(bounds, |values, bound| values.bytes(&bound));
        }
    }
    let map = |key: i32, ty: &str| {
        let pair = record(
            &format!("k{key}_v{}", key + 1),
            [("key", key, json!("int")), ("value", key + 1, json!(ty))],
        );
        json!(["null", {"type": "array", "logicalType": "map", "items": pair}])
    };
    let optional = |ty: &str| json!(["null", ty]);
    let file = record(
        "r2",
        [
            ("content", 134, json!("int")),
            ("file_path", 100, json!("string")),
            ("file_format", 101, json!("string")),
            (
                "partition",
                102,
                record("r102", [("_database", PARTITION_FIELD, optional("string"))]),
            ),
            ("record_count", 103, json!("long")),
            ("file_size_in_bytes", 104, json!("long")),
            ("value_counts", 109, map(119, "long")),
            ("null_value_counts", 110, map(121, "long")),
            ("lower_bounds", 125, map(126, "bytes")),
            ("upper_bounds", 128, map(129, "bytes")),
        ],
    );
    let entry = record(
        "manifest_entry",
        [
            ("status", 0, json!("int")),
            ("snapshot_id", 1, optional("long")),
            ("sequence_number", 3, optional("long")),
            ("file_sequence_number", 4, optional("long")),
            ("data_file", 2, file),
        ],
    );
    let metadata = [
        ("avro.schema", entry.to_string()),
        ("format-version", "2".to_owned()),
        ("content", "data".to_owned()),
        ("schema", schema(fields).to_string()),
        ("schema-id", fields.len().to_string()),
        ("partition-spec", partition_spec().to_string()),
        ("partition-spec-id", "0".to_owned()),
    ];
    values.into_file(entries.len(), &metadata)
}

fn list_schema() -> Value {
    let fields = [
        ("manifest_path", 500, "string"),
        ("manifest_length", 501, "long"),
        ("partition_spec_id", 502, "int"),
        ("content", 517, "int"),
        ("sequence_number", 515, "long"),
        ("min_sequence_number", 516, "long"),
        ("added_snapshot_id", 503, "long"),
        ("added_files_count", 504, "int"),
        ("existing_files_count", 505, "int"),
        ("deleted_files_count", 506, "int"),
        ("added_rows_count", 512, "long"),
        ("existing_rows_count", 513, "long"),
        ("deleted_rows_count", 514, "long"),
    ];
    record(
        "manifest_file",
        fields.map(|(name, id, ty)| (name, id, json!(ty))),
    )
}

/// The Avro schema of a record, whose fields have a name, an id and a type.
fn record<const N: usize>(name: &str, fields: [(&str, i32, Value); N]) -> Value {
    let fields = fields.map(|(name, id, ty)| json!({"name": name, "field-id": id, "type": ty}));
    json!({"type": "record", "name": name, "fields": fields.to_vec()})
}
