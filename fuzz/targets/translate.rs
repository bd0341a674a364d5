//! Statements in PostgreSQL's dialect. The translator must return a plan or an error.

#![no_main]

use orion_sql_types::Zone;
use orion_sql_compiler::{Object, Schema, translate};
use std::sync::LazyLock;

/// The tables of the comparison with PostgreSQL, whose scripts are good seeds.
static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let mut objects = Vec::new();
    let tables = include_str!("../../tests/postgres/tables.sql").split(";\n");
    for (sql, name) in tables.filter(|sql| sql.starts_with("CREATE TABLE")).zip(["item", "part"]) {
        let plan = translate(sql, &Schema::new(&objects), &Zone::default(), &[]).expect("valid");
        objects.push(Object {
            kind: "table".to_owned(),
            name: name.to_owned(),
            table: name.to_owned(),
            sql: plan.steps[0].sql.clone(),
            rowid: objects.len() as i64,
            ..Object::default()
        });
    }
    Schema::new(&objects)
});

libfuzzer_sys::fuzz_target!(|sql: &str| {
    for statement in sql.split(";\n") {
        let _ = translate(statement, &SCHEMA, &Zone::default(), &[]);
    }
});
