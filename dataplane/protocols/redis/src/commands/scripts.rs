//! `EVAL` and `SCRIPT`.
//!
//! Scripts are rows of `redis_scripts`. A client does not notice when its commands reach another node or a
//! new leader, so it would not load its scripts again.

use super::arguments::{at_least, flag, keyword};
use super::{Outcome, Spec, ensure, read, write};
use crate::error::{Error, quote};
use crate::lua::{self, Script};
use crate::resp::Reply;
use crate::store::{Row, Store, stored};
use bytes::Bytes;
use orion_api::Value::{self, Integer, Text};
use orion_engine::database::Access::{self, Read, Write};

pub(super) const COMMANDS: &[Spec] = &[
    write("eval", -3, |store, args| eval(store, args, Write)),
    read("eval_ro", -3, |store, args| eval(store, args, Read)),
    write("evalsha", -3, |store, args| evalsha(store, args, Write)),
    read("evalsha_ro", -3, |store, args| evalsha(store, args, Read)),
    write("script", -2, script),
];

/// LIMIT: the scripts that are kept because `EVAL` ran them. Some applications put values into the text.
const EVALUATED_MAX: i64 = 500;

/// Splits `numkeys key… arg…`.
fn keys_and_args(words: &[Bytes]) -> Result<(&[Bytes], &[Bytes]), Error> {
    let split = words[1..].split_at_checked(at_least(0, &words[0])? as usize);
    split.ok_or_else(|| Error::new("the number of keys is greater than the number of arguments"))
}

fn eval(store: &mut Store, args: &[Bytes], access: Access) -> Outcome {
    let (keys, values) = keys_and_args(&args[1..])?;
    let (script, sha) = (compile(&args[0], access)?, lua::sha1_hex(&args[0]));
    if access == Write && !exists(store, sha.as_bytes())? {
        let sql = "INSERT INTO redis_scripts (sha, is_loaded, body) VALUES (?, 0, ?)";
        store.execute(sql, [Text(sha), stored(&args[0])])?;
        let sql = "DELETE FROM redis_scripts WHERE id IN \
            (SELECT id FROM redis_scripts WHERE NOT is_loaded ORDER BY id DESC LIMIT -1 OFFSET ?)";
        store.execute(sql, [Integer(EVALUATED_MAX)])?;
    }
    script.run(store, keys, values)
}

fn evalsha(store: &mut Store, args: &[Bytes], access: Access) -> Outcome {
    let (keys, values) = keys_and_args(&args[1..])?;
    let charged = store.transaction.charged();
    let mut rows = store.rows("SELECT body FROM redis_scripts WHERE sha = ?", [name(&args[0])])?;
    let body = rows.first_mut().map(Row::bytes);
    let body = body.ok_or_else(|| Error::Redis("NOSCRIPT", "No matching script. Please use EVAL.".into()))?;
    let script = compile(&body, access)?;
    drop(body);
    store.transaction.release_to(charged);
    script.run(store, keys, values)
}

fn name(sha: &[u8]) -> Value {
    Text(String::from_utf8_lossy(sha).to_ascii_lowercase())
}

fn exists(store: &mut Store, sha: &[u8]) -> Outcome<bool> {
    let sql = "SELECT 1 FROM redis_scripts WHERE sha = ?";
    Ok(store.integer(sql, [name(sha)])?.is_some())
}

/// A first line such as `#!lua flags=no-writes` declares flags. The others concern states that Orion lacks.
fn compile(body: &[u8], mut access: Access) -> Outcome<Script> {
    if !body.starts_with(b"#!") {
        return Script::compile(body, access);
    }
    let end = body.iter().position(|byte| *byte == b'\n');
    let (line, source) = body.split_at(end.ok_or_else(|| Error::new("the script ends in its shebang line"))?);
    let line = String::from_utf8_lossy(line);
    let mut words = line.split_ascii_whitespace();
    ensure(
        words.next() == Some("#!lua"),
        "the shebang line must start with #!lua",
    )?;
    let unknown = |word: &str| {
        Error::new(format!(
            "unknown '{}' in the shebang line",
            quote(word.as_bytes())
        ))
    };
    for word in words {
        for flag in word
            .strip_prefix("flags=")
            .ok_or_else(|| unknown(word))?
            .split_terminator(',')
        {
            match flag {
                "no-writes" => access = Read,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(unknown(flag).into()),
            }
        }
    }
    Script::compile(source, access)
}

fn script(store: &mut Store, args: &[Bytes]) -> Outcome {
    match (keyword(&args[0]).as_str(), &args[1..]) {
        ("load", [body]) => {
            compile(body, Write)?;
            let sha = lua::sha1_hex(body);
            let sql = "INSERT INTO redis_scripts (sha, is_loaded, body) VALUES (?, 1, ?) \
                ON CONFLICT DO UPDATE SET is_loaded = 1 WHERE NOT is_loaded";
            store.execute(sql, [Text(sha.clone()), stored(body)])?;
            Ok(Reply::text(sha))
        }
        ("exists", shas @ [_, ..]) => {
            let found = shas.iter().map(|sha| exists(store, sha));
            found.collect::<Outcome<Vec<_>>>().map(Reply::array)
        }
        ("flush", mode) => {
            flag(mode, "sync").or_else(|_| flag(mode, "async"))?;
            store.execute("DELETE FROM redis_scripts", [])?;
            Ok(Reply::OK)
        }
        _ => Err(Error::subcommand("script", &args[0]).into()),
    }
}
