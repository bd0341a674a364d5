//! The requests of Cassandra's protocol, and statements of CQL.

#![no_main]

const PREPARE: u8 = 0x09;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    orion_cql::is_valid_request(PREPARE, &[&(bytes.len() as u32).to_be_bytes(), bytes].concat());
    if let [opcode, body @ ..] = bytes {
        orion_cql::is_valid_request(*opcode, body);
    }
});
