//! Tests of the shell's input and output, against a mock server that runs real SQLite behind the real
//! protocol types.

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use orion_api::Value;
use orion_api::client::Client;
use orion_api::hrana::{
    BatchResult, Column, Condition, Error, Outcome, PipelineReply, PipelineRequest, Request, Response,
    Statement, StatementResult,
};
use parking_lot::Mutex;

use super::*;

/// Streams by baton; a used baton is gone.
#[derive(Default)]
struct Server {
    streams: Mutex<HashMap<String, rusqlite::Connection>>,
    batons: Mutex<u64>,
    path: Option<std::path::PathBuf>,
}

impl Server {
    fn pipeline(&self, request: PipelineRequest) -> PipelineReply {
        let mut connection = match request.baton {
            Some(baton) => match self.streams.lock().remove(&baton) {
                Some(connection) => connection,
                None => {
                    return PipelineReply {
                        results: expired(request.requests.len()),
                        ..PipelineReply::default()
                    };
                }
            },
            None => {
                orion_sqlite::vfs::start().expect("SQLite starts");
                rusqlite::Connection::open(self.path.as_ref().expect("a path")).expect("opened")
            }
        };
        let mut closed = false;
        let results = request.requests.into_iter().map(|request| {
            closed |= request == Request::Close;
            answer(&mut connection, request)
        });
        let results = results.collect();
        let mut number = self.batons.lock();
        *number += 1;
        let baton = (!closed).then(|| number.to_string());
        if let Some(baton) = &baton {
            self.streams.lock().insert(baton.clone(), connection);
        }
        PipelineReply {
            baton,
            results,
            ..PipelineReply::default()
        }
    }
}

fn expired(count: usize) -> Vec<Outcome> {
    let error = Error::new(orion_api::Code::StreamExpired, "the stream has expired");
    vec![Outcome::Error(error); count]
}

fn answer(connection: &mut rusqlite::Connection, request: Request) -> Outcome {
    match request {
        Request::Execute(statement) => match execute(connection, &statement) {
            Ok(result) => Outcome::Ok(Response::Execute(result)),
            Err(error) => Outcome::Error(Error::new(orion_api::Code::SqlParseError, error.to_string())),
        },
        Request::Batch(batch) => {
            let mut all = BatchResult::default();
            for step in batch.steps {
                let runs = match step.condition {
                    Some(Condition::Ok(step)) => all.step_results[step as usize].is_some(),
                    _ => true,
                };
                let (result, error) = match runs.then(|| answer(connection, Request::Execute(step.stmt))) {
                    Some(Outcome::Ok(Response::Execute(result))) => (Some(result), None),
                    Some(Outcome::Error(error)) => (None, Some(error)),
                    _ => (None, None),
                };
                all.step_results.push(result);
                all.step_errors.push(error);
            }
            Outcome::Ok(Response::Batch(all))
        }
        Request::GetAutocommit => Outcome::Ok(Response::GetAutocommit {
            is_autocommit: connection.is_autocommit(),
        }),
        _ => Outcome::Ok(Response::Close),
    }
}

fn execute(connection: &rusqlite::Connection, statement: &Statement) -> rusqlite::Result<StatementResult> {
    let mut prepared = connection.prepare(statement.sql.as_deref().unwrap_or_default())?;
    let names = prepared.column_names();
    let cols = names
        .into_iter()
        .map(|name| Column {
            name: Some(name.into()),
            decltype: None,
        })
        .collect::<Vec<_>>();
    let args = statement.args.iter().map(|value| match value {
        Value::Text(text) => Some(text.clone()),
        _ => None,
    });
    let mut rows = prepared.query(rusqlite::params_from_iter(args))?;
    let mut result = StatementResult {
        cols,
        ..StatementResult::default()
    };
    while let Some(row) = rows.next()? {
        let values = (0..result.cols.len()).map(|at| {
            Ok(match row.get_ref(at)? {
                rusqlite::types::ValueRef::Null => Value::Null,
                rusqlite::types::ValueRef::Integer(number) => Value::Integer(number),
                rusqlite::types::ValueRef::Real(number) => Value::Real(number),
                rusqlite::types::ValueRef::Text(text) => Value::Text(String::from_utf8_lossy(text).into()),
                rusqlite::types::ValueRef::Blob(bytes) => Value::Blob(bytes.to_vec().into()),
            })
        });
        result.rows.push(values.collect::<rusqlite::Result<_>>()?);
    }
    Ok(result)
}

async fn serve(path: &std::path::Path) -> (String, Arc<Server>) {
    let server = Arc::new(Server {
        path: Some(path.join("db")),
        ..Server::default()
    });
    let pipeline =
        |State(server): State<Arc<Server>>, Json(request)| async move { Json(server.pipeline(request)) };
    let other = |Path(name): Path<String>, State(server): State<Arc<Server>>, Json(request)| async move {
        match name.as_str() {
            "app" | "_orion" => Ok(Json(server.pipeline(request))),
            _ => Err((
                http::StatusCode::NOT_FOUND,
                r#"{"error":"there is no such database","code":"DATABASE_NOT_FOUND"}"#,
            )),
        }
    };
    // Answers the first request of a stream only.
    let deposed = |State(server): State<Arc<Server>>, Json(request): Json<PipelineRequest>| async move {
        let refusal = r#"{"error":"nobody leads","code":"ORION_NOT_LEADER"}"#;
        match request.baton.clone() {
            None => Ok(Json(server.pipeline(request))),
            Some(baton) => {
                server.streams.lock().remove(&baton);
                Err((http::StatusCode::SERVICE_UNAVAILABLE, refusal))
            }
        }
    };
    let app = Router::new()
        .route("/v2/pipeline", post(pipeline))
        .route("/{name}/v2/pipeline", post(other))
        .route("/deposed/v2/pipeline", post(deposed))
        .route("/app/dump", get(|| async { "BEGIN;\nCOMMIT;\n" }))
        .with_state(server.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    tokio::spawn(async move { axum::serve(listener, app).await });
    (url, server)
}

/// A shell, its server, and the directory that has the database until it is dropped.
async fn connect() -> (Session, Arc<Server>, tempfile::TempDir) {
    let directory = tempfile::tempdir().expect("a directory");
    let (url, server) = serve(directory.path()).await;
    let session = Session::new(Client::new(&url, None).expect("valid"), Mode::List);
    (session, server, directory)
}

/// Runs a script; what it printed, and how it ended.
async fn shell(text: &str) -> (String, anyhow::Result<()>) {
    let (mut session, server, _directory) = connect().await;
    let mut out = Vec::new();
    let result = script(&mut session, text.as_bytes(), &mut out).await;
    assert!(
        server.streams.lock().is_empty(),
        "however it ends, its stream is closed"
    );
    (String::from_utf8(out).expect("UTF-8"), result)
}

#[tokio::test]
async fn a_session_prints_what_it_should() {
    let (out, result) = shell(
        "CREATE TABLE t(a INTEGER, b TEXT);\nCREATE VIEW v AS SELECT a FROM t;\n\
         INSERT INTO t VALUES (1, 'x;'),\n (2, NULL); SELECT *\nFROM t;\n\
         .tables\n.schema V\n.use app\n.dump\n.mode json\nSELECT count(*) AS n FROM t\n",
    )
    .await;
    result.expect("no error");
    assert_eq!(
        out,
        "1|x;\n2|NULL\nt\nv\nCREATE VIEW v AS SELECT a FROM t;\nBEGIN;\nCOMMIT;\n[{\"n\":2}]\n"
    );
}

#[tokio::test]
async fn the_views_are_listed_although_no_schema_has_them() {
    let (out, result) = shell(".use _orion\n.tables\n").await;
    result.expect("no error");
    assert!(out.lines().any(|line| line == "raft_metrics"), "{out}");
}

#[tokio::test]
async fn transactions_and_temporary_tables_last_over_lines() {
    let (out, result) = shell(
        "CREATE TEMP TABLE t(a);\nBEGIN;\nINSERT INTO t VALUES (1);\nROLLBACK;\nINSERT INTO t VALUES (2);\nSELECT * FROM t;\n",
    )
    .await;
    result.expect("no error");
    assert_eq!(out, "2\n");
}

#[tokio::test]
async fn a_script_stops_at_its_first_error_and_says_so() {
    for (text, printed, line, said) in [
        (
            "SELECT 1;\n# no SQL\nSELEC 2;\nSELECT 3;\n",
            "1\n",
            3,
            "syntax error",
        ),
        (
            "CREATE TABLE t(a);\nBEGIN;\nINSERT INTO t VALUES (1);\n",
            "",
            3,
            "rolled back",
        ),
        (".use app\nBEGIN;\n.dump\n", "", 3, "COMMIT or ROLLBACK"),
        (
            "BEGIN;\nINSERT INTO t VALUES(1);\nINSERT INTO sqlite_schema(type)VALUES(1);\n",
            "",
            2,
            "no such table",
        ),
        ("BEGIN;\nROLLBACK; -- due to errors\n", "", 2, "found an error"),
        (
            "BEGIN;\nINSERT INTO sqlite_schema(type)VALUES(1);\n",
            "",
            2,
            "writes into sqlite_schema",
        ),
    ] {
        let (out, result) = shell(text).await;
        let error = format!("{:#}", result.expect_err(text));
        assert_eq!(out, printed);
        assert!(
            error.starts_with(&format!("line {line}: ")) && error.contains(said),
            "{error}"
        );
    }
    let (_, result) = shell(".use nowhere\n").await;
    let error = result.expect_err("not there");
    assert!(hint::of(&error).contains("orion db list"), "{error}");
}

#[tokio::test]
async fn nothing_runs_unasked_after_a_stream_has_expired() {
    let (mut session, server, _directory) = connect().await;
    let mut out = Vec::new();
    let insert = "INSERT INTO t VALUES (1);";
    // Each case: the line, whether the stream expires before it, the expected error, and the next prompt.
    for (line, expires, error, prompt) in [
        ("CREATE TABLE t(a); CREATE TEMP TABLE t(a);", false, "", "orion> "),
        (insert, true, "did not run", "orion> "),
        ("BEGIN;", false, "", "orion*> "),
        ("SELECT 1;", true, "with its transaction", "orion!> "),
        (".schema none", false, "", "orion!> "),
        (insert, false, "nothing runs before", "orion!> "),
        ("ROLLBACK TO s;", false, "nothing runs before", "orion!> "),
        ("/* well */ rollback;", false, "", "orion> "),
        ("SELECT count(*)", false, "", "  ...> "),
        ("FROM t;", false, "", "orion> "),
    ] {
        if expires {
            server.streams.lock().clear();
        }
        let said = session
            .line(line, &mut out)
            .await
            .err()
            .map(|error| error.to_string());
        let said = said.unwrap_or_default();
        assert!(
            said.contains(error) && said.is_empty() == error.is_empty(),
            "{line}: {said}"
        );
        assert_eq!(session.prompt(), prompt, "{line}");
    }
    assert_eq!(out, b"0\n");
}

#[tokio::test]
async fn an_error_leaves_no_half_of_a_statement() {
    let (mut session, _server, _directory) = connect().await;
    let mut out = Vec::new();
    let pasted = "CREATE TABLE t AS SELECT 1 AS id;\nSELECT nosuch; DELETE FROM t\nWHERE id = 2;";
    assert!(entered(&mut session, pasted, &mut out).await.is_err());
    let typed = entered(&mut session, ";\nSELECT count(*) FROM t;", &mut out);
    typed.await.expect("no error");
    assert_eq!(out, b"1\n");
}

#[tokio::test]
async fn a_script_whose_output_is_closed_has_failed() {
    let (mut session, _server, _directory) = connect().await;
    let (_, mut closed) = std::io::pipe()
        .map(|(reader, writer)| (drop(reader), writer))
        .expect("a pipe");
    let ran = script(&mut session, &b"SELECT 1;\nCREATE TABLE t(a);"[..], &mut closed).await;
    assert!(!crate::cli::is_closed_pipe(
        &ran.expect_err("its rest did not run")
    ));
}

#[tokio::test]
async fn a_schema_can_be_run_again() {
    let made = "\u{feff}CREATE TABLE t(a INTEGER PRIMARY KEY AUTOINCREMENT);\nCREATE VIRTUAL TABLE f USING fts5(a);\n\
                CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END;\nCREATE INDEX i ON t (a);\n.schema";
    let (schema, result) = shell(made).await;
    result.expect("no error");
    let (again, result) = shell(&format!("\u{feff}.timer off\n{schema}.schema")).await;
    result.expect("no error");
    assert_eq!((again.lines().count(), again), (4, schema));
}

#[tokio::test]
async fn a_dump_of_sqlite3_is_loaded_with_its_sequences() {
    // As 3.53 writes it, built with STAT4.
    let dump = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t(i integer primary key autoincrement,a);\nINSERT INTO t VALUES(1,1);\n\
                PRAGMA writable_schema=ON;\nCREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq);\nDELETE FROM sqlite_sequence;\n\
                INSERT INTO sqlite_sequence VALUES('t',7);\nANALYZE sqlite_schema;\nINSERT INTO sqlite_stat4 VALUES('t','i','1 1','0 0','0 0',x'030909');\n\
                PRAGMA writable_schema;\nPRAGMA writable_schema=OFF;\nCOMMIT;\n";
    let (out, result) = shell(&format!("{dump}INSERT INTO t(a) VALUES (2) RETURNING i;")).await;
    result.expect("no error");
    assert_eq!(out, "0\n8\n");
}

#[tokio::test]
async fn rows_go_together_up_to_the_first_that_fails() {
    let begin = "CREATE TABLE t(a UNIQUE ON CONFLICT ROLLBACK);\nBEGIN;\n";
    let rows = String::from_iter((0..20_000).map(|row| format!("INSERT INTO t VALUES({row});\n")));
    let (again, count) = ("INSERT INTO t VALUES(7);\n", "SELECT count(*) FROM t;\n");
    for (end, printed, failed) in [
        (format!("{count}COMMIT;\n"), "20000\n20000\n", None),
        (format!("{again}{again}COMMIT;\n"), "0\n", Some("line 20003")),
    ] {
        let (mut session, server, _directory) = connect().await;
        let mut out = Vec::new();
        let ran = script(&mut session, [begin, &rows, &end].concat().as_bytes(), &mut out).await;
        assert_eq!(ran.err().map(|error| error.to_string()).as_deref(), failed);
        assert!(*server.batons.lock() < 40, "few requests");
        script(&mut session, count.as_bytes(), &mut out)
            .await
            .expect("counts");
        assert_eq!(out, printed.as_bytes());
    }
}

#[tokio::test]
async fn a_view_that_ends_in_a_comment_is_shown_with_its_end() {
    let (schema, result) = shell(".timer off\nCREATE VIEW v AS SELECT 1 -- one\n;\n.schema").await;
    result.expect("no error");
    assert_eq!(schema, "CREATE VIEW v AS SELECT 1 -- one\n;\n");
}

#[tokio::test]
async fn a_carriage_return_in_a_text_stays() {
    let (out, result) = shell(".timer off\r\nSELECT hex('a\r\nb');\r\n").await;
    result.expect("no error");
    assert_eq!(out, "610D0A62\n");
}

#[tokio::test]
async fn a_script_whose_stream_cannot_be_closed_has_run() {
    let (printed, ended) = shell(".use deposed\nSELECT 7;\n").await;
    assert!(ended.is_ok() && printed.contains('7'), "{printed}: {ended:?}");
}

#[tokio::test]
async fn a_script_that_fails_half_way_is_not_to_be_run_again() {
    for (first, advice) in [
        ("CREATE TABLE t(a)", "continue from that statement"),
        ("BEGIN", "continue from the start of that transaction"),
    ] {
        let (_, ended) = shell(&format!(".use deposed\n{first};\nSELECT 7;\n")).await;
        let error = ended.expect_err("refused");
        let said = format!("{error:#}{}", hint::of(&error));
        assert!(said.starts_with("line 3: ") && said.ends_with(advice), "{said}");
    }
}
