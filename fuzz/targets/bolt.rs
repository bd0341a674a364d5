//! The values in Bolt's messages.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(value) = orion_bolt::decode(bytes) {
        assert!(value.order(&value).is_eq());
    }
});
