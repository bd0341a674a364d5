//! Checks whether the server accepts a client's token.

use orion_api::Kind;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;

/// Whether the client's token lets it run a statement. Any other failure is one of the test.
pub async fn is_admitted(client: &Client, sql: &str) -> bool {
    match client.execute(Statement::new(sql), &SqlOptions::default()).await {
        Ok(_) => true,
        Err(error) if error.kind() == Kind::Unauthenticated => false,
        Err(error) => panic!("{error}"),
    }
}
