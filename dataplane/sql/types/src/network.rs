//! `inet` and `cidr`.

use crate::{Base, Error, Result};
use std::cmp::Ordering;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An address with the length of its network's prefix.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Address {
    pub ip: IpAddr,
    pub prefix: u32,
}

impl Address {
    /// The address of a network may leave out its last zeros, as in `10.1/16`.
    pub fn parse(text: &str, base: Base) -> Result<Address> {
        let read = || {
            let (host, prefix) = match text.split_once('/') {
                Some((host, prefix)) => (host, Some(prefix.parse::<u8>().ok()?)),
                None => (text, None),
            };
            let missing = 3_usize.saturating_sub(host.matches('.').count());
            // Without a prefix, such a network has that of its class, or of all that is written.
            let of_class = || match host.split('.').next()?.parse::<u8>().ok()? {
                _ if missing == 0 || base != Base::Cidr => None,
                224.. => None,
                first => Some(8 * (4 - missing as u8).max(first.leading_ones() as u8 + 1)),
            };
            let prefix = prefix.or_else(of_class);
            let ip = match host.parse() {
                Ok(ip) => ip,
                Err(_) if usize::from(prefix?) / 8 <= 4 - missing || base == Base::Cidr => {
                    IpAddr::V4((host.to_owned() + &".0".repeat(missing)).parse().ok()?)
                }
                Err(_) => return None,
            };
            let whole = Address { ip, prefix: 0 };
            whole.with_prefix(prefix.map_or(whole.width(), u32::from).into())
        };
        let address = read().filter(|address| base == Base::Inet || *address == address.network());
        address.ok_or_else(|| Error::invalid_input(base.ty(), text))
    }

    pub fn width(self) -> u32 {
        if self.ip.is_ipv4() { 32 } else { 128 }
    }

    pub fn with_prefix(self, prefix: i64) -> Option<Address> {
        let prefix = u32::try_from(prefix)
            .ok()
            .filter(|prefix| *prefix <= self.width())?;
        Some(Address { prefix, ..self })
    }

    pub fn bits(self) -> u128 {
        match self.ip {
            IpAddr::V4(ip) => ip.to_bits().into(),
            IpAddr::V6(ip) => ip.to_bits(),
        }
    }

    pub fn with_bits(self, bits: u128) -> Address {
        let ip = match self.ip {
            IpAddr::V4(_) => Ipv4Addr::from_bits(bits as u32).into(),
            IpAddr::V6(_) => Ipv6Addr::from_bits(bits).into(),
        };
        Address { ip, ..self }
    }

    /// The bits after the prefix.
    pub fn host_mask(self) -> u128 {
        u128::MAX
            .checked_shr(128 - self.width() + self.prefix)
            .unwrap_or(0)
    }

    pub fn network(self) -> Address {
        self.with_bits(self.bits() & !self.host_mask())
    }

    /// Whether the network has all of the other one.
    pub fn contains(self, other: Address) -> bool {
        self.prefix <= other.prefix
            && self.network().ip
                == Address {
                    prefix: self.prefix,
                    ..other
                }
                .network()
                .ip
    }

    pub fn compare(&self, other: &Address) -> Ordering {
        let prefix = self.prefix.min(other.prefix);
        let key = |address: Address| {
            (
                Address { prefix, ..address }.network().ip,
                address.prefix,
                address.ip,
            )
        };
        key(*self).cmp(&key(*other))
    }

    pub fn text(self, base: Base) -> String {
        match base == Base::Inet && self.prefix == self.width() {
            true => self.host(),
            false => format!("{}/{}", self.host(), self.prefix),
        }
    }

    pub fn host(self) -> String {
        match self.ip {
            IpAddr::V6(ip) if (1 << 16..1 << 32).contains(&ip.to_bits()) => {
                format!("::{}", Ipv4Addr::from_bits(ip.to_bits() as u32))
            }
            ip => ip.to_string(),
        }
    }

    /// The binary format has the family, the prefix, whether it is a `cidr`, and the address after its length.
    pub fn from_binary(bytes: &[u8]) -> Option<Address> {
        let ip = match bytes {
            [2, _, _, 4, ip @ ..] => <[u8; 4]>::try_from(ip).ok()?.into(),
            [3, _, _, 16, ip @ ..] => <[u8; 16]>::try_from(ip).ok()?.into(),
            _ => return None,
        };
        Address { ip, prefix: 0 }.with_prefix(bytes[1].into())
    }

    pub fn to_binary(self, base: Base, out: &mut Vec<u8>) {
        let length = self.width() as usize / 8;
        out.extend([
            2 + u8::from(self.ip.is_ipv6()),
            self.prefix as u8,
            (base == Base::Cidr).into(),
            length as u8,
        ]);
        out.extend(&self.bits().to_be_bytes()[16 - length..]);
    }
}
