//! Tests of the permissions that each form of token grants, and of the tokens that are rejected.

use super::*;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use orion_api::DatabaseId;
use orion_engine::database::Access;
use proptest::prelude::*;
use std::time::Duration;

const ID: DatabaseId = DatabaseId::from_bytes([7; 16]);

fn at(seconds: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(seconds)
}

fn key() -> SigningKey {
    SigningKey::generate().expect("randomness")
}

fn verifier(keys: &[&SigningKey]) -> Verifier {
    Verifier {
        keys: keys.iter().map(|key| key.public()).collect(),
        tokens: Vec::new(),
        ..Verifier::default()
    }
}

fn signed(claims: &str, key: &SigningKey) -> String {
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"EdDSA"}"#);
    let message = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims));
    let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()));
    format!("{message}.{signature}")
}

fn access(claims: &str) -> Result<Access, AuthError> {
    let key = key();
    let grant = verifier(&[&key]).verify(&signed(claims, &key), at(1000))?;
    grant.access(ID, "app")
}

#[test]
fn claims_allow_what_they_say() {
    let (read, write) = (Ok(Access::Read), Ok(Access::Write));
    let nothing = Err(AuthError::Forbidden("access to this database"));
    for (claims, expected) in [
        (r#"{}"#, &write),
        (r#"{"a":"rw"}"#, &write),
        (r#"{"a":"ro"}"#, &read),
        (r#"{"a":"roa","iat":5}"#, &read),
        (r#"{"a":"rw","id":"app"}"#, &write),
        (
            r#"{"a":"rw","id":"07070707-0707-0707-0707-070707070707"}"#,
            &write,
        ),
        (r#"{"a":"rw","id":"other"}"#, &nothing),
        (r#"{"id":"other"}"#, &nothing),
        (r#"{"p":{}}"#, &nothing),
        (r#"{"p":{"ro":{"ns":["app"]}}}"#, &read),
        (r#"{"p":{"rw":{"ns":["x","app"]}}}"#, &write),
        (r#"{"p":{"rwa":{"ns":["app"]},"ro":{"ns":["app"]}}}"#, &write),
        (r#"{"p":{"ddl":{"ns":["app"]}}}"#, &write),
        (r#"{"id":"app","a":"rw","p":{"ro":{"ns":["app"]}}}"#, &read),
        (r#"{"p":{"rw":{"ns":["x"]}}}"#, &nothing),
        (r#"{"a":"ro","p":{"rw":{"ns":["app"]}}}"#, &write),
        (r#"{"a":"rw","p":{"rw":{"ns":["x"]}}}"#, &nothing),
        (r#"{"a":"rw","id":"app","p":{"roa":{"ns":["x"]}}}"#, &nothing),
        (
            r#"{"p":{"rw":{"ns":["app"]},"ro":{"ns":null}},"perm":null}"#,
            &write,
        ),
    ] {
        assert_eq!(&access(claims), expected, "{claims}");
    }
}

#[test]
fn a_null_or_empty_id_is_rejected_unless_other_claims_give_the_rights() {
    for id in ["null", r#""""#] {
        let with = |more: &str| access(&format!(r#"{{"id":{id}{more}}}"#));
        for more in ["", r#","a":"ro""#, r#","p":null"#, r#","admin":false"#] {
            assert!(matches!(with(more), Err(AuthError::Invalid(_))), "{id}{more}");
        }
        assert_eq!(with(r#","p":{"ro":{"ns":["app"]}}"#), Ok(Access::Read));
        assert!(matches!(with(r#","p":{}"#), Err(AuthError::Forbidden(_))));
        assert_eq!(with(r#","admin":true"#), Ok(Access::Write));
    }
}

#[test]
fn a_token_for_some_tables_is_not_one_for_all() {
    assert_eq!(
        access(r#"{"id":"app","perm":[{"t":["t"],"a":["data_read"]}]}"#),
        Ok(Access::Read)
    );
    let refused = access(r#"{"id":"app","perm":[{"a":["data_read"]}]}"#);
    assert!(matches!(refused, Err(AuthError::Invalid(_))), "{refused:?}");
}

#[test]
fn a_token_for_another_service_is_refused() {
    let key = key();
    let ours = Verifier {
        audience: vec!["orion".to_owned()],
        ..verifier(&[&key])
    };
    for (claims, by_default, by_ours) in [
        (r#"{}"#, true, true),
        (r#"{"aud":"orion"}"#, false, true),
        (r#"{"aud":["billing","orion"]}"#, false, true),
        (r#"{"aud":"billing"}"#, false, false),
        (r#"{"aud":[]}"#, false, false),
        (r#"{"aud":7}"#, false, false),
    ] {
        let token = signed(claims, &key);
        assert_eq!(
            verifier(&[&key]).verify(&token, at(0)).is_ok(),
            by_default,
            "{claims}"
        );
        assert_eq!(ours.verify(&token, at(0)).is_ok(), by_ours, "{claims}");
    }
}

#[test]
fn a_file_may_have_several_keys() {
    let keys = [key().public(), key().public()];
    let pem = format!("# old\n{}\nthe new one:\n{}", keys[0].to_pem(), keys[1].to_pem());
    let lines = format!("{}\n{}\n", keys[0].to_base64(), keys[1].to_base64());
    for file in [&pem, &lines] {
        assert_eq!(PublicKey::parse_all(file), Ok(keys.to_vec()));
    }
    for file in [&pem[..pem.len() - 40], &(pem.clone() + &key().to_pem()), ""] {
        assert!(PublicKey::parse_all(file).is_err(), "{file}");
    }
}

#[test]
fn expiry_and_not_before_claims_are_enforced() {
    assert!(access(r#"{"exp":1001}"#).is_ok());
    assert_eq!(
        access(r#"{"exp":1000}"#),
        Err(AuthError::Invalid("it has expired"))
    );
    assert!(access(r#"{"nbf":1060}"#).is_ok());
    assert_eq!(
        access(r#"{"nbf":1061}"#),
        Err(AuthError::Invalid("it is not valid yet"))
    );
}

#[test]
fn several_keys_are_good_at_once_and_others_are_not() {
    let (old, new, other) = (key(), key(), key());
    let verifier = verifier(&[&old, &new]);
    assert!(verifier.verify(&signed("{}", &old), at(0)).is_ok());
    assert!(verifier.verify(&signed("{}", &new), at(0)).is_ok());
    let refused = verifier.verify(&signed("{}", &other), at(0));
    assert_eq!(
        refused,
        Err(AuthError::Stranger("it is not signed by a known key"))
    );
}

#[test]
fn a_token_that_was_good_ends_with_its_key_and_its_time() {
    let (old, new) = (key(), key());
    let token = signed(r#"{"exp":1000}"#, &old);
    let (_, signature) = token.rsplit_once('.').expect("a JWT");
    let other = signed("{}", &new);
    let forged = format!("{}.{signature}", other.rsplit_once('.').expect("a JWT").0);
    for _ in 0..2 {
        assert!(verifier(&[&new, &old]).verify(&token, at(999)).is_ok());
        assert!(verifier(&[&new, &old]).verify(&token, at(1000)).is_err());
        assert!(verifier(&[&new]).verify(&token, at(999)).is_err());
        assert!(verifier(&[&new, &old]).verify(&forged, at(999)).is_err());
    }
}

#[test]
fn the_token_does_not_choose_the_algorithm() {
    let key = key();
    for header in [
        r#"{"alg":"none"}"#,
        r#"{"alg":"HS256"}"#,
        r#"{"alg":"EdDSA","crit":["b64"]}"#,
    ] {
        let message = format!(
            "{}.{}",
            URL_SAFE_NO_PAD.encode(header),
            URL_SAFE_NO_PAD.encode("{}")
        );
        let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()));
        let refused = verifier(&[&key]).verify(&format!("{message}.{signature}"), at(0));
        assert!(matches!(refused, Err(AuthError::Invalid(_))), "{header}");
    }
}

#[test]
fn claims_round_trip_through_a_token() {
    let key = key();
    let claims = Claims {
        id: Some("app".into()),
        admin: true,
        exp: Some(2000.0),
        ..Claims::default()
    };
    let token = claims.sign(&key).expect("JSON");
    let grant = verifier(&[&key]).verify(&token, at(1999)).expect("own token");
    assert_eq!(grant.access(ID, "app"), Ok(Access::Write));
    assert_eq!(grant.admin(Access::Write), Ok(()));
    assert!(grant.access(ID, "other").is_err());
}

#[test]
fn a_claim_to_read_holds_for_the_admin_api() {
    for (claims, changes) in [
        (r#"{"admin":true}"#, true),
        (r#"{"admin":true,"a":"ro"}"#, false),
        (r#"{"admin":true,"p":{"ro":{"ns":["app"]}}}"#, false),
        (r#"{"admin":true,"p":{"rw":{"ns":["app"]}}}"#, true),
    ] {
        let grant = serde_json::from_str::<Claims>(claims).expect("claims").grant();
        assert_eq!(grant.admin(Access::Read), Ok(()));
        assert_eq!(grant.admin(Access::Write).is_ok(), changes, "{claims}");
    }
}

#[test]
fn static_tokens_are_good_as_they_stand() {
    let verifier = Verifier {
        keys: Vec::new(),
        tokens: vec![
            StaticToken::new("one", Grant::all()),
            StaticToken::new("two", Grant::everywhere(Access::Read)),
        ],
        ..Verifier::default()
    };
    let two = verifier.verify("two", at(0)).expect("known");
    assert_eq!(two.access(ID, "app"), Ok(Access::Read));
    assert!(two.admin(Access::Read).is_err());
    assert!(
        verifier
            .verify("one", at(0))
            .expect("known")
            .admin(Access::Write)
            .is_ok()
    );
    assert!(verifier.verify("on", at(0)).is_err());
    let auth = Auth::Enabled(verifier);
    assert_eq!(auth.verify(None), Err(AuthError::Missing));
    assert!(Auth::Disabled.verify(None).is_ok());
}

#[test]
fn keys_are_read_in_every_form() {
    let key = key();
    let public = key.public();
    assert_eq!(PublicKey::parse(&public.to_pem()), Ok(public.clone()));
    assert_eq!(PublicKey::parse(&public.to_base64()), Ok(public.clone()));
    assert_eq!(
        PublicKey::parse(&format!("{}=", public.to_base64())),
        Ok(public.clone())
    );
    let again = SigningKey::parse(&key.to_pem()).expect("own text");
    assert_eq!(again.public(), public);
    // The output format of `openssl genpkey -algorithm ed25519` (RFC 8410, section 10.3).
    let openssl = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC\n-----END PRIVATE KEY-----\n";
    assert!(SigningKey::parse(openssl).is_ok());
    for text in [
        "",
        "x",
        "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----",
    ] {
        assert_eq!(PublicKey::parse(text), Err(orion_api::InvalidPublicKey), "{text}");
    }
    assert!(SigningKey::parse(&public.to_pem()).is_err());
}

/// The token keys of a database that has its `own` signing keys.
fn keys(own: &[&SigningKey], with_group: bool) -> TokenKeys {
    let own = own.iter().map(|key| key.public().as_bytes().to_vec().into());
    TokenKeys {
        own: own.collect(),
        with_group,
        revoked: None,
    }
}

#[test]
fn tokens_that_name_a_database_with_its_own_keys_need_one_of_those_keys() {
    let (group, own) = (key(), key());
    let verifier = verifier(&[&group]);
    let on = |claims: &str, signer: &SigningKey, keys: &TokenKeys| {
        let grant = verifier.verify_on(&signed(claims, signer), Some(keys), at(0))?;
        grant.access(ID, "app")
    };
    let (before, after) = (keys(&[&own], true), keys(&[&own], false));
    let revoked = Err(AuthError::Stranger(
        "this database's tokens are now signed with a different key",
    ));
    for (claims, access, without_names) in [
        (r#"{"id":"app"}"#, Access::Write, &revoked),
        (
            r#"{"a":"ro","id":"07070707-0707-0707-0707-070707070707"}"#,
            Access::Read,
            &revoked,
        ),
        (r#"{"p":{"rw":{"ns":["app","other"]}}}"#, Access::Write, &revoked),
        (r#"{"a":"ro","p":{"rw":{"ns":["app"]}}}"#, Access::Write, &revoked),
        (r#"{}"#, Access::Write, &Ok(Access::Write)),
    ] {
        assert_eq!(on(claims, &own, &after), Ok(access), "{claims}");
        assert_eq!(on(claims, &own, &before), Ok(access), "{claims}");
        assert_eq!(on(claims, &group, &before), Ok(access), "both are good: {claims}");
        assert_eq!(&on(claims, &group, &after), without_names, "{claims}");
    }
    assert!(on("{}", &key(), &before).is_err(), "a stranger's");
    let names_app = signed(r#"{"id":"app"}"#, &group);
    let elsewhere = verifier
        .verify_on(&names_app, None, at(0))
        .expect("another database");
    assert_eq!(elsewhere.access(ID, "app"), Ok(Access::Write));
}

#[test]
fn a_databases_own_key_is_good_for_it_alone() {
    let (group, own) = (key(), key());
    let verifier = verifier(&[&group]);
    let token = signed(r#"{"admin":true}"#, &own);
    let known = verifier.verify_on(&token, Some(&keys(&[&own], false)), at(0));
    let known = known.expect("its own database knows it");
    assert_eq!(known.access(ID, "app"), Ok(Access::Write));
    assert!(known.admin(Access::Read).is_err());
    let unknown = Err(AuthError::Stranger("it is not signed by a known key"));
    assert_eq!(verifier.verify(&token, at(0)), unknown);
    assert_eq!(
        verifier.verify_on(&token, Some(&keys(&[&key()], true)), at(0)),
        unknown
    );
    let named = signed(r#"{"id":"other"}"#, &own);
    let named = verifier.verify_on(&named, Some(&keys(&[&own], false)), at(0));
    assert!(
        named.expect("signed").access(ID, "app").is_err(),
        "it names another"
    );
}

#[test]
fn static_tokens_are_valid_whichever_key_signs_a_databases_tokens() {
    let verifier = Verifier {
        keys: Vec::new(),
        tokens: vec![StaticToken::new("one", Grant::all())],
        ..Verifier::default()
    };
    let grant = verifier.verify_on("one", Some(&keys(&[&key()], false)), at(0));
    assert_eq!(grant, Ok(Grant::all()));
}

proptest! {
    #[test]
    fn any_text_is_refused(text in ".{0,300}") {
        let key = SigningKey::generate().expect("randomness");
        prop_assert!(verifier(&[&key]).verify(&text, at(0)).is_err());
    }
}

#[test]
fn a_weak_key_that_accepts_any_signature_is_refused() {
    let (mut neutral, mut negative) = ([0; 32], [0; 32]);
    (neutral[0], negative[31]) = (1, 0x80);
    for bytes in [[0; 32], neutral, negative] {
        let key = PublicKey::from_bytes(&bytes).expect("32 bytes");
        assert!(PublicKey::parse(&key.to_base64()).is_err() && PublicKey::parse(&key.to_pem()).is_err());
    }
}

/// The expected encoding is from RFC 8410, section 10.3.
#[test]
fn a_private_key_is_written_without_its_public_one() {
    let der = orion_api::pem::read(&key().to_pem(), "PRIVATE KEY").expect("PEM");
    assert_eq!(der[..5], [0x30, 0x2e, 0x02, 0x01, 0x00]);
}
