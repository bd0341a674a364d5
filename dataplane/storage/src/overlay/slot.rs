//! A [`Slot`] holds the latest change of one page in the overlay: a full image, or a delta against the page's
//! [`Prior`] state.

use bytes::Bytes;
use orion_api::{DatabaseId, Version};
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
    /// Checksum of its image at that version.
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
                Slot::delta(version, change.checksum(), Box::from(&delta[..]), prior)
            }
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
            (PageContent::Delta(_), _) => None,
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

    fn delta(version: Version, checksum: Checksum, delta: Box<[u8]>, prior: Prior) -> Slot {
        Slot {
            version,
            checksum,
            depth: prior.depth().saturating_add(1),
            needs_base: match &prior {
                Prior::Zeros => false,
                Prior::Stored { .. } => true,
                Prior::Slot(below) => below.needs_base,
            },
            content: Content::Delta { delta, prior },
        }
    }

    fn is_worth_an_image(&self, size: PageSize) -> bool {
        !self.needs_base && self.chain_bytes() >= u64::from(size.bytes() / 4)
    }

    /// The image of a difference that needs no base.
    fn resolved(&self, page: (DatabaseId, PageNo), size: PageSize) -> Option<Image> {
        self.prior()?;
        let (mut first, mut deltas) = (None, Vec::new());
        for slot in self.chain() {
            match &slot.content {
                Content::Image(image) => first = Some(image.clone()),
                Content::Delta { delta, .. } => deltas.push(Delta(delta)),
            }
        }
        self.image_after(page, &first.unwrap_or_else(|| zeros(size.len())), &deltas)
    }

    /// Applies `deltas`, which are ordered newest first, to `before`. Returns `None` if the result does not
    /// match this slot's checksum.
    pub(super) fn image_after(
        &self,
        (database, no): (DatabaseId, PageNo),
        before: &[u8],
        deltas: &[Delta<'_>],
    ) -> Option<Image> {
        let mut image = before.to_vec();
        deltas
            .iter()
            .rev()
            .try_for_each(|delta| delta.apply(&mut image))
            .ok()?;
        (checksum(database, no, &image) == self.checksum).then(|| image.into())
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
        match &self.content {
            Content::Image(_) => None,
            Content::Delta { prior, .. } => Some(prior),
        }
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
            Content::Delta { delta, .. } => delta.len(),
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
        let Content::Delta {
            delta,
            prior: Prior::Slot(below),
        } = &self.content
        else {
            return Prior::Slot(Arc::clone(self));
        };
        let rebased = Slot::delta(self.version, self.checksum, delta.clone(), below.rebased(version));
        Prior::Slot(Arc::new(rebased))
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
