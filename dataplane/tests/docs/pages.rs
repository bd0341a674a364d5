//! The reference pages of the configuration, the chart and the metrics.

use crate::server;
use orion_core::port::free_address;
use orion_testkit::authority::{self, Authority};
use orion_testkit::reference::{self, at_root, check, read};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[test]
fn the_configuration_reference_is_current() {
    // This default depends on the machine's memory.
    let line = |line: &str| match line.split_once("heap_bytes_total: ") {
        Some((indent, _)) => format!("{indent}heap_bytes_total: 2147483648\n"),
        None => format!("{line}\n"),
    };
    let template: String = orion::config::template().lines().map(line).collect();
    let text = format!(
        "# Configuration\n\n\
         `orion server --config <file>` reads this YAML file, and `orion init-config` prints it.\n\n\
         ```yaml\n{template}```\n"
    );
    check("configuration.md", &text);
}

#[test]
fn the_chart_reference_is_current() {
    let values = read("charts/orion/values.yaml");
    let text = format!(
        "# Chart values\n\n\
         The Helm chart `charts/orion` installs the operator. These are its values and their defaults.\n\n\
         ```yaml\n{values}```\n"
    );
    check("chart-values.md", &text);
}

async fn request(address: SocketAddr, head: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    let length = body.len();
    let text =
        format!("{head}\r\nhost: localhost\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    stream.write_all(text.as_bytes()).await.expect("sent");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.expect("a reply");
    reply
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_reference_is_current() {
    // Some metrics exist only on a node with peer certificates, and others only after the first error,
    // or in a fleet that grows.
    let (dir, authority) = (tempfile::tempdir().expect("a folder"), Authority::new());
    let own = authority.certify("orion-peer", 2100);
    authority::write(dir.path(), "node", Some(authority.pem()), Some(&own));
    let files = ["authority", "certificate", "key"];
    let files = files.map(|key| format!("{key}: '{}/node-{key}.pem'", dir.path().display()));
    let cluster = format!(
        "cluster: {{listen: '{}', tls: {{{}}}}}\nfleet: {{name: main, interval_ms: 50}}",
        free_address(),
        files.join(", ")
    );
    let server = server::start(dir.path(), &cluster).await;
    let too_new =
        "POST /v2/pipeline HTTP/1.1\r\nx-orion-min-applied-index: 999\r\nx-orion-read-timeout-ms: 1";
    let query = r#"{"requests":[{"type":"execute","stmt":{"sql":"SELECT 1"}}]}"#;
    request(server.address(), too_new, query).await;
    request(server.address(), "POST /v2/pipeline HTTP/1.1", "no JSON").await;
    let scrape = || request(server.address(), "GET /metrics HTTP/1.1", "");
    for number in 0..200 {
        let create = "POST /_orion/v1/databases HTTP/1.1\r\ncontent-type: application/json";
        request(server.address(), create, &format!(r#"{{"name":"d{number}"}}"#)).await;
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        if scrape().await.contains("orion_fleet_") {
            break;
        }
    }
    let table = reference::metrics(&scrape().await);
    server.stop().await;

    for file in std::fs::read_dir(at_root("dataplane/server/metrics")).expect("the source") {
        let source = std::fs::read_to_string(file.expect("a file").path()).expect("text");
        let literals = source.split("\"orion_").skip(1);
        for name in literals.filter_map(|rest| rest.split(['"', '{']).next()) {
            assert!(
                table.contains(&format!("`orion_{name}")),
                "orion_{name} was not scraped"
            );
        }
    }
    let text = format!(
        "# Metrics\n\n\
         A node serves these metrics at `/metrics`. A metric with labels appears with its first sample.\n\
         [Monitoring](../operate/monitoring.md) says which ones to alert on.\n\n{table}"
    );
    check("metrics.md", &text);
}
