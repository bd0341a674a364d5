//! `GET /dump`: a database as SQL text. Each `table` parameter is a LIKE pattern for the tables to dump.
//!
//! The dump comes from one read transaction and is held in memory until it is sent, so its size is limited. A
//! dump that exceeds the limit returns an error, never partial output.

use super::fair_queue;
use super::path::InPath;
use super::state::Http;
use super::status::HttpError;
use crate::hrana::{Databases, Dump, Target};
use axum::extract::{Request, State};
use axum::response::Response;
use std::sync::Arc;

pub(super) async fn run<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let (parts, _) = request.into_parts();
    let admitted = http.admit(&parts, path.as_deref()).await?;
    fair_queue::line_up(&admitted.database).await;
    let query = url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let patterns = Vec::from_iter(
        query
            .filter(|(key, _)| key == "table")
            .map(|(_, value)| value.into_owned()),
    );
    let finished = admitted
        .database
        .run(
            Dump::new(http.service.new_reservation(&admitted.database)).of_tables(patterns),
            &admitted.asked.options,
        )
        .await?;
    let (text, reservation) = finished
        .work
        .into_text()
        .map_err(|(code, message)| HttpError::new(code, message))?;
    Ok(super::pipeline::reply_of(
        text,
        reservation,
        "text/plain; charset=utf-8",
    ))
}
