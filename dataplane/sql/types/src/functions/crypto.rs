//! The common functions of `pgcrypto` and `uuid-ossp`. Those that need chance take it as an argument.

use super::{Function, strict};
use crate::raw::IntoValue;
use crate::text::read_uuid;
use crate::time::{Local, SECOND};
use crate::{Error, Result};
use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use uuid::Builder;

/// LIMIT: a hash of this cost takes about a second, and cannot be interrupted.
const COST_MAX: i64 = 14;

/// The seconds from the start of the Gregorian calendar to 1970.
const GREGORIAN_SECONDS: i64 = 12_219_292_800;

const BCRYPT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::BCRYPT,
    GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(base64::engine::DecodePaddingMode::Indifferent),
);

pub(super) static FUNCTIONS: &[Function] = &[
    strict("digest bytea text -> bytea", |call| {
        hash(call.bytes(0)?, None, call.text(1)?).into_value()
    }),
    strict("hmac bytea bytea text -> bytea", |call| {
        hash(call.bytes(0)?, Some(call.bytes(1)?), call.text(2)?).into_value()
    }),
    strict("_salt text int4 bytea -> text", |call| {
        match (call.text(0)?.to_ascii_lowercase().as_str(), call.integer(1)?) {
            ("bf", cost @ 4..=COST_MAX) => {
                format!("$2a${cost:02}${}", BCRYPT_BASE64.encode(call.bytes(2)?)).into_value()
            }
            _ => Err(other_salt()),
        }
    }),
    strict("crypt text text -> text", |call| {
        let setting = call.text(1)?;
        let read = || {
            let cost = setting
                .get(4..6)?
                .parse()
                .ok()
                .filter(|cost| (4..=COST_MAX).contains(cost))?;
            let salt = BCRYPT_BASE64.decode(setting.get(7..29)?).ok()?;
            setting
                .starts_with("$2a$")
                .then_some((cost as u32, <[u8; 16]>::try_from(salt).ok()?))
        };
        let (cost, salt) = read().ok_or_else(other_salt)?;
        orion_heap::checkpoint(1 << 20);
        let hash = bcrypt::hash_with_salt(call.text(0)?, cost, salt).map_err(Error::invalid_argument)?;
        hash.format_for_version(bcrypt::Version::TwoA).into_value()
    }),
    strict("uuid_generate_v3 uuid text -> uuid", |call| {
        let name = [read_uuid(call.arguments[0])?.as_bytes(), call.bytes(1)?].concat();
        Builder::from_md5_bytes(Md5::digest(name).into())
            .into_uuid()
            .to_string()
            .into_value()
    }),
    strict("uuid_generate_v5 uuid text -> uuid", |call| {
        let hash = Sha1::digest([read_uuid(call.arguments[0])?.as_bytes(), call.bytes(1)?].concat());
        Builder::from_sha1_bytes(std::array::from_fn(|index| hash[index]))
            .into_uuid()
            .to_string()
            .into_value()
    }),
    // The node is random, and marked as a multicast address.
    strict("_uuid_of_time timestamptz uuid -> uuid", |call| {
        let (Local(micros), chance) = (call.time(0)?, read_uuid(call.arguments[1])?.into_bytes());
        let ticks = ((micros + GREGORIAN_SECONDS * SECOND) * 10).cast_unsigned();
        let node = std::array::from_fn(|index| chance[10 + index] | u8::from(index == 0));
        let counter = u16::from_be_bytes([chance[0], chance[1]]);
        Builder::from_gregorian_timestamp(ticks, counter, &node)
            .into_uuid()
            .to_string()
            .into_value()
    }),
];

fn other_salt() -> Error {
    Error::unsupported(format_args!(
        "a salt other than bf with a cost from 4 to {COST_MAX}"
    ))
}

fn hash(data: &[u8], key: Option<&[u8]>, algorithm: &str) -> Result<Vec<u8>> {
    macro_rules! by {
        ($hash:ty) => {
            match key {
                None => <$hash>::digest(data).to_vec(),
                Some(key) => {
                    let keyed = Hmac::<$hash>::new_from_slice(key).map_err(Error::invalid_argument)?;
                    keyed.chain_update(data).finalize().into_bytes().to_vec()
                }
            }
        };
    }
    Ok(match algorithm.to_ascii_lowercase().as_str() {
        "md5" => by!(Md5),
        "sha1" => by!(Sha1),
        "sha224" => by!(Sha224),
        "sha256" => by!(Sha256),
        "sha384" => by!(Sha384),
        "sha512" => by!(Sha512),
        _ => {
            return Err(Error::invalid_argument(format_args!(
                "Cannot use \"{algorithm}\": No such hash algorithm"
            )));
        }
    })
}
