use super::*;
use crate::page::checksum;
use orion_api::DatabaseId;
use proptest::prelude::*;
use std::os::unix::fs::FileExt;

#[test]
fn the_cipher_matches_the_rfc() {
    // RFC 8452, C.2, the second vector.
    let mut key = [0; KEY_BYTES];
    key[0] = 1;
    let mut sealed = [3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0].to_vec();
    sealed.extend(0xc2ef_328e_5c71_c83b_u64.to_be_bytes());
    sealed.extend(0x8431_2213_0f73_64b7_61e0_b974_27e3_df28_u128.to_be_bytes());
    assert_eq!(
        Key::new(&key).open(b"", &sealed),
        Some(vec![1, 0, 0, 0, 0, 0, 0, 0])
    );
}

#[test]
fn any_change_of_sealed_bytes_is_noticed() {
    let key = Key::random();
    let sealed = key.seal(b"here", b"a secret");
    assert_eq!(key.open(b"here", &sealed).as_deref(), Some(&b"a secret"[..]));
    assert_eq!(key.open(b"there", &sealed), None);
    assert_eq!(Key::random().open(b"here", &sealed), None);
    for at in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[at] ^= 1;
        assert_eq!(
            (key.open(b"here", &changed), key.open(b"here", &sealed[..at])),
            (None, None)
        );
    }
}

#[test]
fn a_page_change_opens_only_at_its_place() {
    let (key, no, version) = (Key::random(), PageNo::FIRST, Version(7));
    let sum = checksum(DatabaseId::random(), no, &[5; 512]);
    let mut change = PageChange {
        number: 1,
        checksum: sum.0,
        content: Some(PageContent::Image(vec![5; 512].into())),
    };
    key.seal_change(&mut change, version);
    let (0, Some(PageContent::SealedImage(sealed))) = (change.checksum, &change.content) else {
        panic!("the change is not sealed");
    };
    let (at, mut image) = (
        ChangeAt {
            no,
            version,
            is_delta: false,
        },
        [0; 512],
    );
    let other_page = PageNo::new(2).expect("not zero");
    for other in [
        ChangeAt { no: other_page, ..at },
        ChangeAt {
            version: Version(8),
            ..at
        },
        ChangeAt { is_delta: true, ..at },
    ] {
        assert_eq!(key.apply_change(other, sealed, &mut image), None);
    }
    assert_eq!(
        (key.apply_change(at, sealed, &mut image), image),
        (Some(sum), [5; 512])
    );
}

#[test]
fn a_key_file_is_read_as_people_write_it() {
    let (zeros, ones) = ("A".repeat(43), "AQEB".repeat(10) + "AQE=");
    let keys = parse_root_keys(&format!("# 2027\n  {zeros} \n\n{ones}\n")).expect("two keys");
    let fingerprints = Vec::from_iter(keys.iter().map(|it| it.fingerprint.as_str()));
    assert_eq!(fingerprints, ["66687aadf862bd77", "72cd6e8422c407fb"]);
    let refused = |text: &str| parse_root_keys(text).expect_err("refused");
    assert_eq!(refused("# none\n"), RootKeyError::Empty);
    assert_eq!(
        refused(&format!("{ones}\nmy password")),
        RootKeyError::Encoding(2)
    );
    assert_eq!(refused(&"0f".repeat(32)), RootKeyError::Length(1, 48));
}

#[test]
fn a_changed_temporary_file_is_not_read() {
    let file = PrivateFile::new_in(&std::env::temp_dir(), true).expect("a file");
    file.write_all_at(&[7; 5000], 0).expect("written");
    file.stored().write_all_at(&[0; 4200], 4124).expect("changed");
    file.read_exact_at(&mut [0; 4096], 0)
        .expect("the first block is intact");
    assert!(file.read_exact_at(&mut [0; 10], 4096).is_err());
}

proptest! {
    #[test]
    fn an_encrypted_file_behaves_like_a_plain_one(
        steps in prop::collection::vec((any::<bool>(), 0u64..300_000, 0usize..10_000, any::<bool>()), 1..20)
    ) {
        let files = [false, true].map(|it| PrivateFile::new_in(&std::env::temp_dir(), it).expect("a file"));
        for (is_write, offset, length, is_aligned) in steps {
            let offset = if is_aligned { offset / 4096 * 4096 } else { offset };
            let [plain, encrypted] = files.each_ref().map(|file| {
                match is_write {
                    true => file.write_all_at(&b"MARKER".repeat(length / 6), offset).expect("written"),
                    false => file.set_len(offset).expect("resized"),
                }
                let mut all = vec![1; file.size().expect("its size") as usize];
                file.read_exact_at(&mut all, 0).expect("read");
                assert!(file.read_exact_at(&mut [0], all.len() as u64).is_err());
                all
            });
            prop_assert!(plain == encrypted);
        }
        let stored = std::io::Read::bytes(std::io::BufReader::new(files[1].stored()));
        let stored: Vec<u8> = stored.collect::<Result<_, _>>().expect("read");
        prop_assert!(!stored.windows(6).any(|it| it == b"MARKER"));
    }
}
