//! The database file as SQLite sees it. [`MainFile`] reads from the pinned view and collects a commit's
//! batch or a transaction's spill.
//!
//! The lock states are unlocked → shared (a view is pinned) → reserved (the backend's write lock is held) →
//! exclusive. A batch is open only in the exclusive state, from BEGIN_ATOMIC_WRITE to its commit or rollback.

use super::link::{Fault, Link};
use super::spill::Spill;
use super::temp_file::failed;
use super::{Batch, Refusal, SpilledPages, View};
use bytes::Bytes;
use orion_core::entry::LARGE_COMMIT_FORMAT;
use orion_core::page::{Extent, Image, PageNo, PageSize};
use rusqlite::ffi;
use std::cell::Cell;
use std::ffi::c_int;
use std::mem;
use std::sync::Arc;

/// One connection's open database.
pub(super) struct MainFile {
    link: Arc<Link>,
    lock: c_int,
    /// Whether the backend has granted the RESERVED lock. It has not in a private transaction.
    is_reserved: bool,
    pinned: Option<Pinned>,
    pending: Option<Pending>,
    spill: Option<Box<Spill>>,
    /// The pages that SQLite's cursors use in place, once for each use.
    lent: Vec<Image>,
}

/// LIMIT: the largest transaction in a group whose format level has no large commits.
const LOGGED_BYTES_MAX: u64 = 512 << 20;

/// The version that the transaction reads.
struct Pinned {
    view: Arc<dyn View>,
    extent: Extent,
    /// Pages that were read of it.
    reads: Cell<u64>,
}

/// Page reads between two deadline checks: more than a short transaction needs.
const READS_BETWEEN_CHECKS: u64 = 16;

/// Pages between BEGIN and COMMIT_ATOMIC_WRITE.
#[derive(Default)]
struct Pending {
    page_size: Option<PageSize>,
    bytes: u64,
    pages: Vec<(PageNo, Image)>,
}

impl Pinned {
    fn new(view: Arc<dyn View>) -> Pinned {
        let extent = view.extent();
        Pinned {
            view,
            extent,
            reads: Cell::new(0),
        }
    }
}

impl MainFile {
    pub(super) fn new(link: Arc<Link>) -> MainFile {
        MainFile {
            link,
            lock: ffi::SQLITE_LOCK_NONE,
            is_reserved: false,
            pinned: None,
            pending: None,
            spill: None,
            lent: Vec::new(),
        }
    }

    /// The connection's end.
    pub(super) fn link(&self) -> &Arc<Link> {
        &self.link
    }

    /// Fills `out`. A read past the end yields zeros and SHORT_READ.
    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), c_int> {
        match &self.pinned {
            Some(pinned) => self.read_from(pinned, offset, out),
            // The header, when SQLite opens the file, before any lock.
            None => self.read_from(&self.begin(ffi::SQLITE_IOERR_READ)?, offset, out),
        }
    }

    fn read_from(&self, pinned: &Pinned, offset: u64, out: &mut [u8]) -> Result<(), c_int> {
        let extent = self.extent(pinned);
        let Some(size) = extent.page_size else {
            out.fill(0);
            return Err(ffi::SQLITE_IOERR_SHORT_READ);
        };
        self.count_read(pinned)?;
        let mut done = 0;
        // The read covers one page, unless the connection still assumes a different page size.
        while done < out.len() {
            let at = offset + done as u64;
            let within = (at % u64::from(size.bytes())) as usize;
            let length = (size.len() - within).min(out.len() - done);
            let Some(no) = PageNo::at_offset(at, size).filter(|no| no.get() <= extent.page_count) else {
                out[done..].fill(0);
                return Err(ffi::SQLITE_IOERR_SHORT_READ);
            };
            if let Some(spill) = &self.spill
                && (spill.has(no) || no.get() > pinned.extent.page_count)
            {
                let read = spill.read_into(no, within, &mut out[done..done + length]);
                read.map_err(|fault| self.fault(fault, ffi::SQLITE_IOERR_READ))?;
                done += length;
                continue;
            }
            let image = self.page(pinned, no)?;
            if no == PageNo::FIRST {
                self.link.note_header(&image);
            }
            let Some(bytes) = image.get(within..within + length) else {
                return Err(self.fault(
                    Fault::Protocol("a page is shorter than its size"),
                    ffi::SQLITE_IOERR_READ,
                ));
            };
            out[done..done + length].copy_from_slice(bytes);
            done += length;
        }
        Ok(())
    }

    /// `xFetch`: lends a page of the pinned version until [`MainFile::take_back`]. With `None`, SQLite reads
    /// a copy, as it does in every transaction that writes.
    pub(super) fn lend(&mut self, offset: u64, bytes: usize) -> Result<Option<&[u8]>, c_int> {
        let Some(pinned) = self
            .pinned
            .as_ref()
            .filter(|_| self.lock == ffi::SQLITE_LOCK_SHARED)
        else {
            return Ok(None);
        };
        let size = pinned.extent.page_size.filter(|size| size.len() == bytes);
        let no = size.and_then(|size| PageNo::at_offset(offset, size));
        let Some(no) = no.filter(|no| no.get() <= pinned.extent.page_count) else {
            return Ok(None);
        };
        self.count_read(pinned)?;
        let image = self.page(pinned, no)?;
        if image.len() != bytes {
            return Ok(None);
        }
        self.lent.push(image);
        Ok(self.lent.last().map(|image| &image[..]))
    }

    /// `xUnfetch`. A null address matches no page.
    pub(super) fn take_back(&mut self, address: *const u8) {
        if let Some(place) = self.lent.iter().rposition(|image| image.as_ptr() == address) {
            self.lent.remove(place);
        }
    }

    /// Fails if the statement must end.
    fn count_read(&self, pinned: &Pinned) -> Result<(), c_int> {
        pinned.reads.update(|reads| reads + 1);
        match pinned.reads.get().is_multiple_of(READS_BETWEEN_CHECKS) && self.link.ends_reads() {
            true => Err(self.fault(Fault::Interrupted, ffi::SQLITE_INTERRUPT)),
            false => Ok(()),
        }
    }

    fn page(&self, pinned: &Pinned, no: PageNo) -> Result<Image, c_int> {
        let image = pinned.view.page(no);
        let image = image.map_err(|error| self.fault(Fault::Read(error), ffi::SQLITE_IOERR_READ))?;
        self.link.note_read(no.get());
        Ok(image)
    }

    /// The extent of the pinned version with the spill on top.
    fn extent(&self, pinned: &Pinned) -> Extent {
        self.spill.as_ref().map_or(pinned.extent, |spill| Extent {
            page_count: spill.page_count,
            page_size: Some(spill.page_size),
        })
    }

    /// Takes a page for the open batch, or else for the spill.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), c_int> {
        let of_spill = self.spill.as_ref().map(|spill| spill.page_size);
        let known = of_spill.or(self.pending.as_ref().and_then(|pending| pending.page_size));
        let size = u32::try_from(bytes.len()).ok().and_then(PageSize::new);
        let place = size
            .filter(|size| offset.is_multiple_of(u64::from(size.bytes())))
            .filter(|size| known.is_none_or(|first| first == *size))
            .and_then(|size| Some((PageNo::at_offset(offset, size)?, size)));
        let Some((no, size)) = place else {
            return Err(self.fault(Fault::Protocol("a write that is not one page"), ffi::SQLITE_ABORT));
        };
        let Some(pending) = self.pending.as_mut().filter(|_| of_spill.is_none()) else {
            return self.spill_page(no, size, bytes);
        };
        pending.bytes += bytes.len() as u64;
        if pending.bytes > self.link.transaction_bytes() {
            return Err(self.refused(Refusal::TooLarge));
        }
        pending.page_size = Some(size);
        pending.pages.push((no, Bytes::copy_from_slice(bytes)));
        if pending.bytes > self.link.settings().large_transaction_bytes {
            for (no, image) in mem::take(pending).pages {
                self.spill_page(no, size, &image)?;
            }
        }
        Ok(())
    }

    fn spill_page(&mut self, no: PageNo, size: PageSize, image: &[u8]) -> Result<(), c_int> {
        let is_locked = self.lock >= ffi::SQLITE_LOCK_RESERVED;
        let Some(before) = self.pinned.as_ref().filter(|_| is_locked).map(|it| it.extent) else {
            return Err(self.fault(Fault::Protocol("a write without a lock"), ffi::SQLITE_ABORT));
        };
        if before.page_count > 0 && before.page_size != Some(size) {
            return Err(self.fault(Fault::Protocol(OTHER_PAGE_SIZE), ffi::SQLITE_ABORT));
        }
        let new = || Box::new(Spill::new(&self.link.settings().temp, size, before.page_count));
        let spill = self.spill.get_or_insert_with(new);
        // After an IOERR in a batch, SQLite would write the pages again.
        let otherwise = match self.pending {
            Some(_) => ffi::SQLITE_ABORT,
            None => ffi::SQLITE_IOERR_WRITE,
        };
        (spill.write(no, image)).map_err(|fault| failed(&self.link, fault, otherwise))?;
        match spill.bytes() > self.link.transaction_bytes() {
            true => Err(self.refused(Refusal::TooLarge)),
            false => Ok(()),
        }
    }

    /// Cuts the spill. Without one, page 1 determines the size of the file, so nothing else is accepted.
    pub(super) fn truncate(&mut self, size: u64) -> Result<(), c_int> {
        if self.size()? == size {
            return Ok(());
        }
        let cut = self.spill.as_mut().and_then(|spill| {
            let page_count = u32::try_from(size / u64::from(spill.page_size.bytes())).ok()?;
            Some(spill.truncate(page_count))
        });
        let cut = cut.unwrap_or(Err(Fault::Protocol("a truncation outside of a transaction")));
        cut.map_err(|fault| self.fault(fault, ffi::SQLITE_IOERR_TRUNCATE))
    }

    /// Bytes of the file.
    pub(super) fn size(&self) -> Result<u64, c_int> {
        match &self.pinned {
            Some(pinned) => Ok(self.extent(pinned).bytes()),
            None => Ok(self.begin(ffi::SQLITE_IOERR_FSTAT)?.extent.bytes()),
        }
    }

    /// Bytes of each page, if the database has any.
    pub(super) fn page_bytes(&self) -> Result<Option<u32>, c_int> {
        let extent = match &self.pinned {
            Some(pinned) => pinned.extent,
            None => self.begin(ffi::SQLITE_IOERR_FSTAT)?.extent,
        };
        Ok(extent
            .page_size
            .filter(|_| extent.page_count > 0)
            .map(PageSize::bytes))
    }

    /// Raises the lock.
    pub(super) fn lock(&mut self, level: c_int) -> Result<(), c_int> {
        if self.lock >= level {
            return Ok(());
        }
        if self.link.is_poisoned() {
            return Err(ffi::SQLITE_IOERR_LOCK);
        }
        if self.lock < ffi::SQLITE_LOCK_SHARED {
            let pinned = self.begin(ffi::SQLITE_IOERR_LOCK)?;
            self.link.set_pinned(true);
            if pinned.extent.page_count == 0 {
                // The header of an empty database reads as zeros.
                self.link.note_header(&[0; 100]);
            }
            self.pinned = Some(pinned);
            self.lock = ffi::SQLITE_LOCK_SHARED;
        }
        if level >= ffi::SQLITE_LOCK_RESERVED && self.lock < ffi::SQLITE_LOCK_RESERVED {
            if !self.link.is_private() {
                self.reserve()?;
                self.is_reserved = true;
            }
            self.lock = ffi::SQLITE_LOCK_RESERVED;
        }
        self.lock = level;
        Ok(())
    }

    /// Lowers the lock.
    pub(super) fn unlock(&mut self, level: c_int) {
        if self.lock <= level {
            return;
        }
        if self.lock >= ffi::SQLITE_LOCK_RESERVED && level < ffi::SQLITE_LOCK_RESERVED {
            (self.pending, self.spill) = (None, None);
            if mem::take(&mut self.is_reserved) {
                self.link.backend().release();
            }
        }
        if level < ffi::SQLITE_LOCK_SHARED {
            self.pinned = None;
            self.link.set_pinned(false);
        }
        self.lock = level;
    }

    /// `BEGIN_ATOMIC_WRITE`.
    pub(super) fn begin_batch(&mut self) -> Result<(), c_int> {
        if self.lock < ffi::SQLITE_LOCK_RESERVED {
            return Err(self.fault(Fault::Protocol("a batch without a lock"), ffi::SQLITE_ABORT));
        }
        self.pending = Some(Pending::default());
        Ok(())
    }

    /// `ROLLBACK_ATOMIC_WRITE`.
    pub(super) fn drop_batch(&mut self) {
        (self.pending, self.spill) = (None, None);
    }

    /// `COMMIT_ATOMIC_WRITE`: the backend takes the batch, and its new version is read from now on.
    pub(super) fn commit_batch(&mut self) -> Result<(), c_int> {
        let (Some(pending), Some(pinned)) = (self.pending.take(), &self.pinned) else {
            return Err(self.fault(Fault::Protocol("a commit without a batch"), ffi::SQLITE_ABORT));
        };
        let before = pinned.extent;
        let batch = match self.spill.take() {
            Some(spill) => self.batch_of(spill, before),
            None => pending.into_batch(before).map_err(Fault::Protocol),
        };
        self.commit(batch).map_err(|fault| match fault {
            Fault::Refused(refusal) => self.refused(refusal),
            fault => self.fault(fault, ffi::SQLITE_ABORT),
        })
    }

    /// `COMMIT_PHASETWO`: the backend takes the spill, if there is one.
    pub(super) fn commit_spill(&mut self) -> Result<(), c_int> {
        let (Some(spill), Some(pinned)) = (self.spill.take(), &self.pinned) else {
            return Ok(());
        };
        let batch = self.batch_of(spill, pinned.extent);
        (self.commit(batch)).map_err(|fault| self.fault(fault, ffi::SQLITE_FULL))
    }

    /// A spill that is not large goes through the log, like a batch.
    fn batch_of(&self, spill: Box<Spill>, before: Extent) -> Result<Option<Batch>, Fault> {
        let is_large = spill.bytes() > self.link.settings().large_transaction_bytes;
        let stays_on_disk = is_large && self.link.backend().format_level() >= LARGE_COMMIT_FORMAT;
        let pages = match stays_on_disk {
            false if is_large && spill.bytes() > LOGGED_BYTES_MAX => {
                return Err(Fault::Refused(Refusal::FormatLevel));
            }
            false => spill.pages(),
            true if spill.has(PageNo::FIRST) => spill.read(PageNo::FIRST).map(|it| vec![(PageNo::FIRST, it)]),
            true => Ok(Vec::new()),
        };
        let pending = Pending {
            page_size: Some(spill.page_size),
            bytes: 0,
            pages: pages.map_err(Fault::Read)?,
        };
        let batch = pending.into_batch(before).map_err(Fault::Protocol)?;
        Ok(batch.map(|batch| match stays_on_disk {
            true => Batch {
                pages: Vec::new(),
                spilled: Some(Arc::<Spill>::from(spill)),
                ..batch
            },
            false => batch,
        }))
    }

    fn commit(&mut self, batch: Result<Option<Batch>, Fault>) -> Result<(), Fault> {
        let Some(mut batch) = batch? else {
            return Ok(());
        };
        // INVARIANT: private pages never commit, because their version may be outdated. Tested by
        // `a_private_transaction_cannot_commit`.
        if !self.is_reserved {
            return Err(Fault::Protocol("a commit without the write lock"));
        }
        batch.bytes_max = self.link.transaction_bytes();
        let view = self.link.backend().commit(batch).map_err(Fault::Refused)?;
        self.link.set_committed();
        self.pinned = Some(Pinned::new(view));
        Ok(())
    }

    fn begin(&self, code: c_int) -> Result<Pinned, c_int> {
        match self.link.backend().begin() {
            Ok(view) => Ok(Pinned::new(view)),
            Err(error) => Err(self.fault(Fault::Read(error), code)),
        }
    }

    fn reserve(&self) -> Result<(), c_int> {
        if self.link.is_read_only() {
            return Err(self.refused(Refusal::ReadOnly));
        }
        let Some(pinned) = &self.pinned else {
            return Err(ffi::SQLITE_IOERR_LOCK);
        };
        self.link
            .backend()
            .reserve(&pinned.view)
            .map_err(|refusal| self.refused(refusal))
    }

    fn refused(&self, refusal: Refusal) -> c_int {
        self.fault(Fault::Refused(refusal), code_of_refusal(refusal))
    }

    fn fault(&self, fault: Fault, code: c_int) -> c_int {
        self.link.set_fault(fault);
        code
    }
}

const OTHER_PAGE_SIZE: &str = "a transaction that changes the page size";

/// SQLite's code for a refusal.
pub(crate) fn code_of_refusal(refusal: Refusal) -> c_int {
    match refusal {
        Refusal::Stale | Refusal::NoWriteLock => ffi::SQLITE_BUSY_SNAPSHOT,
        Refusal::ReadOnly => ffi::SQLITE_READONLY,
        Refusal::Full
        | Refusal::TooLarge
        | Refusal::NoMemory
        | Refusal::FormatLevel
        | Refusal::TooManyCommits => ffi::SQLITE_FULL,
    }
}

impl Drop for MainFile {
    fn drop(&mut self) {
        self.unlock(ffi::SQLITE_LOCK_NONE);
    }
}

impl Pending {
    /// `None` if nothing was written.
    fn into_batch(mut self, before: Extent) -> Result<Option<Batch>, &'static str> {
        let Some(page_size) = self.page_size else {
            return Ok(None);
        };
        if before.page_count > 0 && before.page_size != Some(page_size) {
            return Err(OTHER_PAGE_SIZE);
        }
        // SQLite writes each page once, in order; if it ever does not, the last image wins.
        self.pages.sort_by_key(|(no, _)| *no);
        let mut pages: Vec<(PageNo, Image)> = Vec::with_capacity(self.pages.len());
        for page in mem::take(&mut self.pages) {
            match pages.last_mut() {
                Some(last) if last.0 == page.0 => *last = page,
                _ => pages.push(page),
            }
        }
        let header = match pages.first() {
            Some((PageNo::FIRST, image)) => Extent::from_first_page(image),
            _ => None,
        };
        let after = header.ok_or("a batch without page 1")?;
        if after.page_size != Some(page_size) {
            return Err("a batch whose header names another page size");
        }
        pages.retain(|(no, _)| no.get() <= after.page_count);
        Ok(Some(Batch::new(after.page_count, page_size, pages)))
    }
}
