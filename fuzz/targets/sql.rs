//! The statements that libSQL adds to SQLite.

#![no_main]

use orion_sqlite::sql::fuzzing;

libfuzzer_sys::fuzz_target!(|sql: &str| {
    fuzzing::statement(sql);
    fuzzing::script(sql);
});

use orion_functions as _;
