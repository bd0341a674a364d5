//! The functions and operators of `inet` and `cidr`.

use super::{Call, Function, strict};
use crate::network::Address;
use crate::raw::IntoValue;
use crate::{Base, Error, Result, Value};

pub(super) static FUNCTIONS: &[Function] = &[
    strict("host inet -> text", |call| address(call, 0)?.host().into_value()),
    strict("family inet -> int4", |call| {
        if address(call, 0)?.ip.is_ipv4() { 4_i64 } else { 6 }.into_value()
    }),
    strict("masklen inet -> int4", |call| {
        i64::from(address(call, 0)?.prefix).into_value()
    }),
    strict("network inet -> cidr", |call| {
        result(call, address(call, 0)?.network())
    }),
    strict("broadcast inet -> inet", |call| {
        let address = address(call, 0)?;
        result(call, address.with_bits(address.bits() | address.host_mask()))
    }),
    strict("netmask inet -> inet", |call| {
        let address = address(call, 0)?;
        address.with_bits(!address.host_mask()).host().into_value()
    }),
    strict("hostmask inet -> inet", |call| {
        let address = address(call, 0)?;
        address.with_bits(address.host_mask()).host().into_value()
    }),
    strict("set_masklen inet int4 -> inet", |call| {
        result(call, with_prefix(call)?)
    }),
    strict("set_masklen cidr int4 -> cidr", |call| {
        result(call, with_prefix(call)?.network())
    }),
    strict(">>= inet inet -> bool", |call| {
        address(call, 0)?.contains(address(call, 1)?).into_value()
    }),
    strict("+ inet int8 -> inet", |call| {
        let address = address(call, 0)?;
        let sum = address.bits().checked_add_signed(call.integer(1)?.into());
        let sum = sum.filter(|sum| address.with_bits(*sum).bits() == *sum);
        result(
            call,
            address.with_bits(sum.ok_or_else(|| Error::out_of_range("result is"))?),
        )
    }),
];

fn address(call: &Call<'_>, index: usize) -> Result<Address> {
    Address::parse(call.text(index)?, Base::Inet)
}

fn with_prefix(call: &Call<'_>) -> Result<Address> {
    let (address, prefix) = (address(call, 0)?, call.integer(1)?);
    let changed = address.with_prefix(if prefix == -1 {
        address.width().into()
    } else {
        prefix
    });
    changed.ok_or_else(|| Error::invalid_argument(format_args!("invalid mask length: {prefix}")))
}

fn result(call: &Call<'_>, address: Address) -> Result<Value> {
    address.text(call.result.base).into_value()
}
