//! PEM (RFC 7468) for short keys, on top of the `pem` crate.
//!
//! `rustls-pki-types` cannot write PEM, and it refuses a key that YAML or a shell has folded into one line.

use ::pem::{EncodeConfig, LineEnding, Pem};

/// Decodes a text that is exactly one block with this label.
pub fn read(text: &str, label: &str) -> Option<Vec<u8>> {
    let text = text.trim();
    if blocks(text).ne([text]) {
        return None;
    }
    // The parser would take the lines before a blank one for headers.
    let block = ::pem::parse(text.replace(['\r', '\n'], " ")).ok()?;
    (block.tag() == label).then(|| block.into_contents())
}

/// Each block of armor in a text, without the comments around it. A block without an end reaches to the end
/// of the text. A block that is commented out with `#` is skipped.
pub fn blocks(text: &str) -> impl Iterator<Item = &str> {
    let is_comment = |at: usize| {
        text[..at]
            .rsplit('\n')
            .next()
            .is_some_and(|line| line.contains('#'))
    };
    let starts = text.match_indices("-----BEGIN ");
    starts.filter(move |(at, _)| !is_comment(*at)).map(|(at, _)| {
        let block = &text[at..];
        let end = block
            .find("-----END ")
            .and_then(|end| Some(end + 10 + block[end + 5..].find("-----")?));
        &block[..end.unwrap_or(block.len())]
    })
}

/// Encodes one block with this label.
pub fn write(der: &[u8], label: &str) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    ::pem::encode_config(&Pem::new(label, der), config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_that_is_commented_out_is_skipped() {
        let (old, new) = (write(&[1], "PUBLIC KEY"), write(&[2], "PUBLIC KEY"));
        let text = format!("# {}# the new one\n{new}", old.replace('\n', "\n# "));
        assert_eq!(Vec::from_iter(blocks(&text)), [new.trim()]);
    }

    #[test]
    fn a_pem_block_is_read_only_under_its_own_label() {
        for length in [0, 1, 32, 48, 49, 200] {
            let der: Vec<u8> = (0..length).collect();
            let text = write(&der, "PUBLIC KEY");
            assert!(text.lines().all(|line| line.len() <= 64), "{text}");
            for saved in [text.replace('\n', " "), text.replace('\n', "\r\n\r\n")] {
                assert_eq!(read(&saved, "PUBLIC KEY").as_ref(), Some(&der), "{saved:?}");
            }
            assert_eq!(read(&text.repeat(2), "PUBLIC KEY"), None);
            assert_eq!(read(&text, "PUBLIC KEY"), Some(der));
            assert_eq!(read(&text, "PRIVATE KEY"), None);
        }
    }
}
