//! Escapes control characters in output that goes to a terminal.
//!
//! Query results and error messages can contain untrusted text. A terminal executes the control sequences in
//! it, which can hide lines or write to the clipboard. All command output therefore goes through
//! [`Harmless`].

use std::io::{self, IsTerminal, Write};

/// A writer that shows control characters in caret notation (`^[`) on a terminal. Output to files and pipes
/// is unchanged.
pub(super) struct Harmless<W> {
    out: W,
    is_terminal: bool,
    last: u8,
}

impl<W: Write + IsTerminal> Harmless<W> {
    pub(super) fn new(out: W) -> Harmless<W> {
        Harmless {
            is_terminal: out.is_terminal(),
            out,
            last: 0,
        }
    }
}

impl<W: Write> Write for Harmless<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.out.write(bytes);
        }
        let mut shown = Vec::with_capacity(bytes.len());
        for (at, &byte) in bytes.iter().enumerate() {
            match byte {
                b'\n' | b'\t' => shown.push(byte),
                b'\r' if bytes.get(at + 1) == Some(&b'\n') => shown.push(byte),
                0..=0x1f | 0x7f => shown.extend([b'^', byte ^ 0x40]),
                // U+0080 to U+009F. The lead byte may have been written already, so complete it to "¿".
                0x80..=0x9f if self.last == 0xc2 => shown.push(0xbf),
                _ => shown.push(byte),
            }
            self.last = byte;
        }
        self.out.write_all(&shown)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_no_control_characters_and_a_pipe_gets_all() {
        let text = "é\t\x1b[2J\u{9b}a\rb\r\n";
        for (is_terminal, expected) in [(true, "é\t^[[2J¿a^Mb\r\n"), (false, text)] {
            let mut harmless = Harmless {
                out: Vec::new(),
                is_terminal,
                last: 0,
            };
            harmless.write_all(text.as_bytes()).expect("memory");
            assert_eq!(harmless.out, expected.as_bytes());
        }
    }
}
