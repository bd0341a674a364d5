//! Tokens that may only call procedures, and the claims that a procedure takes from its caller's token.

use super::issuer::claim;
use super::jwt::TOKEN_BYTES_MAX;
use jsonwebtoken::dangerous::insecure_decode_claims;
use orion_api::Value;
use serde_json::Value as Json;

/// The procedures that a call-only token may call, if they are exposed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// `None` stands for all.
    pub(super) procedures: Option<Vec<String>>,
}

impl Calls {
    /// Whether the token allows the procedure of this name.
    pub fn allows(&self, procedure: &str) -> bool {
        (self.procedures.as_ref()).is_none_or(|names| names.iter().any(|name| name == procedure))
    }
}

/// Reads the claim `procedures`. One that is not a list of names allows none.
pub(super) fn procedures_in(claim: &Json) -> Option<Vec<String>> {
    (!claim.is_null()).then(|| serde_json::from_value(claim.clone()).unwrap_or_default())
}

/// All claims of a token. A request without a JWT has none.
#[derive(Clone, Debug, Default)]
pub struct Identity(Json);

impl Identity {
    /// Reads a token that has been admitted.
    pub(crate) fn of(token: Option<&str>) -> Identity {
        let token = token.filter(|token| token.len() <= TOKEN_BYTES_MAX);
        Identity(
            token
                .and_then(|token| insecure_decode_claims(token).ok())
                .unwrap_or_default(),
        )
    }

    /// The claim at a path, as an SQL value. A list or an object becomes JSON. There is none for a null or an
    /// empty text, which all users who lack the claim would share.
    pub fn value(&self, path: &str) -> Option<Value> {
        Some(match claim(&self.0, path) {
            Json::Null => return None,
            Json::String(text) if text.is_empty() => return None,
            Json::String(text) => Value::Text(text.clone()),
            Json::Bool(flag) => Value::Integer((*flag).into()),
            Json::Number(number) if let Some(integer) = number.as_i64() => Value::Integer(integer),
            // A float cannot tell larger integers apart.
            Json::Number(number) if number.is_u64() => Value::Text(number.to_string()),
            Json::Number(number) => Value::Real(number.as_f64().filter(|real| real.abs() < 2f64.powi(53))?),
            other => Value::Text(other.to_string()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_claim_that_users_could_share_has_no_value() {
        let claims = json!({"sub": "ada", "none": null, "empty": "", "huge": 1e25, "long": u64::MAX, "org": {"ids": [1]}});
        let identity = Identity(claims);
        assert_eq!(
            ["none", "empty", "huge", "absent"].map(|path| identity.value(path)),
            [None, None, None, None]
        );
        let texts = ["ada", "18446744073709551615", "[1]"].map(|text| Some(Value::Text(text.to_owned())));
        assert_eq!(["sub", "long", "org.ids"].map(|path| identity.value(path)), texts);
    }

    #[test]
    fn a_malformed_list_of_procedures_allows_none() {
        let allows = |claim| {
            Calls {
                procedures: procedures_in(&claim),
            }
            .allows("add")
        };
        assert!(allows(json!(null)) && allows(json!(["add"])));
        assert!(
            !allows(json!([]))
                && !allows(json!("add"))
                && !allows(json!(["add", 1]))
                && !allows(json!(["Add"]))
        );
    }
}
