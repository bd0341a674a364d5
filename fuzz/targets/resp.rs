//! Requests of the Redis protocol. The result must not depend on how the bytes are split into reads.

#![no_main]

use orion_redis::{Malformed, Parser, Request};

const BYTES_MAX: usize = 1024;

/// Returns the complete requests, and the error that follows them.
fn parse(bytes: &[u8], read_bytes: usize) -> (Vec<Request>, Option<Malformed>) {
    let (mut parser, mut input, mut requests) = (Parser::default(), Vec::new(), Vec::new());
    for read in bytes.chunks(read_bytes) {
        input.extend_from_slice(read);
        loop {
            match parser.parse(&input, BYTES_MAX) {
                Ok(Some(request)) => {
                    assert!(request.length > 0);
                    input.drain(..request.length);
                    requests.push(request);
                }
                Ok(None) => break,
                Err(malformed) => return (requests, Some(malformed)),
            }
        }
    }
    (requests, None)
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some((read_bytes, bytes)) = bytes.split_first() {
        assert_eq!(
            parse(bytes, usize::from(*read_bytes) + 1),
            parse(bytes, usize::MAX)
        );
    }
});
