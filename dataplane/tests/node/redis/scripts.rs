//! Lua scripts: their results, their cache, and what they must not reach.

use super::*;

/// Each has the same reply in Redis.
const SCRIPTS: &[&str] = &[
    "return {1, -2.9, 'a\\0', true, false, {ok = 'fine'}, {err = 'MY fault'}, {{}}, nil, 1}",
    "return {KEYS, ARGV, {double = 1.5}, {map = {a = 1}}, {set = {a = true}}, {big_number = '12'}}",
    "redis.call('zadd', KEYS[1], 0.1, 'a', 2^53, 1e15) return redis.call('zrange', KEYS[1], 0, -1, 'withscores')",
    "redis.setresp(3) return {redis.call('zscore', KEYS[1], 'a'), true, redis.call('get', 'none') == nil}",
    "redis.call('hset', 'h', 'f', 1) redis.setresp(3) return redis.call('hgetall', 'h').map.f",
    "return {redis.call('get', 'none') == false, redis.call('ping').ok, redis.call('blpop', 'none', 0)}",
    "redis.call('xadd', 'x', '1-1', 'f', 'v') return redis.call('xread', 'streams', 'x', 0)",
    "redis.call('incr', 'n') return redis.call('get', KEYS[1])",
    "return {redis.call('get', 'n'), redis.pcall('get', KEYS[1]).err:sub(1, 9)}",
    "local ok, raised = pcall(redis.call, 'get', KEYS[1]) return {ok, raised:sub(1, 9)}",
    "return {xpcall(function() error({code = 7}) end, function(raised) return raised.code end)}",
    "return redis.error_reply('BUSY now')",
    "error({err = 'MY fault'})",
    "error('plain')",
    "return (",
    "created = 1",
    "return missing",
    "return redis.call('set', 'a', {})",
    "return redis.call('eval', 'return 1', 0)",
    "return redis.call('multi')",
    "#!lua flags=no-writes\nreturn redis.call('del', 'n')",
    "#!lua flags=unknown\nreturn 1",
    "#!lua\nreturn redis.sha1hex('')",
    "local t = {} for i = 1, 7900 do t[i] = 'v' .. i end return redis.call('rpush', 'l', unpack(t))",
    "return cjson.encode({1, 0.1, 1e15, 2^53, 'a/\"\\n\\1\\127\\255', {}, {a = {true}}, cjson.null, {[3] = 1}})",
    "return cjson.encode({[100] = 1})",
    "local t = cjson.decode('{\"a\": [1.5e2, null, \"\\\\u00e9\"]}').a return {t[1], t[2] == cjson.null, t[3]}",
    "local ok, raised = pcall(cjson.decode, '{') return {ok, type(raised)}",
    "return cmsgpack.pack({1, -33, 70000, 2^40, 0.5, 0.1, ('a'):rep(40), {}, {a = true}}, nil, false)",
    "return {cmsgpack.unpack(cmsgpack.pack(-200, 2^40, {'a', {1}}, ('b'):rep(300)))}",
    "return cmsgpack.unpack('\\146\\1')",
    "return {bit.bor(1, 2, 4), bit.band(-1, 2^32 + 5), bit.lshift(1, 31), bit.arshift(-8, 1), bit.tohex(255, -4)}",
    "math.randomseed(7) return {math.random(1000), math.random(-5, 5), tostring(math.random())}",
];

#[tokio::test(flavor = "multi_thread")]
async fn scripts_get_the_replies_of_redis() {
    let site = Site::start("").await;
    let (mut orion, (_server, mut redis)) = (
        site.connect_for_streams().await,
        differential::Reference::start(&site.dir).await,
    );
    for start in ["HELLO 2; FLUSHALL", "HELLO 3; FLUSHALL"] {
        tokio::join!(orion.run(start), redis.run(start));
        for script in SCRIPTS {
            let (actual, expected) = tokio::join!(orion.eval(script, "1 z x"), redis.eval(script, "1 z x"));
            assert_eq!(actual, expected, "{script}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_reaches_nothing_but_its_database() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    let names = "local names = {} for name in pairs(_G) do names[#names + 1] = name end \
        table.sort(names) return table.concat(names, ' ')";
    assert_eq!(
        redis.eval(names, "0").await,
        "ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage error gcinfo getfenv getmetatable \
         ipairs math next pairs pcall rawequal rawget rawset redis select server setfenv setmetatable string \
         table tonumber tostring type unpack xpcall"
    );
    for script in [
        "\x1bLuaQ",
        "return redis.call('select', 1)",
        "return redis.call('auth', 'other', 'x')",
        "return unpack({}, -2^31, 2^31 - 1)",
        "return ('a'):rep(1e6):find(('a?'):rep(1e6))",
        "local t = {} t[1] = t return cjson.encode(t)",
        "return cjson.decode(('['):rep(1e5))",
        "return cmsgpack.unpack(('\\145'):rep(1e5))",
    ] {
        assert_eq!(redis.eval(script, "0").await, "-ERR", "{script}");
    }
    redis.eval("rawset(_G, 'left', 1) string.len = nil", "0").await;
    let next = "return {rawget(_G, 'left') == nil, string.len('ab')}";
    assert_eq!(redis.eval(next, "0").await, "*[:1 :2]");
    let forged = "return {ok = 'a\\r\\n:1'}";
    assert_eq!(redis.eval(forged, "0").await, "+a");
    redis.check("PING", "+PONG").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_that_exceeds_a_limit_is_rolled_back() {
    let (hasty, patient) = tokio::join!(
        Site::start("limits: {statement_time_ms: 500}"),
        Site::start("limits: {result_bytes: 1MiB}")
    );
    let check = async |site: &Site, script: &str, code: &str| {
        let mut redis = site.connect().await;
        let script = format!("redis.call('set', 'k', 1) redis.call('publish', 'c', 1) {script}");
        assert_eq!(redis.eval(&script, "0").await, code, "{script}");
        redis.check("EXISTS k", ":0").await;
    };
    let mut subscriber = hasty.connect().await;
    subscriber.run("SUBSCRIBE c").await;
    for script in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function spin() while true do end end xpcall(spin, spin)",
    ] {
        check(&hasty, script, "-SQLITE_INTERRUPT").await;
    }
    for script in [
        "local s = 'a' while true do s = s .. s end",
        "local t = {} for i = 1, 60 do t = {t, t} end return t",
        "local t = {('a'):rep(1e6)} for i = 1, 15 do t = {t, t} end return cmsgpack.pack(t)",
        "pcall(redis.pcall, 'setrange', 'large', 2e6, 'x') return 1",
    ] {
        check(&patient, script, "-RESPONSE_TOO_LARGE").await;
    }
    // The limit applies to each command of a script, not to their sum.
    let reads = "redis.call('setrange', 'k', 1e5, 'x') for i = 1, 50 do redis.call('get', 'k') end return 1";
    assert_eq!(patient.connect().await.eval(reads, "0").await, ":1");

    let publish = "return redis.call('publish', 'c', 'committed')";
    assert_eq!(hasty.connect().await.eval(publish, "0").await, ":1");
    assert_eq!(subscriber.replies(1).await, "*[message c committed]");
}

#[tokio::test(flavor = "multi_thread")]
async fn loaded_scripts_stay_and_evaluated_ones_make_room() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    let [loaded, evaluated] = [
        redis.run("SCRIPT LOAD return(1)").await,
        redis
            .run("EVAL return(redis.sha1hex(ARGV[1])) 0 return(redis.sha1hex(ARGV[1]))")
            .await,
    ];
    site.server.stop().await;
    let site = Site::start_in(site.dir, "").await;
    let mut redis = site.connect().await;
    let exists = format!("SCRIPT EXISTS {loaded} {evaluated}");
    redis.check(&exists, "*[:1 :1]").await;
    redis
        .run(&Vec::from_iter((0..500).map(|n| format!("EVAL return({n}+0) 0"))).join(";"))
        .await;
    redis.check(&exists, "*[:1 :0]").await;
    let call = format!("EVALSHA {} 0", loaded.to_uppercase());
    redis
        .check(&format!("{call}; SCRIPT FLUSH; {call}"), ":1; +OK; -NOSCRIPT")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_only_reads_changes_nothing_with_scripts_or_streams() {
    let site = Site::start(access::TOKENS).await;
    let mut redis = site.connect().await;
    redis.run("AUTH token-that-writes").await;
    redis.until("XADD x 1 f v; XGROUP CREATE x g 0", "1-0; +OK").await;
    let sha = redis.run("SCRIPT LOAD return(redis.call(unpack(ARGV)))").await;
    redis.run("AUTH token-that-reads").await;
    for (command, expected) in [
        ("EVALSHA_RO # 0 XLEN x", ":1"),
        ("EVALSHA_RO # 0 DEL x", "-ERR"),
        ("EVALSHA_RO # 0 PUBLISH c m", "-ERR"),
        ("EVALSHA # 0 DEL x", "-NOPERM"),
        ("EVAL_RO return(1) 0", ":1"),
        ("SCRIPT FLUSH", "-NOPERM"),
        ("XREAD BLOCK 0 STREAMS x 0", "*[*[x *[*[1-0 *[f v]]]]]"),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS x >", "-NOPERM"),
        ("PFCOUNT none; SORT_RO none", ":0; *[]"),
    ] {
        redis.check(&command.replace('#', &sha), expected).await;
    }
}
