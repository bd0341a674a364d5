//! The chart's alerts and dashboard agree with a node's metrics and with the manual. `tests/monitoring/run`
//! evaluates them with promtool.

use super::{pipeline, send, start_with_replica};
use crate::authority::{self, Authority};
use orion_api::Code;
use orion_testkit::monitoring::{alerts, check_queries};
use orion_testkit::reference::read;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn alerts_and_dashboard_use_only_metrics_and_labels_that_exist() {
    // Some series exist only with peer certificates, with a second member, or after an error.
    let (dirs, ca) = (
        [(); 2].map(|()| tempfile::tempdir().expect("a folder")),
        Authority::new(),
    );
    authority::write(
        dirs[0].path(),
        "node",
        Some(ca.pem()),
        Some(&ca.certify("orion-peer", 2100)),
    );
    let files = ["authority", "certificate", "key"]
        .map(|key| format!("{key}: '{}/node-{key}.pem'", dirs[0].path().display()));
    let (leader, replica) = start_with_replica(&dirs, &format!("  tls: {{{}}}", files.join(", "))).await;
    leader.create("shop").await;
    for line in ["POST /shop/v2/pipeline", "POST /missing/v2/pipeline"] {
        send(
            &leader.url(),
            line,
            &[],
            pipeline(json!({"sql": "SELECT * FROM missing"})),
        )
        .await;
    }
    let exposition = leader.client.text("/metrics").await.expect("metrics");
    replica.stop().await;
    leader.stop().await;
    assert!(exposition.contains("orion_group_leader{group=\"default\"} 1"));
    // The fleet's metric exists only while a fleet grows. `a_growing_fleet_says_when_it_is_full` covers it.
    check_queries(&exposition, |metric| {
        !metric.starts_with("orion_operator_") && !metric.starts_with("orion_fleet_")
    });
}

#[test]
fn every_alert_has_a_runbook_section_and_a_test() {
    let (runbook, tests) = (
        read("docs/operate/alert-runbook.md"),
        read("tests/monitoring/alerts.yaml"),
    );
    assert_eq!(alerts().len(), runbook.matches("\n## ").count());
    for alert in alerts() {
        let name = alert["alert"].as_str().expect("a name");
        let link = format!("docs/operate/alert-runbook.md#{}", name.to_lowercase());
        assert_eq!(alert["annotations"]["runbook_url"], link);
        assert!(
            runbook.contains(&format!("\n## {name}\n")),
            "{name} has no section"
        );
        assert!(
            tests.contains(&format!("alertname=\"{name}\"")),
            "{name} has no test"
        );
        let words = alert["expr"].as_str().expect("a query").split(['"', '|']);
        for code in words.filter(|word| word.starts_with("ORION_")) {
            assert!(Code::from_name(code).is_some(), "{name}: there is no {code}");
        }
    }
}
