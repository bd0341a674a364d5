//! A message travels as chunks, each after its length of 16 bits. An empty chunk ends it.

use bytes::{Buf, BytesMut};

/// Moves `offset` over the chunks that have arrived. Returns whether it has passed the end of a message.
pub(crate) fn find_end(input: &[u8], offset: &mut usize) -> bool {
    while let Some(length) = input.get(*offset..).and_then(<[u8]>::first_chunk) {
        let length = usize::from(u16::from_be_bytes(*length));
        *offset += 2 + length;
        if length == 0 {
            return true;
        }
    }
    false
}

/// Removes a whole message of `length` bytes, and returns its content.
pub(crate) fn take(input: &mut BytesMut, length: usize) -> Vec<u8> {
    let mut content = Vec::with_capacity(length);
    while let length @ 1.. = usize::from(input.get_u16()) {
        content.extend_from_slice(&input[..length]);
        input.advance(length);
    }
    content
}

/// Appends a message.
pub(crate) fn put(output: &mut Vec<u8>, content: &[u8]) {
    for chunk in content.chunks(u16::MAX.into()).chain([&[][..]]) {
        output.extend((chunk.len() as u16).to_be_bytes());
        output.extend_from_slice(chunk);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_ends_at_its_last_byte_however_it_arrives() {
        let (content, mut framed, mut offset) = (vec![0; 70_000], Vec::new(), 0);
        put(&mut framed, &content);
        let ends = (0..=framed.len()).position(|arrived| find_end(&framed[..arrived], &mut offset));
        assert_eq!((ends, offset), (Some(framed.len()), framed.len()));
        assert_eq!(take(&mut framed[..].into(), offset), content);
    }
}
