//! Tests of the routes over real TCP connections, with in-memory databases.

mod bad_input;
mod blobs;
mod bodies;
mod client;
mod cohort;
mod connections;
mod fair_queue;
mod fixture;
mod headers;
mod lost_replies;
mod observed;
mod on_a_node;
mod pages;
mod pipelines;
mod replies;
mod socket_client;
mod socket_limits;
mod sockets;
mod unauthenticated;
mod unread;
mod versions;
