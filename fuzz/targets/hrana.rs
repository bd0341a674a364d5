//! Hrana's requests, in JSON and in Protobuf.

#![no_main]

use orion_wire::Encoding;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        drop(encoding.client_message(bytes));
        drop(encoding.cursor(bytes));
        // A socket forwards its requests as JSON, which must not change them.
        if let Ok(pipeline) = encoding.pipeline(bytes) {
            let json = serde_json::to_vec(&pipeline).expect("a pipeline has a JSON form");
            assert_eq!(Encoding::Json.pipeline(&json), Ok(pipeline));
        }
    }
});
