//! Tests of the values that a configuration accepts and rejects, and that the template matches the defaults.

use super::*;

#[test]
fn the_template_is_the_defaults() {
    let printed = Config::parse(&template()).expect("valid");
    let mut default = Config::load(None, Overrides::default()).expect("valid");
    // A new configuration gets PostgreSQL's dialect, and one without the key keeps SQLite's.
    assert_eq!(default.postgres_dialect, orion_postgres::Dialect::Sqlite);
    default.postgres_dialect = orion_postgres::Dialect::Postgres;
    assert_eq!(format!("{printed:?}"), format!("{default:?}"));
}

#[test]
fn a_configured_flush_age_does_not_grow() {
    for (text, seconds) in [("", 6 * 3600), ("materialize: {age_seconds: 300}", 300)] {
        let options = Config::parse(text).expect("valid").node_options();
        assert_eq!(options.materialize.flush_age_max.as_secs(), seconds);
    }
}

#[test]
fn a_file_keeps_its_tokens_with_every_usual_encoding_and_line_end() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("orion.yaml");
    for end in ["\n", "\r\n", "\r"] {
        let text = [
            "# A comment",
            "auth:",
            "  tokens: [{token: 0123456789abcdef}]",
            "",
        ]
        .join(end);
        let marked = format!("\u{feff}{text}");
        let wide = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [text.as_bytes(), marked.as_bytes(), &wide] {
            std::fs::write(&path, bytes).expect("written");
            let config = Config::load(Some(&path), Overrides::default()).expect("valid");
            assert!(matches!(config.auth, Auth::Enabled(_)), "{bytes:?}");
        }
    }
}

#[test]
fn prefetch_bytes_also_accepts_its_former_name() {
    for key in ["prefetch_bytes", "waking_bytes"] {
        let config = Config::parse(&format!("{key}: 3MiB")).expect("valid");
        assert_eq!(config.waking_bytes, 3 << 20, "{key}");
    }
    assert!(Config::parse("prefetch_bytes: 1\nwaking_bytes: 2").is_err());
}

#[test]
fn the_page_cache_follows_the_memory_unless_it_is_configured() {
    let memory = [None, Some(128 << 20), Some(2 << 30), Some(1 << 40)];
    assert_eq!(
        memory.map(defaults::page_cache_bytes),
        [128 << 20, 32 << 20, 256 << 20, 8 << 30]
    );
    let size = |text| {
        Config::parse(text)
            .expect("valid")
            .node_options()
            .page_cache_bytes
    };
    assert_eq!(size("{}"), defaults::page_cache_bytes(memory::available()));
    assert_eq!(size("page_cache_bytes: 2MiB"), 2 << 20);
}

#[test]
fn insights_and_writes_through_mcp_are_off_unless_configured() {
    let parsed = |text| Config::parse(text).map(|it| (it.insights_sample_rate, it.mcp_allow_writes));
    assert_eq!(parsed("").expect("valid"), (0.0, false));
    assert_eq!(parsed("insights: {sample_rate: 1}").expect("valid"), (1.0, false));
    assert_eq!(parsed("mcp: {allow_writes: true}").expect("valid"), (0.0, true));
    for text in ["insights: {sample_rate: 1.5}", "insights: {sample_rate: -0.1}"] {
        let error = parsed(text).expect_err("out of range").to_string();
        assert!(error.contains("insights.sample_rate"), "{error}");
    }
}

#[test]
fn sizes_may_have_units() {
    let parsed = |size: &str| {
        Config::parse(&format!("materialize: {{flush_bytes: {size}}}")).map(|it| format!("{it:?}"))
    };
    assert_eq!(parsed("2MiB").expect("valid"), parsed("2097152").expect("valid"));
    assert_eq!(
        parsed("1.5 MB").expect("valid"),
        parsed("1500000").expect("valid")
    );
    let error = parsed("2 pages").expect_err("no size").to_string();
    assert!(error.contains("2 pages"), "{error}");
}

#[test]
fn the_obsolete_key_tick_ms_is_accepted() {
    let config = Config::parse("http: {tick_ms: 2}").expect("valid");
    assert_eq!(config.http.tick, Some(Duration::from_millis(2)));
}

#[test]
fn the_examples_are_configurations() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
    let files = std::fs::read_dir(folder).expect("the examples");
    let paths = files.map(|file| file.expect("a file").path());
    let read = paths.filter(|path| path.is_file()).map(|path| {
        let text = std::fs::read_to_string(&path).expect("readable");
        Config::parse(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    });
    assert_eq!(read.filter(|config| config.cluster.is_some()).count(), 3);
}

#[test]
fn a_section_or_a_list_without_a_value_is_empty() {
    let expected = format!("{:?}", Config::parse("{}").expect("valid"));
    for text in [
        "http:",
        "http: ~\nlimits: null\ntemplates:\n",
        "# Größe\r\nhttp:   # later\r\nlimits:\r\n",
        "\u{feff}http:\nlimits:\n",
        "{http: , limits: }",
    ] {
        let config = Config::parse(text).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        assert_eq!(format!("{config:?}"), expected, "{text:?}");
    }
    for wrong in ["http:\nlimits: 5", "http:\nlimits: nullable"] {
        let error = Config::parse(wrong).expect_err(wrong).to_string();
        assert!(error.contains("line 2"), "{error}");
    }
}

#[test]
fn every_commented_key_of_the_template_is_known() {
    let text: String = template()
        .lines()
        .map(|line| match line.trim_start().strip_prefix("# ") {
            // It needs the files that the lines below it name.
            Some(rest) if rest.starts_with("tls:") => String::new(),
            Some("ca: /etc/orion/ca.pem" | "signing_key_file: /etc/orion/server.key") => String::new(),
            Some("key_file: /etc/orion/root.key") => String::new(),
            // Only one of `ca_file` and `ca_bundle` may be set, and both need a certificate.
            Some(rest) if rest.starts_with("ca_") => String::new(),
            // The template's store is a directory.
            Some(rest) if rest.starts_with("sse") => String::new(),
            // `# key: value` is an example of a key; a sentence has a space before its colon.
            Some(rest)
                if rest.split(':').next().is_some_and(|key| !key.contains(' ')) && rest.contains(": ") =>
            {
                let indent = &line[..line.len() - line.trim_start().len()];
                format!("{indent}{rest}\n")
            }
            _ => format!("{line}\n"),
        })
        .collect();
    let config = Config::parse(&text).expect("valid");
    assert_eq!(config.object_store.url.as_str(), "file:///var/lib/orion/objects");
    assert_eq!(config.client_url(), "http://orion.example.com");
}

/// The rules of `crds/src/group/settings.rs` have these numbers.
#[test]
fn the_least_that_a_group_may_ask_for_is_the_least_that_a_node_takes() {
    let takes = |database: u64, node: u64, size: u64| {
        let overlays = format!("database_overlay_bytes: {database}, node_overlay_bytes: {node}");
        Config::parse(&format!(
            "materialize: {{{overlays}}}\nlimits: {{size_bytes: {size}}}"
        ))
        .is_ok()
    };
    let (overlay, size) = (8 << 20, 64 << 10);
    assert!(takes(overlay, overlay, size));
    assert!(!takes(overlay - 1, overlay, size));
    assert!(!takes(overlay, overlay - 1, size));
    assert!(!takes(overlay, overlay, size - 1));
    let caches = |pages: u64| format!("page_cache_bytes: {pages}\nprefetch_bytes: {}", 2u64 << 30);
    assert!(Config::parse(&caches(1 << 20)).is_ok());
    assert!(Config::parse(&caches((1 << 20) - 1)).is_err());
    for millis in [100, 5000] {
        let peers = format!("cluster: {{listen: '127.0.0.1:1', peer_timeout_ms: {millis}}}");
        Config::parse(&peers).expect("taken");
    }
}

#[test]
fn unknown_keys_are_refused_by_name() {
    for text in [
        "lisen: 127.0.0.1:1",
        "limits:\n  size: 5",
        "object_store:\n  uri: s3://b",
    ] {
        let error = Config::parse(text).expect_err(text).to_string();
        let last = text.lines().last().expect("a line").trim();
        let name = last.split(':').next().expect("a key");
        assert!(error.contains(name), "{error} does not name {name}");
    }
}

#[test]
fn a_section_that_is_there_twice_is_named() {
    let error = Config::parse("auth: {}\ngroup: a\nauth: {}").expect_err("twice");
    assert!(
        error.to_string().contains("`auth` for a second time in line 3"),
        "{error}"
    );
}

#[test]
fn values_that_cannot_be_used_are_refused_with_their_key() {
    let cases = [
        ("object_store: {endpoint: 'minio:9000'}", "object_store.endpoint"),
        (
            "object_store: {url: 's3://b', endpoint: 'http://minio:9000'}",
            "object_store.allow_http",
        ),
        ("object_store: {url: 's3://id:secret@b'}", "object_store.url"),
        ("object_store: {url: 's3://b/a#b'}", "object_store.url"),
        (
            "object_store: {endpoint: 'https://id:secret@s3'}",
            "object_store.endpoint",
        ),
        ("listen: nowhere", "listen"),
        ("group: Not Valid", "group"),
        ("more_groups: [Not Valid]", "more_groups"),
        ("group: a\nmore_groups: [b, a]", "more_groups"),
        ("more_groups: [b, b]", "more_groups"),
        ("public_url: ftp://x/", "public_url"),
        ("buckets: {peer_urls: [eu]}", "buckets.peer_urls"),
        ("source_urls: [dumps]", "source_urls"),
        ("source_urls: ['file:///etc']", "source_urls"),
        ("object_store: {url: 'no url'}", "object_store.url"),
        (
            "object_store: {total_timeout_ms: 1}",
            "object_store.total_timeout_ms",
        ),
        ("limits: {statement_time_ms: 0}", "limits.statement_time_ms"),
        ("archive: {interval_ms: 0}", "archive.interval_ms"),
        ("archive: {log_bytes_max: 1}", "archive.log_bytes_max"),
        ("archive: {retention_hours: 0}", "archive.retention_hours"),
        ("auth: {public_keys: [x]}", "auth.public_keys"),
        ("auth: {public_key_files: [/no/such]}", "auth.public_key_files"),
        ("auth: {tokens: [{token: short}]}", "auth.tokens"),
        (
            r#"auth: {tokens: [{token: "sixteen-bytes-and-more\n"}]}"#,
            "auth.tokens",
        ),
        (
            "auth: {tokens: [{token: sixteen-bytes-and-more, access: ro}, {token: sixteen-bytes-and-more}]}",
            "auth.tokens",
        ),
        ("limits: {streams: 0}", "limits.streams"),
        ("limits: {streams_total: 0}", "limits.streams_total"),
        ("limits: {databases: 0}", "limits.databases"),
        ("limits: {connections_max: 0}", "limits.connections_max"),
        ("limits: {body_bytes_total: 1000000}", "limits.body_bytes_total"),
        ("limits: {reply_bytes_total: 1000000}", "limits.reply_bytes_total"),
        ("limits: {heap_bytes_total: 1000000}", "limits.heap_bytes_total"),
        ("limits: {cpu_percent: 101}", "limits.cpu_percent"),
        (
            "limits: {background_io_bytes_per_second: 1000}",
            "limits.background_io_bytes_per_second",
        ),
        ("cluster: {role: read_replica}", "cluster.listen"),
        ("http:\n  tls:\n  # certificate: tls.crt\n", "http.tls"),
        ("http: {base_url: node1}", "http.base_url"),
        ("http: {base_url: 'ftp://node1/'}", "http.base_url"),
        ("http: {head_timeout_ms: 0}", "http.head_timeout_ms"),
        ("http: {bytes_per_second_min: 0}", "http.bytes_per_second_min"),
        (
            "transactions: {idle_timeout_ms: 100000}",
            "transactions.total_timeout_ms",
        ),
        (
            "materialize: {node_overlay_bytes: 1}",
            "materialize.node_overlay_bytes",
        ),
    ];
    for (text, key) in cases {
        let error = Config::parse(text).expect_err(text).to_string();
        assert!(error.contains(&format!("`{key}`")), "{text}: {error}");
    }
}

#[test]
fn settings_reach_the_parts() {
    let config =
        Config::parse("data_dir: /d\ndefault_database: ''\nlimits: {streams: 7, result_bytes: 5000}")
            .expect("valid");
    assert_eq!(config.default_database, None);
    assert_eq!(config.object_store.url.as_str(), "file:///d/objects/");
    let options = config.database_options();
    assert_eq!((options.streams_max, options.sql.result_bytes), (7, 5000));
    let node = config.node_options();
    assert_eq!(
        (node.data_dir, node.store.url),
        (PathBuf::from("/d"), config.object_store.url)
    );
    assert_eq!(options.temp_dir, PathBuf::from("/d/temp"));
    let own = Config::parse("http: {base_url: 'http://node1:8091/'}").expect("valid");
    assert_eq!(own.http.base_url.as_deref(), Some("http://node1:8091"));
}

#[test]
fn the_command_line_wins_over_the_file() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("orion.yaml");
    std::fs::write(&path, "listen: 127.0.0.1:1\ndata_dir: /file\n").expect("written");
    let overrides = Overrides {
        data_dir: Some("/line".into()),
        listen: None,
    };
    let config = Config::load(Some(&path), overrides).expect("valid");
    assert_eq!(config.listen.port(), 1);
    assert_eq!(config.object_store.url.as_str(), "file:///line/objects/");
    let missing =
        Config::load(Some(&directory.path().join("none")), Overrides::default()).expect_err("missing");
    assert!(missing.to_string().contains("none"));
}

#[test]
fn tokens_and_keys_turn_auth_on_and_are_never_shown() {
    assert!(matches!(Config::parse("").expect("valid").auth, Auth::Disabled));
    let config = Config::parse("auth: {tokens: [{token: 0123456789abcdef, access: ro}]}").expect("valid");
    let grant = config.auth.verify(Some("0123456789abcdef")).expect("good");
    assert!(grant.admin(orion_engine::database::Access::Read).is_err());
    assert!(config.auth.verify(None).is_err());
    assert!(!format!("{config:?}").contains("0123456789abcdef"));
}

#[test]
fn an_address_that_others_reach_needs_certificates() {
    let parse = |cluster: &str| Config::parse(&format!("cluster: {{{cluster}}}\n"));
    let refused = parse("listen: '10.0.0.1:8092'").expect_err("anybody could be a node");
    assert!(refused.to_string().contains("cluster.tls"), "{refused}");
    for fine in [
        "listen: '127.0.0.1:8092'",
        "listen: '10.0.0.1:8092', insecure: true",
    ] {
        let config = parse(fine).expect(fine);
        assert!(config.cluster.is_some());
    }
}

#[test]
fn peers_have_the_time_that_is_configured() {
    let timeout = |more: &str| {
        let config = Config::parse(&format!("cluster: {{listen: '127.0.0.1:8092', {more}}}"));
        config.map(|config| config.cluster.expect("of several").peer_timeout.as_millis())
    };
    assert_eq!(timeout("").expect("the default"), 500);
    assert_eq!(timeout("peer_timeout_ms: 3000").expect("taken"), 3000);
    let refused = timeout("peer_timeout_ms: 0").expect_err("no time");
    assert!(refused.to_string().contains("peer_timeout_ms"), "{refused}");
}

#[test]
fn an_empty_list_of_keys_admits_no_client() {
    for text in ["", "auth: {}", "auth: {metrics_public: false}"] {
        let config = Config::parse(text).expect(text);
        assert!(matches!(config.auth, Auth::Disabled), "{text}");
    }
    for text in [
        "auth: {public_keys: []}",
        "auth: {tokens: []}",
        "auth: {public_key_files: []}",
        "auth:\n  public_keys:\n  # - the last one\n",
        "auth:\n  # public_keys: [the last one]\n",
    ] {
        let config = Config::parse(text).expect(text);
        assert!(matches!(config.auth, Auth::Enabled(_)), "{text}");
    }
}

#[test]
fn a_missing_key_file_is_fatal_at_startup_and_skipped_on_reload() {
    let text = "auth: {public_key_files: [/no/such.pub, /dev/null]}";
    Config::parse(text).expect_err("at the start it is a mistake");
    let live = raw::Config::parse(text)
        .and_then(raw::Config::check_live)
        .expect("read");
    assert_eq!(
        live.missing_key_files,
        ["/no/such.pub", "/dev/null"].map(Path::new)
    );
    assert!(matches!(live.auth, Auth::Enabled(verifier) if verifier.keys.is_empty()));
}

#[test]
fn an_error_shows_no_token() {
    for token in [
        "{token: hunter2-hunter2-hunter2, access: rW}",
        "{token:hunter2-hunter2-hunter2}",
        "hunter2",
    ] {
        let error = Config::parse(&format!("auth:\n  tokens:\n  - {token}\n")).expect_err("it is none");
        let error = orion_core::error_chain::text(&error);
        assert!(
            error.contains("auth.tokens") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn the_examples_are_three_nodes_of_one_group() {
    let cluster = |number| {
        let path = format!("{}/../examples/node{number}.yaml", env!("CARGO_MANIFEST_DIR"));
        let config = Config::load(Some(Path::new(&path)), Overrides::default()).expect("valid");
        config.node_options().cluster.expect("one of several")
    };
    let nodes = [1, 2, 3].map(cluster);
    let addresses: Vec<String> = nodes.iter().map(|node| node.advertise.clone()).collect();
    assert!(nodes.iter().all(|node| node.seeds == addresses), "{nodes:?}");
}

#[test]
fn invalid_settings_of_traces_and_the_audit_log_name_their_key() {
    for (section, key, value) in [
        ("traces", "endpoint", "collector:4318"),
        ("traces", "endpoint", "http://user:secret@collector"),
        ("traces", "sample_rate", "10"),
        ("audit", "output", "stderr"),
    ] {
        let error = Config::parse(&format!("{section}:\n  {key}: {value}"))
            .expect_err(value)
            .to_string();
        assert!(
            error.contains(&format!("{section}.{key}")) && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn a_witness_in_the_groups_own_bucket_is_refused() {
    let parse = |own: &str, witness: &str| {
        let parsed = Config::parse(&format!("object_store: {own}\nwitness: {witness}"));
        parsed
            .map(|config| config.witness.is_some())
            .map_err(|error| error.to_string())
    };
    let other_server = "{url: 's3://data/b', endpoint: 'https://other.example'}";
    for witness in ["{url: 's3://third/a'}", "{url: 'gs://data/a'}", other_server] {
        assert_eq!(parse("{url: 's3://data/a'}", witness), Ok(true), "{witness}");
    }
    for (own, witness, named) in [
        ("{url: 's3://data/a'}", "{url: 's3://data/b'}", "shares a bucket"),
        (
            "{url: 'file:///srv/a'}",
            "{url: 'file:///srv/a/witness'}",
            "shares a bucket",
        ),
        ("{}", "{url: 'memory://'}", "witness.url"),
        ("{}", "{region: eu}", "witness.url"),
        (
            "{}",
            "{url: 's3://third', endpoint: 'http://127.0.0.1:1'}",
            "witness.allow_http",
        ),
    ] {
        let refused = parse(own, witness);
        assert!(
            refused.as_ref().is_err_and(|why| why.contains(named)),
            "{refused:?}"
        );
    }
}
