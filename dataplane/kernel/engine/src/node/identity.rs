//! The node id: a random number that is generated once and stored in the data directory.
//!
//! INVARIANT: a node that lost its disk gets a new id. Its votes and log are gone, so under the old id it
//! could break Raft's guarantees. A damaged id is rejected, because a flipped bit would turn this node into a
//! different one that waits forever for the original's vote. Tested by
//! `a_number_with_any_flipped_bit_is_refused`.

use super::Error;
use orion_api::NodeId;
use orion_core::durable::NumberFile;
use std::io::ErrorKind;
use std::path::Path;

pub(super) fn load_or_make(path: &Path) -> Result<NodeId, Error> {
    let file = NumberFile {
        format: "orion-node-1",
        path,
    };
    let io = |what| {
        move |source: std::io::Error| match source.kind() {
            ErrorKind::InvalidData => Error::Identity(path.to_owned()),
            _ => Error::Io {
                what,
                path: path.to_owned(),
                source,
            },
        }
    };
    match file.read().map_err(io("read"))? {
        Some(0) => Err(Error::Identity(path.to_owned())),
        Some(id) => Ok(NodeId(id)),
        None => {
            let id = rand::random::<u64>() | 1;
            file.write(id).map_err(io("write"))?;
            Ok(NodeId(id))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_made_once_and_a_damaged_one_is_refused() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("node-id");
        let id = load_or_make(&path).expect("made");
        assert_eq!(load_or_make(&path).expect("read"), id);
        std::fs::write(&path, "orion-node-1 00").expect("damaged");
        assert!(matches!(load_or_make(&path), Err(Error::Identity(_))));
    }
}
