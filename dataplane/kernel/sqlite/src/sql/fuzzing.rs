//! Entry points for fuzz targets. Each accepts any input, and panics only if it finds a bug.

use super::vector::{Element, Vector};
use super::{Budget, Connection, Options, Role, dialect};
use crate::vfs::memory::Memory;
use std::time::Duration;

/// Runs the recognizers and parsers of libSQL's statements on `sql`, without a database.
///
/// libSQL's parser panics on some invalid input, and that panic is caught. A target must therefore not abort
/// on a caught panic.
pub fn statement(sql: &str) {
    super::expected_panics::hush_expected_panics();
    drop(dialect::translate_single(sql));
    dialect::unsupported_feature(sql);
    assert!(sql.is_char_boundary(dialect::tokens::statement_length(sql)));
}

/// Reads `bytes` as the blob and as the text of a vector, and converts the result to every type.
pub fn vector(bytes: &[u8]) {
    let vectors = [Vector::from_blob(bytes), Vector::from_text(bytes, Element::F64)];
    for vector in vectors.into_iter().flatten() {
        assert!(vector.to_text().starts_with('['));
        for element in Element::ALL {
            let converted = vector.converted(element);
            assert_eq!(Vector::from_blob(&converted.to_blob()), Ok(converted));
        }
    }
}

/// Runs `sql` as a script on a small database. This reaches ALTER COLUMN, vector indexes, REGEXP and the UUID
/// functions. Whatever the script does, the schema must remain readable.
pub fn script(sql: &str) {
    const SCHEMA: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT UNIQUE, b, e F32_BLOB(2));
        INSERT INTO t VALUES (1, '1', NULL, vector('[1,0]')), (2, 'x', 2.5, NULL);
        CREATE INDEX i ON t (libsql_vector_idx(e))";
    let budget = || Budget::lasting(Duration::from_secs(1), 1 << 20);
    let memory = Memory::new();
    let open = || Connection::open(memory.writer(), Options::new(Role::Writer)).expect("a connection opens");
    let mut connection = open();
    connection
        .sequence(SCHEMA, &mut budget())
        .expect("the schema is valid");
    drop(connection.sequence(sql, &mut budget()));
    drop(connection);
    let read = open().sequence("SELECT * FROM sqlite_schema", &mut budget());
    read.expect("the schema is readable");
}
