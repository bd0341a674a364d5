//! A [`PrivateFile`] is a temporary file without a name, which can be encrypted with a key that only this
//! process has.
//!
//! An encrypted file is a sequence of sealed blocks, each bound to its position. A block that was never
//! written reads as zeros, and takes no space.

use super::{Key, OVERHEAD_BYTES};
use parking_lot::RwLock;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The content of one block. Most reads and writes are whole pages of this size.
const BLOCK_BYTES: usize = 4096;

const STORED_BYTES: usize = BLOCK_BYTES + OVERHEAD_BYTES;

/// A temporary file for positional reads and writes.
#[derive(Debug)]
pub struct PrivateFile {
    file: File,
    cipher: Option<Box<RwLock<Cipher>>>,
}

#[derive(Debug)]
struct Cipher {
    key: Key,
    /// INVARIANT: the bytes of the last block beyond this length are zeros.
    length: u64,
    /// One bit for each block.
    written: Vec<u64>,
}

impl From<File> for PrivateFile {
    /// Uses an ordinary file as it is.
    fn from(file: File) -> PrivateFile {
        PrivateFile { file, cipher: None }
    }
}

impl PrivateFile {
    /// Creates an empty file in `directory`.
    pub fn new_in(directory: &Path, is_encrypted: bool) -> io::Result<PrivateFile> {
        let cipher = is_encrypted.then(|| Cipher {
            key: Key::random(),
            length: 0,
            written: Vec::new(),
        });
        Ok(PrivateFile {
            file: tempfile::tempfile_in(directory)?,
            cipher: cipher.map(|cipher| Box::new(RwLock::new(cipher))),
        })
    }

    /// The file as it is on the disk.
    pub fn stored(&self) -> &File {
        &self.file
    }

    /// The length of the content.
    pub fn size(&self) -> io::Result<u64> {
        match &self.cipher {
            Some(cipher) => Ok(cipher.read().length),
            None => Ok(self.file.metadata()?.len()),
        }
    }

    /// Cuts the file, or extends it with zeros.
    pub fn set_len(&self, length: u64) -> io::Result<()> {
        match &self.cipher {
            Some(cipher) => cipher.write().set_len(&self.file, length),
            None => self.file.set_len(length),
        }
    }

    /// Fills `out`. Fails if the file ends before, or if a block was changed on the disk.
    pub fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()> {
        match &self.cipher {
            Some(cipher) => cipher.read().read(&self.file, out, offset),
            None => self.file.read_exact_at(out, offset),
        }
    }

    /// Writes all bytes, and extends the file if necessary.
    pub fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        match &self.cipher {
            Some(cipher) => cipher.write().write(&self.file, bytes, offset),
            None => self.file.write_all_at(bytes, offset),
        }
    }
}

/// The block of an offset, and the offset within that block.
fn locate(offset: u64) -> (u64, usize) {
    (
        offset / BLOCK_BYTES as u64,
        (offset % BLOCK_BYTES as u64) as usize,
    )
}

impl Cipher {
    fn block(&self, file: &File, block: u64) -> io::Result<Vec<u8>> {
        let word = self.written.get(block as usize / 64);
        if word.is_none_or(|word| word & (1 << (block % 64)) == 0) {
            return Ok(vec![0; BLOCK_BYTES]);
        }
        let mut sealed = [0; STORED_BYTES];
        file.read_exact_at(&mut sealed, block * STORED_BYTES as u64)?;
        let plain = self.key.open(&block.to_be_bytes(), &sealed);
        plain.ok_or_else(|| io::Error::other("a temporary file was changed on the disk"))
    }

    fn read(&self, file: &File, mut out: &mut [u8], offset: u64) -> io::Result<()> {
        if offset + out.len() as u64 > self.length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (mut block, mut within) = locate(offset);
        while !out.is_empty() {
            let part;
            (part, out) = out.split_at_mut(out.len().min(BLOCK_BYTES - within));
            part.copy_from_slice(&self.block(file, block)?[within..][..part.len()]);
            (block, within) = (block + 1, 0);
        }
        Ok(())
    }

    fn write(&mut self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        let (first, mut within) = locate(offset);
        let mut sealed = Vec::with_capacity((within + bytes.len()).div_ceil(BLOCK_BYTES) * STORED_BYTES);
        let (mut block, mut rest) = (first, bytes);
        while !rest.is_empty() {
            let part;
            (part, rest) = rest.split_at(rest.len().min(BLOCK_BYTES - within));
            if part.len() == BLOCK_BYTES {
                self.key.seal_into(&block.to_be_bytes(), part, &mut sealed);
            } else {
                let mut whole = self.block(file, block)?;
                whole[within..][..part.len()].copy_from_slice(part);
                self.key.seal_into(&block.to_be_bytes(), &whole, &mut sealed);
            }
            (block, within) = (block + 1, 0);
        }
        file.write_all_at(&sealed, first * STORED_BYTES as u64)?;
        (self.written).resize(self.written.len().max(block.div_ceil(64) as usize), 0);
        for block in first..block {
            self.written[block as usize / 64] |= 1 << (block % 64);
        }
        if !bytes.is_empty() {
            self.length = self.length.max(offset + bytes.len() as u64);
        }
        Ok(())
    }

    fn set_len(&mut self, file: &File, length: u64) -> io::Result<()> {
        if length < self.length {
            let blocks = length.div_ceil(BLOCK_BYTES as u64);
            let rest_of_last = (blocks * BLOCK_BYTES as u64 - length) as usize;
            self.write(file, &[0; BLOCK_BYTES][..rest_of_last], length)?;
            self.written.resize(blocks as usize / 64 + 1, 0);
            self.written[blocks as usize / 64] &= (1 << (blocks % 64)) - 1;
            file.set_len(blocks * STORED_BYTES as u64)?;
        }
        self.length = length;
        Ok(())
    }
}
