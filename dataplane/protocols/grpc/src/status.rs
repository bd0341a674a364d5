//! Orion's errors as gRPC's statuses.

use orion_api::hrana::Error;
use orion_api::{Code, Kind};
use tonic::{Code as Grpc, Status};

pub(crate) fn of(code: Code, message: impl Into<String>) -> Status {
    of_error(Error::new(code, message.into()))
}

/// INVARIANT: only a request that had no effect gets `UNAVAILABLE` or `ABORTED`, which clients retry.
pub(crate) fn of_error(error: Error) -> Status {
    orion_core::traffic::GRPC.error();
    let code = error.known_code().unwrap_or(Code::Internal);
    let status = match code.kind() {
        _ if matches!(code, Code::StreamExpired | Code::TransactionTimeout) => Grpc::Aborted,
        Kind::Invalid => Grpc::InvalidArgument,
        Kind::Unauthenticated => Grpc::Unauthenticated,
        Kind::Forbidden => Grpc::PermissionDenied,
        Kind::NotFound => Grpc::NotFound,
        Kind::Conflict => Grpc::FailedPrecondition,
        Kind::Retry => Grpc::Aborted,
        Kind::NotLeader | Kind::Fenced | Kind::Overloaded | Kind::Unavailable => Grpc::Unavailable,
        Kind::Timeout => Grpc::DeadlineExceeded,
        Kind::TooLarge | Kind::Quota => Grpc::ResourceExhausted,
        Kind::Corrupt => Grpc::DataLoss,
        Kind::Internal => Grpc::Internal,
        _ => Grpc::Unknown,
    };
    // The message travels in a header, and clients refuse more than 8 KiB of those.
    let mut status = Status::new(status, &error.message[..error.message.floor_char_boundary(2000)]);
    if let Ok(name) = error.extended_code.unwrap_or(error.code).parse() {
        status.metadata_mut().insert("x-orion-code", name);
    }
    status
}
