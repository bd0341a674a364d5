//! A [`Spill`] holds the pages that an open transaction has written outside a batch. Each page has the same
//! offset in a sparse [`ScratchFile`] as in the database, so the memory for it is one bit.

use super::scratch::{BUFFER_BYTES, ScratchFile};
use super::{Fault, ReadError, TempSpace};
use orion_core::backend::SpilledPages;
use orion_core::page::{Image, PageNo, PageSize};

/// The database as a transaction has changed it so far.
#[derive(Debug)]
pub(super) struct Spill {
    file: ScratchFile,
    pub(super) page_size: PageSize,
    /// The size of the database file, as SQLite sees it.
    pub(super) page_count: u32,
    /// One bit for each page number.
    written: Vec<u64>,
    written_count: u64,
}

impl Spill {
    /// An empty spill on top of a version with `page_count` pages.
    pub(super) fn new(space: &TempSpace, page_size: PageSize, page_count: u32) -> Spill {
        Spill {
            file: ScratchFile::new(space, BUFFER_BYTES),
            page_size,
            page_count,
            written: Vec::new(),
            written_count: 0,
        }
    }

    /// The size of the written pages.
    pub(super) fn bytes(&self) -> u64 {
        self.written_count * u64::from(self.page_size.bytes())
    }

    pub(super) fn write(&mut self, no: PageNo, image: &[u8]) -> Result<(), Fault> {
        self.file.write(self.offset(no), image)?;
        self.written_count += u64::from(!self.has(no));
        let (word, bit) = place(no.get());
        self.written.resize(self.written.len().max(word + 1), 0);
        self.written[word] |= bit;
        self.page_count = self.page_count.max(no.get());
        Ok(())
    }

    /// Reads a part of a written page.
    pub(super) fn read_into(&self, no: PageNo, within: usize, out: &mut [u8]) -> Result<(), Fault> {
        self.file.read(self.offset(no) + within as u64, out)
    }

    /// SQLite cuts the file only at the end of a commit and in a rollback, so no cut page is read again.
    pub(super) fn truncate(&mut self, page_count: u32) -> Result<(), Fault> {
        for no in (page_count.saturating_add(1)..=self.page_count).filter_map(PageNo::new) {
            if self.has(no) {
                let (word, bit) = place(no.get());
                self.written[word] &= !bit;
                self.written_count -= 1;
            }
        }
        self.page_count = page_count;
        self.file
            .truncate(u64::from(page_count) * u64::from(self.page_size.bytes()))
    }

    /// Reads the written pages into memory, in order.
    pub(super) fn pages(&self) -> Result<Vec<(PageNo, Image)>, ReadError> {
        let numbers = (1..=self.page_count).filter_map(PageNo::new);
        let written = numbers.filter(|no| self.has(*no));
        written.map(|no| Ok((no, self.read(no)?))).collect()
    }

    fn offset(&self, no: PageNo) -> u64 {
        u64::from(no.get() - 1) * u64::from(self.page_size.bytes())
    }
}

impl SpilledPages for Spill {
    fn has(&self, no: PageNo) -> bool {
        let (word, bit) = place(no.get());
        self.written.get(word).is_some_and(|word| word & bit != 0)
    }

    fn read(&self, no: PageNo) -> Result<Image, ReadError> {
        let mut image = vec![0; self.page_size.len()];
        match self.read_into(no, 0, &mut image) {
            Ok(()) => Ok(image.into()),
            Err(fault) => Err(ReadError::Unavailable {
                page: no,
                detail: format!("its temporary file failed: {fault:?}"),
            }),
        }
    }
}

fn place(number: u32) -> (usize, u64) {
    (number as usize / 64, 1 << (number % 64))
}
