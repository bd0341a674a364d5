//! Tests of databases that share an event loop. The server and the clients run on one thread.

use super::client::{Client, post};
use super::fixture::{closed, plain};

#[tokio::test]
async fn a_request_is_not_behind_all_connections_of_another_database() {
    const CONNECTIONS: usize = 100;
    let server = plain().await;
    let to_app = post(&closed(&["SELECT 1"]));
    let to_other = to_app.replace("/app/", "/other/");
    let mut clients = Vec::new();
    for request in [&to_other].into_iter().chain([&to_app; CONNECTIONS]) {
        let mut client = Client::with(&server, request).await;
        client.reply().await;
        clients.push(client);
    }
    let (other, many) = clients.split_first_mut().expect("there are some");
    let ran = || server.http.databases.app().counts().0 as usize - CONNECTIONS;
    let (head, body) = to_app.split_at(to_app.find('{').expect("a body"));
    for client in &mut *many {
        client.0.set_nodelay(true).expect("it is TCP");
        client.send(head).await;
    }
    // The heads are read meanwhile.
    other.send(&to_other).await;
    other.reply().await;
    // The server runs only when all is sent.
    let send = async {
        for client in &mut *many {
            client.send(body).await;
        }
        other.send(&to_other).await;
    };
    tokio::task::unconstrained(send).await;
    assert_eq!(
        tokio::task::unconstrained(other.status()).await,
        "http/1.1 200 ok"
    );
    assert!(ran() < CONNECTIONS / 2, "{} ran before it", ran());
    for client in many {
        assert_eq!(client.status().await, "http/1.1 200 ok");
    }
    assert_eq!(ran(), CONNECTIONS);
}
