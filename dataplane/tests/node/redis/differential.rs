//! Sends the same random commands to Orion and to a real Redis server, and compares the replies.

use super::*;
use crate::{seeded, tier};
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use std::process::{Child, Stdio};

type Words = Vec<Vec<u8>>;

const KEYS: &[u8] = b"s1 s\xff h1 h:2 l1 l\0 t1 7 z1 z\xc3\xa9 x1";

/// A real Redis server.
pub struct Reference(Child);

impl Reference {
    pub async fn start(dir: &TempDir) -> (Reference, Redis) {
        let port = free_port([127, 0, 0, 1].into());
        let mut command = program("redis-server");
        command.args([
            "--bind",
            "127.0.0.1",
            "--port",
            &port.to_string(),
            "--save",
            "",
            "--hz",
            "100",
        ]);
        let server = Reference(
            command
                .current_dir(dir)
                .stdout(Stdio::null())
                .spawn()
                .expect("it runs"),
        );
        let listens = || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok();
        orion_testkit::wait::until("Redis listens", listens).await;
        (server, Redis::connect(port).await)
    }
}

impl Drop for Reference {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn split(text: &[u8]) -> Words {
    text.split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect()
}

fn fill(rng: &mut SmallRng, placeholder: &str) -> Vec<u8> {
    let choices: &[u8] = match placeholder {
        "str" | "hash" | "list" | "set" | "zset" | "stream" if rng.random_bool(0.08) => KEYS,
        "int" | "index" | "count" | "score" | "ttl" | "fraction" if rng.random_bool(0.03) => {
            b"x nan 1_0 --1 "
        }
        "int" | "index" if rng.random_bool(0.1) => {
            b"9223372036854775807 -9223372036854775807 9223372036854775808 +1 01 1.0"
        }
        "key" => KEYS,
        "str" => b"s1 s\xff",
        "hash" => b"h1 h:2",
        "list" => b"l1 l\0",
        "set" => b"t1 7",
        "zset" => b"z1 z\xc3\xa9",
        "stream" => b"x1",
        "id" => b"0 1 1-1 2 2-1 5-0 5-0 5-1 5-2 9 9 9-1 9-2 x 1-",
        "edge" => b"- - + + 0 2 5 (5-0 (5 9-1 (0-0 (-",
        "kind" => b"string hash list set zset stream",
        "member" => b"a a b ab B 1 01 a\0 \x80 \xc3\xa9 ",
        "value" => b"hello 10 -3 007 1e3 it's a\r\nb \0\xff \xc3\xa9 ",
        "int" => b"0 1 -1 7 999999999999999999 -9223372036854775808",
        "index" => b"0 0 1 2 3 20 -1 -1 -2 -3 -20",
        "count" => b"0 1 1 2 3 11 -1 -4",
        // Redis adds these with more precision, so they are exact in binary.
        "fraction" => b"1 0.5 -2.25 3.0e2 .125 inf",
        "score" => b"0 1 1 2 -1 2.5 +3 -0.75 inf -inf 1e400",
        "weight" => b"1 2 0.5 x",
        "bound" => b"-inf -inf +inf +inf (inf 0 1 (1 2.5 (3 x",
        "lex" => b"- - + + [a (a [b (\x80 [\xc3 [ a",
        "ttl" => b"10000000 20000000 10000000 0 -1 9223372036854775807",
        "time" => b"9000000000 9000000001 9000000002 1 0",
        "mstime" => b"9000000000000 9000000000499 9000000000500 1 -1",
        "pattern" => b"* a* ?1 *1 [a-l]* [^s]? *\xa9 z?? h\\:* *a*b [l-a",
        literal => literal.as_bytes(),
    };
    split(choices).into_iter().choose(rng).expect("a choice")
}

fn command(rng: &mut SmallRng) -> Words {
    let templates = include_str!("templates.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let mut words = Words::new();
    for part in templates.choose(rng).expect("a template").split(' ') {
        if !part.ends_with('?') || rng.random_bool(0.4) {
            let choice = part
                .trim_end_matches('?')
                .split('|')
                .choose(rng)
                .expect("a choice");
            words.extend(choice.split(',').map(|placeholder| fill(rng, placeholder)));
        }
    }
    // Without their last word, these would pop a random member, or take a key for their timeout.
    let may_shorten = words.len() > 1 && words[0] != b"SPOP" && !words.contains(&b"0.002".to_vec());
    match rng.random_range(0..60) {
        0 if may_shorten => words.truncate(words.len() - 1),
        1 => words.push(b"extra".to_vec()),
        _ => {}
    }
    words
}

/// Removes what may differ: unspecified order, random picks, and times that depend on the clock.
fn normalize(command: &Words, reply: &mut Frame) {
    match (&command[0][..], reply) {
        (b"KEYS" | b"HKEYS" | b"HVALS" | b"SMEMBERS" | b"SPOP", reply) => reply.items().sort(),
        (b"SUNION" | b"SINTER" | b"SDIFF", reply) => reply.items().sort(),
        (b"HGETALL", reply) => reply.items().as_chunks_mut::<2>().0.sort(),
        (b"SCAN" | b"SSCAN", Frame::Aggregate(_, page)) => page[1].items().sort(),
        (b"HSCAN" | b"ZSCAN", Frame::Aggregate(_, page)) => page[1].items().as_chunks_mut::<2>().0.sort(),
        (b"RANDOMKEY" | b"HRANDFIELD" | b"SRANDMEMBER" | b"ZRANDMEMBER", reply) => match reply {
            Frame::Bulk(pick) => pick.clear(),
            Frame::Line(score) if score.starts_with(',') => score.truncate(1),
            picks => picks.items().iter_mut().for_each(|pick| normalize(command, pick)),
        },
        (b"TTL" | b"PTTL" | b"EXPIRETIME" | b"PEXPIRETIME", Frame::Line(line))
            if line[1..].parse::<u64>().is_ok() && !line.starts_with(":900000000") =>
        {
            *line = ":later".into()
        }
        _ => {}
    }
}

async fn replies(server: &mut Redis, pipeline: &[Words]) -> Vec<Frame> {
    server
        .write(&Vec::from_iter(pipeline.iter().flat_map(|words| encode(words))))
        .await;
    let mut replies = Vec::new();
    for command in pipeline {
        let mut reply = server.read().await.without_messages();
        normalize(command, &mut reply);
        if command[0] == b"EXEC" {
            pipeline[1..]
                .iter()
                .zip(reply.items())
                .for_each(|(queued, reply)| normalize(queued, reply));
        }
        replies.push(reply);
    }
    replies
}

/// Commands that read everything.
fn dump() -> Vec<Words> {
    let reads = [
        "GET",
        "HGETALL",
        "LRANGE 0 -1",
        "SMEMBERS",
        "ZRANGE 0 -1 WITHSCORES",
        "XRANGE - +",
        "XPENDING G",
        "PEXPIRETIME",
    ];
    let of_key = |key: Vec<u8>| {
        reads.map(|read| {
            let mut words = split(read.as_bytes());
            words.insert(1, key.clone());
            words
        })
    };
    split(KEYS).into_iter().flat_map(of_key).collect()
}

async fn compare(orion: &mut Redis, redis: &mut Redis, pipelines: &[Vec<Words>]) {
    let mut history = String::new();
    for pipeline in pipelines {
        let (actual, expected) = tokio::join!(replies(orion, pipeline), replies(redis, pipeline));
        for ((command, actual), expected) in pipeline.iter().zip(actual).zip(expected) {
            history += &format!("\n{} -> {expected}", command.join(&b' ').escape_ascii());
            assert!(actual == expected, "{history}\nbut Orion replied {actual}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn random_commands_get_the_replies_of_redis() {
    let (mut rng, rounds) = seeded(tier::pick(40, 400));
    let site = Site::start("").await;
    let (mut orion, (_server, mut redis)) = (
        site.connect_for_streams().await,
        Reference::start(&site.dir).await,
    );
    for round in 0..rounds {
        let hello = format!("HELLO {}", 2 + round % 2);
        tokio::join!(orion.run(&hello), redis.run(&hello));
        let mut pipelines = Vec::new();
        for _ in 0..50 {
            let mut pipeline = Vec::from_iter((0..rng.random_range(1..10)).map(|_| command(&mut rng)));
            if rng.random_bool(0.2) {
                pipeline.insert(0, split(b"MULTI"));
                pipeline.push(split(if rng.random_bool(0.9) { b"EXEC" } else { b"DISCARD" }));
            }
            pipelines.push(pipeline);
        }
        pipelines.extend([dump(), vec![split(b"FLUSHDB")]]);
        compare(&mut orion, &mut redis, &pipelines).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn scores_and_connection_states_get_the_replies_of_redis() {
    let site = Site::start("").await;
    let (mut orion, (_server, mut redis)) = (site.connect().await, Reference::start(&site.dir).await);
    let scores = "0.1 1e-6 1e-7 0.00012345 0.0012345678 1234.5678901 12345.6789012 1798761600.123456 \
        1e17 4e18 1e19 1.2345678901234e19 9007199254740993 -1.5e300 1.7976931348623157e308";
    let mut script = String::from_iter(
        scores
            .split(' ')
            .map(|score| format!("ZINCRBY z {score} {score};")),
    );
    script += "ZRANGE z 0 -1 WITHSCORES;INCRBYFLOAT f 0.1;INCRBYFLOAT f 0.2;HSET h a 1;HSCAN h 0 NOVALUES;\
        EXEC;DISCARD;MULTI;MULTI;WATCH a;EXEC;WATCH a;SET a 1;MULTI;GET a;EXEC;WATCH a;MULTI;GET a;EXEC;\
        CLIENT GETNAME;CLIENT SETNAME me;CLIENT GETNAME;SELECT 0;HELLO 4;CONFIG GET maxmemory-policy;\
        UNSUBSCRIBE;SUBSCRIBE a;SUBSCRIBE a;PSUBSCRIBE b*;PING;PING x;GET a;PUBSUB NUMSUB a b;PUBSUB NUMPAT;\
        PUBSUB CHANNELS;UNSUBSCRIBE;UNSUBSCRIBE;PUNSUBSCRIBE x;PUNSUBSCRIBE;SUBSCRIBE c;RESET;GET b;FLUSHALL";
    let pipelines = Vec::from_iter(script.split(';').map(|command| vec![split(command.as_bytes())]));
    for hello in ["HELLO 2", "HELLO 3"] {
        tokio::join!(orion.run(hello), redis.run(hello));
        compare(&mut orion, &mut redis, &pipelines).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hyperloglog_has_the_counts_and_the_encodings_of_redis() {
    let site = Site::start("").await;
    let (mut orion, (_server, mut redis)) = (site.connect().await, Reference::start(&site.dir).await);
    for count in [1, 300, 20_000] {
        let elements =
            String::from_iter((0..count).map(|n| format!(" {}", "x".repeat(n % 19) + &n.to_string())));
        let commands = format!("PFADD own{elements}; PFCOUNT own");
        assert_eq!(orion.run(&commands).await, redis.run(&commands).await);
        tokio::join!(orion.send("GET own"), redis.send("GET own"));
        let values = tokio::join!(orion.read(), redis.read());
        for (server, value) in [(&mut redis, values.0), (&mut orion, values.1)] {
            let Frame::Bulk(value) = value else {
                panic!("{value}")
            };
            server.write(&encode(&[&b"SET"[..], b"foreign", &value])).await;
            server.read().await;
        }
        let commands = "PFCOUNT foreign; PFCOUNT own foreign; APPEND foreign x; PFCOUNT own foreign";
        assert_eq!(orion.run(commands).await, redis.run(commands).await);
    }
}
