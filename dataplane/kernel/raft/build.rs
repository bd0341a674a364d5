//! Generates the gRPC service of `peer` from the list of its methods. The messages are written by hand, in
//! `src/peer/wire/`.

#![allow(
    clippy::print_stdout,
    reason = "a build script reports to cargo on standard output"
)]

use tonic_build::manual::{Builder, Method, MethodBuilder, Service};

fn method(name: &str, route: &str, comment: &str, input: &str, output: &str) -> MethodBuilder {
    Method::builder()
        .name(name)
        .route_name(route)
        .comment(comment)
        .input_type(format!("crate::peer::wire::{input}"))
        .output_type(format!("crate::peer::wire::{output}"))
        .codec_path("tonic_prost::ProstCodec")
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let service = Service::builder()
        .name("Peer")
        .package("orion.peer.v1")
        .comment("RPCs between the nodes of a group.")
        .method(
            method(
                "hello",
                "Hello",
                "Exchanges node identities and known groups.",
                "Hello",
                "Known",
            )
            .build(),
        )
        .method(
            method(
                "append",
                "Append",
                "Streams entries. Responses are in request order.",
                "Append",
                "Appended",
            )
            .client_streaming()
            .server_streaming()
            .build(),
        )
        .method(
            method(
                "heartbeat",
                "Heartbeat",
                "Sends one append that bypasses the entry stream.",
                "Append",
                "Appended",
            )
            .build(),
        )
        .method(method("vote", "Vote", "Requests a vote.", "Ballot", "Voted").build())
        .method(
            method(
                "transfer",
                "Transfer",
                "Transfers leadership.",
                "Transfer",
                "Transferred",
            )
            .build(),
        )
        .method(
            method(
                "snapshot",
                "Snapshot",
                "Streams a local snapshot.",
                "SnapshotPart",
                "SnapshotTaken",
            )
            .client_streaming()
            .build(),
        )
        .method(
            method(
                "read_index",
                "ReadIndex",
                "Returns the index that a strong read must wait for.",
                "ReadIndex",
                "ReadAt",
            )
            .build(),
        )
        .method(
            method(
                "try_store",
                "TryStore",
                "Checks that the peer can write to the object store.",
                "TryStore",
                "Stored",
            )
            .build(),
        )
        .method(method("join", "Join", "Requests membership.", "Join", "Joined").build())
        .method(
            method(
                "forward",
                "Forward",
                "Forwards a client request to the node that can serve it.",
                "Part",
                "Part",
            )
            .client_streaming()
            .server_streaming()
            .build(),
        )
        .method(
            method(
                "forward_batches",
                "ForwardBatches",
                "Forwards small client requests. Replies come in any order.",
                "BatchedRequest",
                "BatchedReply",
            )
            .client_streaming()
            .server_streaming()
            .build(),
        )
        .method(
            method(
                "fetch_body",
                "FetchBody",
                "Streams the body of a reply that was too large for a batch.",
                "BodyTicket",
                "Part",
            )
            .server_streaming()
            .build(),
        )
        .build();
    Builder::new().compile(&[service]);
}
