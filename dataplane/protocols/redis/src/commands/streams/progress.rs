//! How far a group has read, in entries. A stream counts only how many entries it has ever had, so the answer
//! is unknown where `XDEL` has left a gap.

use crate::store::{End, EntryId, Group, Store, Stream};
use orion_session::Abort;

pub(super) struct Progress<'a> {
    stream: &'a Stream,
    /// 0-0 if the stream is empty.
    pub(super) first_id: EntryId,
}

impl<'a> Progress<'a> {
    pub(super) fn of(store: &mut Store, stream: &'a Stream) -> Result<Progress<'a>, Abort> {
        let first_id = stream.edge(store, End::Front)?;
        Ok(Progress { stream, first_id })
    }

    /// Moves the group past its next entry.
    pub(super) fn advance(&self, group: &mut Group, id: EntryId) {
        let counted = self.counted(group).filter(|_| group.last_id >= self.first_id);
        group.entries_read = counted
            .map(|read| read.saturating_add(1))
            .or_else(|| self.rank(id));
        group.last_id = id;
    }

    /// The number of entries that the group has yet to read. Those that were trimmed do not count.
    pub(super) fn lag(&self, group: &Group) -> Option<i64> {
        if self.stream.length == 0 || group.last_id.max(self.stream.max_deleted_id) < self.first_id {
            return Some(self.stream.length);
        }
        let read = self.counted(group).or_else(|| self.rank(group.last_id))?;
        Some(self.stream.entries_added - read)
    }

    /// The group's own count, unless a gap lies ahead of it.
    fn counted(&self, group: &Group) -> Option<i64> {
        group.entries_read.filter(|_| !self.has_gap_from(group.last_id))
    }

    fn has_gap_from(&self, id: EntryId) -> bool {
        let deleted = self.stream.max_deleted_id;
        self.stream.length > 0 && deleted >= id.max(self.first_id)
    }

    /// The number of entries that were ever added up to `id`.
    fn rank(&self, id: EntryId) -> Option<i64> {
        let Stream {
            length,
            last_id,
            entries_added,
            ..
        } = *self.stream;
        if entries_added == 0 || id == last_id || (length == 0 && id < last_id) {
            return Some(entries_added);
        }
        let is_known = id < last_id && id <= self.first_id && !self.has_gap_from(EntryId::MIN);
        is_known.then(|| entries_added - length + i64::from(id == self.first_id))
    }
}
