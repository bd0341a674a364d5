//! The packets of the MySQL protocol, and statements in its dialect. The translator must return a plan or an error.

#![no_main]

use orion_sql_compiler::mysql::{Modes, Script, translate};
use orion_sql_compiler::{Object, Schema};
use std::sync::LazyLock;

/// The table of the comparison with MySQL, whose scripts are good seeds.
static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let create = Script::new(include_bytes!("../../tests/mysql/tables.sql")).take().expect("valid");
    let plan = translate(&create.text, &Schema::new(&[]).for_mysql("app"), Modes::default(), &[]).expect("valid");
    let table = Object {
        kind: "table".to_owned(),
        name: "item".to_owned(),
        table: "item".to_owned(),
        sql: plan.steps[0].sql.clone(),
        ..Object::default()
    };
    Schema::new(&[table]).for_mysql("app")
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    orion_mysql::fuzzing::messages(bytes);
    if let Ok(statement) = Script::new(bytes).take() {
        let _ = orion_sql_compiler::mysql::Command::parse(&statement.text);
        let types = vec![Some(orion_sql_types::mysql::Class::Text.ty()); statement.slots.len()];
        let _ = translate(&statement.text, &SCHEMA, Modes::default(), &types);
    }
});
