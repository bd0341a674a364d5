//! Admission cases for MigrationRollout.

use super::{Case, Kind};
use serde_json::{Value, json};

const WHERE: &str = "set exactly one of groupRef and fleet";
const WAVE: &str = "set exactly one of percent and matchLabels";

fn spec(spec: Value) -> Value {
    json!({ "spec": spec })
}

#[tokio::test]
async fn rollouts_are_accepted_or_refused_with_a_message() {
    let least = json!({"groupRef": {"name": "main"}, "migrations": {"configMap": {"name": "schema"}}});
    let kind = Kind::installed("MigrationRollout", "migrationrollouts", least).await;
    let waves = json!([{"matchLabels": {"ring": "canary"}}, {"percent": 10}]);
    let in_fleet = spec(json!({"groupRef": null, "fleet": {"name": "prod"}}));
    let cases: Vec<Case> = vec![
        (json!({}), None),
        (in_fleet.clone(), None),
        (spec(json!({"fleet": {"name": "prod"}})), Some(WHERE)),
        (spec(json!({"groupRef": null})), Some(WHERE)),
        (spec(json!({"waves": waves, "pauseBetweenWaves": true})), None),
        (spec(json!({"pauseBetweenWaves": true})), Some("needs waves")),
        (spec(json!({"waves": [{}]})), Some(WAVE)),
        (
            spec(json!({"waves": [{"percent": 1, "matchLabels": {"a": "b"}}]})),
            Some(WAVE),
        ),
        (spec(json!({"waves": [{"percent": 100}]})), Some("percent")),
        (spec(json!({"sample": 10})), Some("allowed only with rehearse")),
        (spec(json!({"sample": 10, "rehearse": true})), None),
    ];
    kind.check_creation(&cases).await;
    kind.create(&json!({})).await;
    let fixed = Some("groupRef and fleet cannot change");
    let cases: Vec<Case> = vec![
        (in_fleet, fixed),
        (spec(json!({"groupRef": {"name": "other"}})), fixed),
        (
            spec(json!({"paused": true, "maxFailures": 3, "resume": "1"})),
            None,
        ),
    ];
    kind.check_change("one", &cases).await;
}
