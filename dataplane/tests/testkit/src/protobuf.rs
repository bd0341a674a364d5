//! Builds Protobuf messages by hand.

/// A length-delimited field.
pub fn field(number: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encode_length_delimiter(content.as_ref().len(), &mut bytes).expect("a Vec grows");
    [&bytes, content.as_ref()].concat()
}

/// `content` within fields of these numbers, the outermost first.
pub fn nested(numbers: &[u8], content: impl AsRef<[u8]>) -> Vec<u8> {
    let wrap = |inner, number: &u8| field(*number, inner);
    numbers.iter().rev().fold(content.as_ref().to_vec(), wrap)
}
