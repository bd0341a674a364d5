//! PEM armor (RFC 7468) around short keys.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The bytes within armor of this label; None where the text is anything else.
pub fn read(text: &str, label: &str) -> Option<Vec<u8>> {
    let body = text
        .trim()
        .strip_prefix(&format!("-----BEGIN {label}-----"))?
        .strip_suffix(&format!("-----END {label}-----"))?;
    let body: String = body.split_whitespace().collect();
    STANDARD.decode(body).ok()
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

/// Armor of this label.
pub fn write(der: &[u8], label: &str) -> String {
    let body = STANDARD.encode(der);
    let lines = body.as_bytes().chunks(64);
    let lines = lines.map(|line| String::from_utf8_lossy(line).into_owned() + "\n");
    let lines: String = lines.collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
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
    fn what_is_written_is_read_under_its_label_only() {
        for length in [0, 1, 32, 48, 49, 200] {
            let der: Vec<u8> = (0..length).collect();
            let text = write(&der, "PUBLIC KEY");
            assert!(text.lines().all(|line| line.len() <= 64), "{text}");
            assert_eq!(read(&text, "PUBLIC KEY"), Some(der));
            assert_eq!(read(&text, "PRIVATE KEY"), None);
        }
    }
}
