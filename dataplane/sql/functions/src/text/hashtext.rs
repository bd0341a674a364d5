//! PostgreSQL's `hashtext`, with which applications derive the keys of advisory locks. It is Bob Jenkins's lookup3 with
//! PostgreSQL's seed, on a little-endian machine.

const BLOCK_BYTES: usize = 12;

pub(super) fn of(bytes: &[u8]) -> i32 {
    let mut state = [(bytes.len() as u32).wrapping_add(0x9e37_79b9 + 3_923_095); 3];
    let add = |state: &mut [u32; 3], block: &[u8; BLOCK_BYTES]| {
        for (sum, word) in state.iter_mut().zip(block.as_chunks().0) {
            *sum = sum.wrapping_add(u32::from_le_bytes(*word));
        }
    };
    let (blocks, rest) = bytes.as_chunks();
    for block in blocks {
        add(&mut state, block);
        for (round, bits) in [4, 6, 8, 16, 19, 4].into_iter().enumerate() {
            let [a, b, c] = [round % 3, (round + 1) % 3, (round + 2) % 3];
            state[a] = state[a].wrapping_sub(state[c]) ^ state[c].rotate_left(bits);
            state[c] = state[c].wrapping_add(state[b]);
        }
    }
    let mut last = [0; BLOCK_BYTES];
    for (at, byte) in rest.iter().enumerate() {
        // The lowest byte of the third word stays zero.
        last[at + usize::from(at >= 8)] = *byte;
    }
    add(&mut state, &last);
    for (round, bits) in [14, 11, 25, 16, 4, 14, 24].into_iter().enumerate() {
        let (to, from) = ((round + 2) % 3, (round + 1) % 3);
        state[to] = (state[to] ^ state[from]).wrapping_sub(state[from].rotate_left(bits));
    }
    state[2].cast_signed()
}
