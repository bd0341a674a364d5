//! The items of the crates below that `orion` has exported in a release. Programs may use them, so each
//! stays.
//!
//! They are listed one by one, so that a new item of those crates does not join that promise by accident.

#![allow(deprecated, reason = "former names are released too")]

pub mod gateway;

/// The former name of `memory_pool`.
pub use memory_pool as room;

/// See [`orion_session::auth`].
pub mod auth {
    pub use orion_session::auth::{
        Audience, Auth, AuthError, Claims, Grant, KeyError, NeedsRestart, PublicKey, Right, Rights,
        SharedAuth, SigningKey, StaticToken, Verifier,
    };
}

/// See [`orion_storage::base`].
pub mod base {
    pub use orion_storage::base::{
        Bases, Checkpoint, Error, Header, Kind, Options, Remedies, Retention, StoredPage, Survey, Tables,
        Writer,
    };
}

/// See [`orion_bench`].
#[cfg(feature = "bench")]
pub mod bench {
    pub use orion_bench::{Options, run};
}

/// See [`orion_engine::database`].
pub mod database {
    pub use orion_engine::database::{
        Access, Admission, CodeLabel, Counters, Database, Databases, Elsewhere, Error, Finished, ForwardTo,
        IdempotencyKey, Options, Position, Progress, Pull, Purpose, Recheck, Recorded, Redirect,
        RequestOptions, SqlThreads, Stream, Transfer, ViewScope, Work, WorkResult,
    };
}

/// See [`orion_core::entry`].
pub mod entry {
    pub use orion_core::entry::{
        Abort, Archived, CHANGE_FEED_FORMAT, COMMIT_TIME_FORMAT, Command, Commit, CommitBody, Create, Drop,
        End, Endpoint, FORGET_FORMAT, FORMAT_LEVEL, Fence, Forget, Import, Kind, Limits, Materialized, Move,
        MoveStep, MoveTerms, Offer, PageChange, PageContent, Pages, Policy, Progress, Promotion, Proposal,
        Purged, REPLACE_CHECKPOINT_FORMAT, Record, SetFormatLevel, SetLimits, SetObject, SetPolicy,
        SetReplica, SetSigningKey, SetTokenKeys, TokenKeys, Unpin, keys_at_target,
    };
}

/// See [`orion_session::hrana`].
pub mod hrana {
    pub use orion_session::hrana::{
        Answer, BlobCounts, ConnectionPermit, ConnectionPermits, Databases, Dump, Outcomes, Placement, Plan,
        Seat, Seats, Service, StreamLimits, StreamTarget, Target, Texts, Unit, idempotency_key, request_hash,
    };

    /// See [`orion_session::hrana::token`].
    pub mod token {
        pub use orion_session::hrana::token::{TokenError, decode, encode};
    }
}

/// See [`orion_http::http`].
pub mod http {
    pub use orion_http::http::{
        Dispatcher, Http, HttpError, HttpSettings, Loopback, Observer, Readiness, client_of, read_small_body,
        router, status,
    };
    pub use orion_listener::{Certificate, CertificateError, Encrypted, Pace};
    pub use orion_session::forward::{Leader, Leaders};

    /// See [`orion_http::http::admin`].
    pub mod admin {
        pub use orion_http::http::admin::{
            Admin, Copy, Created, Error, HistoryAdmin, ImportAdmin, PlacementAdmin, document, router,
            transfer_router,
        };
    }

    /// See [`orion_listener::connections`].
    pub mod connections {
        pub use orion_listener::connections::{Accept, Connections, Limits, Loops, Routes, serve};
    }

    pub use super::gateway;

    /// See [`orion_http::http::insights`].
    pub mod insights {
        pub use orion_http::http::insights::router;
    }

    /// See [`orion_http::http::replica`].
    pub mod replica {
        pub use orion_http::http::replica::router;
    }
}

/// See [`orion_raft::log`].
pub mod log {
    pub use orion_raft::log::{
        Disk, Error, GroupLog, HANG, LocalLog, LogIdMessage, Options, decode_entry, encode_entry, entry_size,
        log_id, membership_from_bytes, membership_to_bytes,
    };
}

/// See [`orion_core::memory_pool`].
pub mod memory_pool {
    pub use orion_core::memory_pool::{Full, GRAIN, MemoryPool, Reservation, Room, Share, Tally};
}

/// See [`orion_engine::node`].
pub mod node {
    pub use orion_engine::node::{
        Cluster, DatabaseInfo, Error, FileImport, Hosted, IDLE_REFRESH_MS, ImportError, LifecycleError,
        Meant, Node, Options,
    };
}

/// See [`orion_storage::owner`].
pub mod owner {
    pub use orion_storage::owner::{
        Answer, Cause, Chains, Claim, Created, Error, Founded, Founding, GroupHistory, Handover, Incarnation,
        Life, Mailbox, NameClaim, NameRelease, Owner, Plan, Recovered, RecoveryRequest, Taking, Wish,
    };
}

/// See [`orion_core::page`].
pub mod page {
    pub use orion_core::page::{
        Chain, Checksum, Delta, DeltaError, Extent, Image, PageNo, PageSize, checksum, zeros,
    };
}

/// See [`orion_core::secret`].
pub mod secret {
    pub use orion_core::secret::Secret;
}

/// See [`orion_sqlite::sql`].
pub mod sql {
    pub use orion_sqlite::sql::{
        Access, Advice, Args, Budget, Classification, Code, Column, Connection, Cost, Description, DumpError,
        Error, FileError, Improvement, Insights, InterruptHandle, Kind, Limits, Loss, OVERLOADED, Observer,
        Options, Parameter, Profile, Role, SHAPES_MAX, ScriptRunner, Shape, Splitter, StatementResult,
        Statistics, SystemViews, TransactionControl, TransactionStep, Value, advise, check_file,
        check_integrity, convert_vector_indexes, dump, dump_file, dump_tables, open_file, quoted,
        reply_bytes, terminator, words,
    };

    /// See [`orion_sqlite::sql::blob`].
    pub mod blob {
        pub use orion_sqlite::sql::blob::{Location, Range};
    }

    /// See [`orion_sqlite::sql::compile_options`].
    pub mod compile_options {
        pub use orion_sqlite::sql::compile_options::{CompileOptionsError, check};
    }
}

/// See [`orion_storage::store`].
pub mod store {
    pub use orion_storage::store::{
        Area, Config, ConfigError, Corruption, Count, Credentials, CredentialsError, Error, InPieces, Kind,
        Metrics, Operation, Probe, PutOutcome, Retry, SILENCE, Secret, Store,
    };
}

/// See [`orion_telemetry`].
pub mod telemetry {
    pub use orion_telemetry::{Error, Telemetry};

    /// See [`orion_telemetry::audit`].
    pub mod audit {
        pub use orion_telemetry::audit::{AuditLog, Event, Outcome, Output, Request};
    }

    /// See [`orion_telemetry::traces`].
    pub mod traces {
        pub use orion_telemetry::traces::{Options, Parent, Span, Tracer};
    }
}

/// See [`orion_sqlite::vfs`].
pub mod vfs {
    pub use orion_sqlite::vfs::{
        Answer, Answers, Argument, Auxiliary, Backend, Batch, Buffer, Call, Counters, Failure, Fault,
        FoundRow, Function, Held, IsOver, Link, Match, Quota, ReadError, Reads, Refusal, Rows, STACK_BYTES,
        Settings, Table, TempSpace, View, add_auxiliaries, add_function, add_table, for_nobody, is_keyword,
        memory_used, open, reset_cache, start, statement_bytes, watch,
    };
}

/// See [`orion_engine::views`].
pub mod views {
    pub use orion_engine::views::{as_json, install, names};
}
