//! WebSocket frames. The result must not depend on how the bytes are split into reads.

#![no_main]

use orion_wire::frames::{Decoder, FrameError, Piece};

/// Returns the payload bytes, and the other pieces with their positions among those bytes.
fn decode(bytes: &[u8], read_bytes: usize) -> Result<(Vec<u8>, Vec<(usize, String)>), FrameError> {
    let (mut decoder, mut input) = (Decoder::default(), Vec::new());
    let (mut payload, mut others) = (Vec::new(), Vec::new());
    for read in bytes.chunks(read_bytes) {
        input.extend_from_slice(read);
        while let Some((used, piece)) = decoder.decode(&mut input)? {
            match piece {
                Piece::Payload(bytes) => payload.extend_from_slice(bytes),
                other => others.push((payload.len(), format!("{other:?}"))),
            }
            input.drain(..used);
        }
    }
    Ok((payload, others))
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some((read_bytes, bytes)) = bytes.split_first() {
        assert_eq!(
            decode(bytes, usize::from(*read_bytes) + 1),
            decode(bytes, usize::MAX)
        );
    }
});
