//! The versions of Bolt, and the handshake that chooses one.

use bytes::Buf;
use orion_listener::Socket;

const MAGIC: [u8; 4] = [0x60, 0x60, 0xb0, 0x17];

/// The newest comes first. Later versions add only what Orion has no use for, and all drivers still offer
/// these.
const VERSIONS: [(u8, u8); 6] = [(5, 4), (5, 3), (5, 2), (5, 1), (5, 0), (4, 4)];

const NOT_HTTP: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\nThis port speaks Bolt, and neither HTTP nor WebSocket.\n";

/// A major and a minor version.
pub(crate) type Version = (u8, u8);

/// The forms of values, which differ between versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dialect {
    /// Version 4.4, where a time with a zone counts local seconds.
    Local,
    /// Version 4.4 with the patch `utc`.
    Utc,
    /// Version 5, where entities also have element ids.
    Current,
}

impl Dialect {
    pub const ALL: [Dialect; 3] = [Dialect::Local, Dialect::Utc, Dialect::Current];
}

/// Each offer has a major version, its highest minor one, and how many lower minor ones are also welcome.
fn choose(offers: &[[u8; 4]]) -> Option<Version> {
    offers.iter().find_map(|&[_, range, minor, major]| {
        VERSIONS
            .into_iter()
            .find(|own| own.0 == major && (minor.saturating_sub(range)..=minor).contains(&own.1))
    })
}

/// Agrees on a version, or returns the last bytes for a client with which there is none.
pub(crate) async fn negotiate(socket: &mut Socket) -> Result<Version, &'static [u8]> {
    const NOTHING: &[u8] = &[];
    socket.accept_tls(None).await.or(Err(NOTHING))?;
    loop {
        match &socket.input()[..] {
            [b'G', b'E', b'T', ..] => return Err(NOT_HTTP),
            input if !MAGIC.iter().zip(input).all(|(a, b)| a == b) => return Err(NOTHING),
            input if input.len() >= 20 => break,
            _ => socket.fill().await.or(Err(NOTHING))?,
        }
    }
    let (major, minor) = choose(socket.input()[4..20].as_chunks().0).ok_or(&[0; 4][..])?;
    socket.input().advance(20);
    socket.send(&[0, 0, minor, major]).await.or(Err(NOTHING))?;
    Ok((major, minor))
}

#[cfg(test)]
mod tests {
    use super::choose;

    #[test]
    fn the_first_offer_that_fits_is_chosen() {
        assert_eq!(
            choose(&[[0, 0, 1, 0xff], [0, 8, 8, 5], [0, 2, 4, 4]]),
            Some((5, 4))
        );
        assert_eq!(choose(&[[0, 1, 8, 5], [0, 2, 4, 4]]), Some((4, 4)));
        assert_eq!(choose(&[[0, 0, 1, 5]]), Some((5, 1)));
        assert_eq!(choose(&[[0, 0, 3, 4], [0, 0, 0, 3], [0; 4]]), None);
    }
}
