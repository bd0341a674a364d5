//! The library `bit`, and the generator of `math.random`.

use mlua::{Function, Lua};

/// Applies the operation of LuaBitOp that has this name. Any other name returns `a` as 32 bits.
pub(super) fn bit(_: &Lua, (name, a, b): (String, f64, f64)) -> mlua::Result<i32> {
    // The sum has the rounded number in its lowest bits.
    let [a, b] = [a, b].map(|number| (number + (3u64 << 51) as f64).to_bits() as u32);
    Ok(match name.as_str() {
        "bnot" => !a,
        "bswap" => a.swap_bytes(),
        "band" => a & b,
        "bor" => a | b,
        "bxor" => a ^ b,
        "lshift" => a.wrapping_shl(b),
        "rshift" => a.wrapping_shr(b),
        "arshift" => (a as i32).wrapping_shr(b) as u32,
        "rol" => a.rotate_left(b),
        "ror" => a.rotate_right(b),
        _ => a,
    } as i32)
}

/// A function that returns a number from 0 to below 1, or that takes a seed. Lua's own generator has one
/// state for the whole process. This one is POSIX's `lrand48`, so a seed gives the same numbers as in Redis.
pub(super) fn generator(lua: &Lua) -> mlua::Result<Function> {
    let mut state: u64 = rand::random();
    lua.create_function_mut(move |_, seed: Option<f64>| {
        state = match seed {
            Some(seed) => u64::from(seed as i64 as u32) << 16 | 0x330e,
            None => state.wrapping_mul(0x5_deec_e66d).wrapping_add(11) % (1 << 48),
        };
        Ok(f64::from((state >> 17) as i32 % i32::MAX) / f64::from(i32::MAX))
    })
}
