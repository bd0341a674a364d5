//! The messages of gRPC calls, and the pull requests of Turso Sync.

#![no_main]

use orion_wire::parts;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = parts::decode_statement(bytes);
    let _ = parts::decode_batch(bytes);
    orion_http::http::is_pull(bytes);
});
