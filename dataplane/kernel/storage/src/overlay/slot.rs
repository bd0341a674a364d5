//! A [`Slot`] holds the latest change of one page in the overlay: a full image, or a delta against the page's
//! [`Prior`] state.
//!
//! INVARIANT: an encrypted change stays sealed until a page is read. So applying an entry needs no key, and
//! a destroyed key does not stop a replay of the log. Tested by `an_erased_database_stays_gone`.

use bytes::Bytes;
use orion_api::{DatabaseId, Version};
use orion_core::encryption::{ChangeAt, Key};
use orion_core::entry::{PageChange, PageContent};
use orion_core::page::{Checksum, Delta, Image, PageNo, PageSize, checksum, zeros};
use std::sync::Arc;

/// The overhead of a slot, including the two counts of its `Arc`. It exceeds the delta of a small row.
const SLOT_BYTES: u64 = (size_of::<Slot>() + 2 * size_of::<usize>()) as u64;

/// A change of a page that is not in the base yet.
#[derive(Debug)]
pub struct Slot {
    /// The version that changed it.
    pub version: Version,
    /// Checksum of its image at that version, unless the content is sealed.
    pub checksum: Checksum,
    /// The image, or how to get it.
    pub content: Content,
    /// The number of consecutive deltas in the log since the page's last full image.
    pub depth: u8,
    /// Whether the image depends on a page in the base.
    needs_base: bool,
}

/// How a slot gives the image.
#[derive(Debug)]
pub enum Content {
    /// The full image.
    Image(Image),
    /// A delta against the page's previous content.
    Delta {
        /// The encoded changes.
        delta: Box<[u8]>,
        /// The content that they apply to.
        prior: Prior,
    },
    /// An encrypted image or delta.
    Sealed {
        /// The change as it is in the log.
        change: Box<[u8]>,
        /// The content that a delta applies to. `None` for an image.
        prior: Option<Prior>,
    },
}

/// The content of a page before a change.
#[derive(Clone, Debug)]
pub enum Prior {
    /// It does not exist, or was never written.
    Zeros,
    /// What the base has, unchanged since `version`.
    Stored {
        /// The version that last wrote the page.
        version: Version,
    },
    /// A change that is in the overlay.
    Slot(Arc<Slot>),
}

impl Slot {
    /// The slot after `change`, which became version `version`.
    pub fn changed(change: &PageChange, version: Version, prior: Prior) -> Option<Slot> {
        // Copied, so that a page of 4 KiB does not hold an entry of a megabyte.
        Some(match change.content.as_ref()? {
            PageContent::Image(image) => {
                Slot::image(version, change.checksum(), Bytes::copy_from_slice(image), 0)
            }
            PageContent::Delta(delta) => {
                let delta = Box::from(&delta[..]);
                Slot::new(version, change.checksum(), Content::Delta { delta, prior })
            }
            PageContent::SealedImage(sealed) => Slot::sealed(version, sealed, None),
            PageContent::SealedDelta(sealed) => Slot::sealed(version, sealed, Some(prior)),
        })
    }

    /// Like [`Slot::changed`], but replaces a chain of deltas with an image once the chain takes a quarter of
    /// a page and does not depend on the base. Otherwise a page that fills row by row would take twice its
    /// size in deltas, plus its image in the cache. The proposer of the change has the image `at_hand`.
    ///
    /// INVARIANT: the decision depends only on the log, not on the images that a member has. So the leader's
    /// limits bound the overlay of every member. Tested by
    /// `a_page_that_is_changed_again_and_again_takes_one_image_on_every_member`.
    pub(super) fn condensed(
        change: &PageChange,
        version: Version,
        prior: Prior,
        (database, size): (DatabaseId, PageSize),
        at_hand: Option<&Image>,
    ) -> Option<Slot> {
        let depth = match (change.content.as_ref()?, &prior) {
            (PageContent::Image(_), _) => Some(0),
            (PageContent::Delta(_), Prior::Slot(below)) if below.is_worth_an_image(size) => {
                Some(below.depth.saturating_add(1))
            }
            (PageContent::Delta(_) | PageContent::SealedImage(_) | PageContent::SealedDelta(_), _) => None,
        };
        let Some(depth) = depth else {
            return Slot::changed(change, version, prior);
        };
        let sum = change.checksum();
        if let Some(image) = at_hand {
            return Some(Slot::image(version, sum, image.clone(), depth));
        }
        let slot = Slot::changed(change, version, prior)?;
        // Keep a delta that fails its checksum unchanged, so that its reader gets the error.
        let image = slot.resolved((database, change.number()?), size);
        Some(image.map_or(slot, |image| Slot::image(version, sum, image, depth)))
    }

    fn image(version: Version, checksum: Checksum, image: Image, depth: u8) -> Slot {
        Slot {
            version,
            checksum,
            content: Content::Image(image),
            depth,
            needs_base: false,
        }
    }

    fn sealed(version: Version, change: &[u8], prior: Option<Prior>) -> Slot {
        let change = change.into();
        Slot::new(version, Checksum(0), Content::Sealed { change, prior })
    }

    fn new(version: Version, checksum: Checksum, content: Content) -> Slot {
        Slot {
            version,
            checksum,
            depth: content.prior().map_or(0, |prior| prior.depth().saturating_add(1)),
            needs_base: match content.prior() {
                None | Some(Prior::Zeros) => false,
                Some(Prior::Stored { .. }) => true,
                Some(Prior::Slot(below)) => below.needs_base,
            },
            content,
        }
    }

    fn is_worth_an_image(&self, size: PageSize) -> bool {
        !self.needs_base && self.chain_bytes() >= u64::from(size.bytes() / 4)
    }

    /// The image of a difference that needs no base.
    fn resolved(&self, page: (DatabaseId, PageNo), size: PageSize) -> Option<Image> {
        self.prior()?;
        let changes = Vec::from_iter(self.chain());
        Slot::image_after(page, &zeros(size.len()), &changes, None)
    }

    /// Applies `changes`, which are ordered newest first, to `before`. Returns `None` if one does not open
    /// with `key`, or the result does not match the checksum of the newest.
    pub(super) fn image_after(
        (database, no): (DatabaseId, PageNo),
        before: &[u8],
        changes: &[&Slot],
        key: Option<&Key>,
    ) -> Option<Image> {
        let (mut image, mut expected) = (before.to_vec(), None);
        for slot in changes.iter().rev() {
            expected = Some(slot.checksum);
            match &slot.content {
                Content::Image(whole) => whole[..].clone_into(&mut image),
                Content::Delta { delta, .. } => Delta(delta).apply(&mut image).ok()?,
                Content::Sealed { change, prior } => {
                    let (version, is_delta) = (slot.version, prior.is_some());
                    expected = Some(key?.apply_change(
                        ChangeAt {
                            no,
                            version,
                            is_delta,
                        },
                        change,
                        &mut image,
                    )?);
                }
            }
        }
        (Some(checksum(database, no, &image)) == expected).then(|| image.into())
    }

    /// Whether this change is encrypted.
    pub fn is_sealed(&self) -> bool {
        matches!(self.content, Content::Sealed { .. })
    }

    /// This change and those that it needs, the newest first.
    pub fn chain(&self) -> impl Iterator<Item = &Slot> {
        std::iter::successors(Some(self), |slot| match slot.prior()? {
            Prior::Slot(below) => Some(below),
            Prior::Zeros | Prior::Stored { .. } => None,
        })
    }

    /// The content that this slot's delta applies to. `None` for an image.
    pub fn prior(&self) -> Option<&Prior> {
        self.content.prior()
    }

    /// The version of the base page that the image depends on, if it depends on one.
    pub fn stored_version(&self) -> Option<Version> {
        if !self.needs_base {
            return None;
        }
        match self.chain().last()?.prior()? {
            Prior::Stored { version } => Some(*version),
            Prior::Zeros | Prior::Slot(_) => None,
        }
    }

    /// Bytes of memory of this change alone.
    pub fn bytes(&self) -> u64 {
        let content = match &self.content {
            Content::Image(image) => image.len(),
            Content::Delta { delta: bytes, .. } | Content::Sealed { change: bytes, .. } => bytes.len(),
        };
        SLOT_BYTES + content as u64
    }

    /// Bytes of this change and of those that it needs.
    pub fn chain_bytes(&self) -> u64 {
        self.chain().map(Slot::bytes).sum()
    }

    /// The same page when everything up to `version` is in the base.
    pub(crate) fn rebased(self: &Arc<Slot>, version: Version) -> Prior {
        if self.version <= version {
            return Prior::Stored {
                version: self.version,
            };
        }
        let rebased = match (&self.content, self.prior()) {
            (Content::Delta { delta, .. }, Some(Prior::Slot(below))) => {
                let (delta, prior) = (delta.clone(), below.rebased(version));
                Slot::new(self.version, self.checksum, Content::Delta { delta, prior })
            }
            (Content::Sealed { change, .. }, Some(Prior::Slot(below))) => {
                Slot::sealed(self.version, change, Some(below.rebased(version)))
            }
            _ => return Prior::Slot(Arc::clone(self)),
        };
        Prior::Slot(Arc::new(rebased))
    }
}

impl Content {
    fn prior(&self) -> Option<&Prior> {
        match self {
            Content::Image(_) => None,
            Content::Delta { prior, .. } => Some(prior),
            Content::Sealed { prior, .. } => prior.as_ref(),
        }
    }
}

impl Prior {
    /// The number of consecutive deltas that the log has for the page.
    pub fn depth(&self) -> u8 {
        match self {
            Prior::Slot(slot) => slot.depth,
            Prior::Zeros | Prior::Stored { .. } => 0,
        }
    }
}
