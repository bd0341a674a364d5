//! Tests of the decoders. Protobuf messages are built from their field numbers, without the declarations that
//! are under test.

use super::{ClientMessage, Encoding, SocketRequest};
use orion_api::Value;
use orion_api::hrana::{ARGUMENTS_MAX, Condition, REQUESTS_MAX, Request, Statement};
use orion_testkit::protobuf::{field, nested};
use proptest::collection::vec;
use proptest::prelude::*;

/// A statement with the arguments -2, 1.5, 'a', x'00ff' and NULL.
fn statement() -> Vec<u8> {
    let float = [&[3 << 3 | 1][..], &1.5f64.to_le_bytes()].concat();
    let values = [
        vec![2 << 3, 3],
        float,
        field(4, "a"),
        field(5, [0, 255]),
        field(1, []),
    ];
    [field(1, "SELECT 1"), values.map(|value| field(3, value)).concat()].concat()
}

#[test]
fn both_encodings_decode_to_the_same_request() {
    let expected = Request::Execute(Statement::new("SELECT 1").with_args(vec![
        Value::Integer(-2),
        Value::Real(1.5),
        Value::Text("a".into()),
        Value::Blob(vec![0, 255].into()),
        Value::Null,
    ]));
    let unknown = field(15, "ignored");
    let body = [field(1, "baton"), nested(&[2, 2, 1], statement()), unknown].concat();
    let pipeline = Encoding::Protobuf.pipeline(&body).expect("valid");
    assert_eq!(pipeline.baton.as_deref(), Some("baton"));
    assert_eq!(pipeline.requests, std::slice::from_ref(&expected));

    let message = Ok(ClientMessage::Request {
        request_id: 9,
        request: SocketRequest::OnStream {
            stream_id: 4,
            request: expected,
        },
    });
    let execute = [vec![1 << 3, 4], field(2, statement())].concat();
    let protobuf = field(2, [vec![1 << 3, 9], field(4, execute)].concat());
    assert_eq!(Encoding::Protobuf.client_message(&protobuf), message);
    let json = br#"{"type":"request","request_id":9,"request":{"type":"execute","stream_id":4,
        "stmt":{"sql":"SELECT 1","args":[-2,1.5,"a",{"type":"blob","base64":"AP8"},null]}}}"#;
    assert_eq!(Encoding::Json.client_message(json), message);
}

#[test]
fn protobuf_conditions_are_decoded_up_to_a_depth() {
    let cursor = |condition: Vec<u8>| {
        let step = [field(1, condition), field(2, field(1, "SELECT 1"))].concat();
        Encoding::Protobuf.cursor(&nested(&[2, 1], step))
    };
    let any = [field(1, [2 << 3, 0]), nested(&[1, 3, 6], [])].concat();
    let decoded = cursor(field(5, any)).expect("valid");
    let not = Condition::Not(Box::new(Condition::IsAutocommit));
    let expected = Condition::Or(vec![Condition::Error(0), not]);
    assert_eq!(decoded.batch.steps[0].condition, Some(expected));
    assert!(cursor(nested(&[3; 90], field(6, []))).is_ok());
    let error = cursor(nested(&[3; 5000], field(6, []))).expect_err("too deep");
    assert!(error.to_string().contains("levels of nesting"), "{error}");
}

#[test]
fn protobuf_lists_are_limited() {
    let pipeline = |bytes: &[u8]| Encoding::Protobuf.pipeline(bytes).err();
    let cursor = |bytes: &[u8]| Encoding::Protobuf.cursor(bytes).err();
    let message = |bytes: &[u8]| Encoding::Protobuf.client_message(bytes).err();
    let list = |path: &[u8], number, limit: usize| nested(path, field(number, []).repeat(limit + 1));
    let (requests, arguments) = (REQUESTS_MAX, ARGUMENTS_MAX);
    for (error, limit) in [
        (pipeline(&list(&[], 2, requests)), requests),
        (pipeline(&list(&[2, 3, 1], 1, requests)), requests),
        (pipeline(&list(&[2, 2, 1], 3, arguments)), arguments),
        (cursor(&list(&[2], 1, requests)), requests),
        (cursor(&list(&[2, 1, 2], 4, arguments)), arguments),
        (cursor(&list(&[2, 1, 1, 3, 4, 1, 5], 1, arguments)), arguments),
        (message(&list(&[2, 4, 2], 3, arguments)), arguments),
        (message(&list(&[2, 5, 2], 1, requests)), requests),
        (message(&list(&[2, 6, 3], 1, requests)), requests),
    ] {
        let error = error.expect("too many").to_string();
        assert!(error.contains(&format!("more than {limit} ")), "{error}");
    }
}

#[test]
fn the_steps_of_a_json_message_are_limited() {
    let steps = vec![r#"{"stmt":{}}"#; REQUESTS_MAX + 1].join(",");
    let request = format!(r#"{{"type":"batch","stream_id":1,"batch":{{"steps":[{steps}]}}}}"#);
    let message = format!(r#"{{"type":"request","request_id":1,"request":{request}}}"#);
    let error = Encoding::Json.client_message(message.as_bytes());
    assert!(
        error
            .expect_err("too many")
            .to_string()
            .contains("more than 100000")
    );
}

#[test]
fn a_protobuf_message_that_is_cut_short_is_refused() {
    let body = nested(&[2, 2, 1], statement());
    for length in 1..body.len() {
        assert!(Encoding::Protobuf.pipeline(&body[..length]).is_err(), "{length}");
    }
}

proptest! {
    /// A socket forwards its requests as JSON, so JSON must carry whatever Protobuf can.
    #[test]
    fn a_damaged_protobuf_body_is_refused_or_has_a_json_form(changes in vec((0..64_usize, any::<u8>()), 1..4)) {
        let mut body = nested(&[2, 2, 1], statement());
        for (at, byte) in changes {
            let at = at % body.len();
            body[at] = byte;
        }
        if let Ok(pipeline) = Encoding::Protobuf.pipeline(&body) {
            let json = serde_json::to_vec(&pipeline).expect("JSON");
            prop_assert_eq!(Encoding::Json.pipeline(&json), Ok(pipeline));
        }
    }
}
