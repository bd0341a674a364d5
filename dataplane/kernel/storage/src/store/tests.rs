//! Tests of the guarantees of [`Store`], and of its configuration.

use super::*;
use object_store::{PutMode, UpdateVersion};
use std::collections::BTreeSet;
use std::time::{Instant, SystemTime};

fn directory() -> (Store, tempfile::TempDir) {
    let directory = tempfile::tempdir().expect("temporary directory");
    let url = url::Url::from_directory_path(directory.path()).expect("absolute");
    (
        Store::open(&Config::new(url)).expect("a directory opens"),
        directory,
    )
}

#[tokio::test]
async fn an_object_is_written_once_and_its_writer_recognised() {
    let (in_directory, _directory) = directory();
    for store in [Store::memory(), in_directory] {
        let path = Path::from("names/x/1");
        let put = |content: &'static [u8]| store.put_if_absent(&path, Bytes::from_static(content));
        assert_eq!(put(b"a").await.expect("put"), PutOutcome::Created);
        assert_eq!(put(b"a").await.expect("put"), PutOutcome::Ours);
        assert_eq!(
            put(b"b").await.expect("put"),
            PutOutcome::Exists(Bytes::from_static(b"a"))
        );
        assert_eq!(
            store.get(&path).await.expect("get"),
            Some(Bytes::from_static(b"a"))
        );
        assert_eq!(store.get(&"names/y/1".into()).await.expect("get"), None);
    }
}

#[tokio::test]
async fn an_object_in_a_directory_is_replaced_only_if_it_is_the_one_that_was_read() {
    let (store, _directory) = directory();
    let path = Path::from("db/x/1/gc/manifest.boundary");
    let objects = store.objects();
    let first = objects.put(&path, "0".into()).await.expect("put");
    let tag = |e_tag| PutMode::Update(UpdateVersion { e_tag, version: None });
    let replace = |content: u32, mode: PutMode| {
        let (objects, path) = (objects.clone(), path.clone());
        async move {
            objects
                .put_opts(&path, content.to_string().into(), mode.into())
                .await
        }
    };
    let rivals = (1..=16).map(|content| replace(content, tag(first.e_tag.clone())));
    let outcomes = futures::future::join_all(rivals).await;
    let won: Vec<usize> = (0..16).filter(|rival| outcomes[*rival].is_ok()).collect();
    assert_eq!(won.len(), 1, "{outcomes:?}");
    for outcome in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
        assert_eq!(Kind::of(outcome), Kind::Conflict, "{outcome:?}");
    }
    let found = store.get(&path).await.expect("get").expect("there");
    assert_eq!(found, (won[0] + 1).to_string());
}

#[tokio::test]
async fn large_objects_in_a_directory_are_there_whole_or_not_at_all() {
    let (store, directory) = directory();
    let objects = store.objects();
    let content = |seed: u8, len: usize| -> Vec<u8> {
        let bytes = (0..len).map(|at| ((at as u64 * 0x9e37_79b9) >> 13) as u8 ^ seed);
        bytes.collect()
    };
    for len in [pieces::PIECE + 1, 5 * pieces::PIECE, 7 * pieces::PIECE + 4321] {
        let path = Path::from(format!("db/x/1/compacted/{len}.sst"));
        let put = |seed: u8, mode: PutMode| {
            let parts = content(seed, len);
            // In chunks of odd lengths, as writers make them.
            let payload = parts.chunks(98_765).map(Bytes::copy_from_slice);
            objects.put_opts(&path, payload.collect::<object_store::PutPayload>(), mode.into())
        };
        let created = put(1, PutMode::Create).await.expect("it is new");
        let found = objects.head(&path).await.expect("it is there");
        assert_eq!(created.e_tag, found.e_tag);
        let refused = put(2, PutMode::Create).await.expect_err("it is there");
        assert_eq!(Kind::of(&refused), Kind::Conflict);
        assert!(store.get(&path).await.expect("get").expect("there") == content(1, len));
        put(3, PutMode::Overwrite).await.expect("put");
        assert!(store.get(&path).await.expect("get").expect("there") == content(3, len));
    }
    let path = Path::from("db/x/1/compacted/parts.sst");
    for is_given_up in [true, false] {
        let mut upload = objects.put_multipart(&path).await.expect("begins");
        let whole = content(4, 25 << 20);
        let parts: Vec<_> = whole
            .chunks(10 << 20)
            .map(|part| upload.put_part(part.to_vec().into()))
            .collect();
        // In whatever order they are run.
        futures::future::try_join_all(parts.into_iter().rev())
            .await
            .expect("written");
        assert_eq!(
            store.get(&path).await.expect("get"),
            None,
            "not before it is complete"
        );
        if is_given_up {
            upload.abort().await.expect("gone");
        } else {
            upload.complete().await.expect("complete");
            assert!(store.get(&path).await.expect("get").expect("there") == whole);
        }
    }
    let folder = std::fs::read_dir(directory.path().join("db/x/1/compacted")).expect("a folder");
    let left = folder.map(|entry| entry.expect("an entry").file_name());
    let staged: Vec<_> = left.filter(|name| name.to_string_lossy().contains('#')).collect();
    assert!(staged.is_empty(), "{staged:?}");
}

#[test]
fn leftovers_of_killed_uploads_go_when_the_directory_is_opened_a_day_later() {
    let directory = tempfile::tempdir().expect("temporary directory");
    let folder = directory.path().join("db/x/1/compacted");
    std::fs::create_dir_all(&folder).expect("a folder");
    let now = SystemTime::now();
    let long_ago = now - Duration::from_secs(25 * 3600);
    let make = |name: &str, written| {
        let file = std::fs::File::create(folder.join(name)).expect("a file");
        file.set_modified(written).expect("its time");
    };
    for name in ["killed.sst#1", "killed.sst#23"] {
        make(name, long_ago);
    }
    make("under-way.sst#1", now);
    for object in ["object.sst", "1#2.sst", "object#", "object#x1"] {
        make(object, long_ago);
    }
    let dropped = directory.path().join("db/dropped");
    std::fs::create_dir_all(dropped.join("1/manifest")).expect("folders");
    for old in [
        dropped.join("1/manifest"),
        dropped.join("1"),
        dropped.clone(),
        folder.clone(),
    ] {
        let old = std::fs::File::open(old).expect("a folder");
        old.set_modified(long_ago).expect("its time");
    }
    let url = url::Url::from_directory_path(directory.path()).expect("absolute");
    Store::open(&Config::new(url)).expect("a directory opens");
    let left = || {
        let files = std::fs::read_dir(&folder).expect("a folder");
        let names = files.map(|file| file.expect("an entry").file_name().into_string());
        names.map(|name| name.expect("a text")).collect::<BTreeSet<_>>()
    };
    let deadline = Instant::now() + Duration::from_secs(30);
    while left().iter().any(|name| name.starts_with("killed")) || dropped.exists() {
        assert!(Instant::now() < deadline, "{:?}", left());
        std::thread::yield_now();
    }
    assert_eq!(pieces::delete_abandoned(directory.path().to_owned()), 0);
    let others = ["1#2.sst", "object#", "object#x1", "object.sst", "under-way.sst#1"];
    assert_eq!(left(), BTreeSet::from(others.map(str::to_owned)));
}

#[test]
fn areas_are_derived_from_the_path_position_and_not_from_names() {
    for (path, area) in [
        ("db/1/00000000000000000001/manifest/1.manifest", Area::Manifest),
        ("db/1/00000000000000000001/compacted/1.sst", Area::Compacted),
        ("db/1/owner/00000000000000000001", Area::Owner),
        ("names/manifest/1", Area::Names),
        ("archive/wal/1/2", Area::Archive),
        ("groups/x", Area::Other),
    ] {
        assert_eq!(Area::of(&Path::from(path)), area, "{path}");
    }
}

#[test]
fn a_scheme_that_no_store_has_is_refused() {
    let config = Config::new("ftp://host/x".parse().expect("a URL"));
    assert!(matches!(Store::open(&config), Err(ConfigError::Scheme { .. })));
}

#[test]
fn keys_do_not_appear_in_debug_output() {
    let mut config = Config::new("s3://bucket".parse().expect("a URL"));
    config.credentials = Credentials::Keys {
        id: "id".to_owned(),
        secret: Secret("hidden".to_owned()),
    };
    assert!(!format!("{config:?}").contains("hidden"));
}

#[tokio::test]
async fn attributes_that_a_directory_refuses_are_no_problem() {
    let (store, _directory) = directory();
    let attributes = object_store::Attributes::from_iter([(object_store::Attribute::ContentType, "a/b")]);
    let put = store
        .objects()
        .put_opts(&"x".into(), "0".into(), attributes.into())
        .await;
    assert_eq!(Kind::of(&put.expect_err("it keeps none")), Kind::Unsupported);
    assert_eq!(store.metrics().problem(), None);
}

#[tokio::test(start_paused = true)]
async fn an_unanswered_list_is_a_problem_until_it_is_answered() {
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    let slow = ThrottleConfig {
        wait_list_per_call: 2 * SILENCE,
        ..ThrottleConfig::default()
    };
    let store = Store::wrap(Arc::new(ThrottledStore::new(
        object_store::memory::InMemory::new(),
        slow,
    )));
    let problem = || store.metrics().health.problem(Instant::now() + SILENCE);
    let prefix = Path::from("names");
    let mut list = std::pin::pin!(store.list(&prefix));
    assert!(futures::poll!(&mut list).is_pending());
    assert_eq!(problem(), Some(Kind::Unavailable));
    assert_eq!(list.await.expect("listed"), []);
    assert_eq!(problem(), None);
}

fn with_keys(url: &str) -> Config {
    let mut config = Config::new(url.parse().expect("a URL"));
    config.credentials = Credentials::Keys {
        id: "id".into(),
        secret: config::Secret("secret".into()),
    };
    config
}

/// What arrives at `server` when `store` is asked for "object".
async fn first_line_of_a_get(store: &Store, server: &tokio::net::TcpListener) -> Option<String> {
    use tokio::io::{AsyncBufReadExt, BufReader};
    let first_line = async {
        let (socket, _) = server.accept().await.expect("a client");
        BufReader::new(socket)
            .lines()
            .next_line()
            .await
            .expect("a request")
    };
    let path = Path::from("object");
    tokio::select! {
        got = store.get(&path) => panic!("nobody answers: {got:?}"),
        line = first_line => line,
    }
}

#[tokio::test]
async fn the_bucket_is_named_in_the_host_or_in_the_path() {
    let hosted = config::virtual_host("https://s3.example.com:9000", "bucket");
    assert_eq!(hosted.as_deref(), Some("https://bucket.s3.example.com:9000"));

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let mut config = with_keys("s3://bucket/prefix");
    config.endpoint = Some(format!("http://{}", listener.local_addr().expect("bound")));
    config.allow_http = true;
    let store = Store::open(&config).expect("it opens");
    assert_eq!(
        first_line_of_a_get(&store, &listener).await.as_deref(),
        Some("GET /bucket/prefix/object HTTP/1.1")
    );
}

#[test]
fn a_bucket_with_a_dot_is_named_in_the_path() {
    let mut config = with_keys("s3://backups.example/prefix");
    config.region = Some("eu-west-1".to_owned());
    for (endpoint, expected) in [
        (None, "https://s3.eu-west-1.amazonaws.com/backups.example"),
        (Some("https://own.test"), "https://own.test/backups.example"),
    ] {
        config.endpoint = endpoint.map(str::to_owned);
        let opened = config::open_s3_over(Default::default(), &config, Default::default()).expect("it opens");
        assert!(format!("{opened:?}").contains(expected), "{opened:?}");
    }
}

#[test]
fn credentials_from_files_take_the_region_of_a_file_or_of_the_environment() {
    let dir = tempfile::tempdir().expect("a folder");
    let credentials = Credentials::Directory(dir.path().to_owned());
    let region = |variable: Option<&str>| {
        let variable = |name: &str| variable.filter(|_| name == "AWS_REGION").map(str::to_owned);
        config::region_beside(&credentials, variable).expect("a region")
    };
    assert_eq!(region(None), "us-east-1");
    assert_eq!(region(Some("eu-west-1")), "eu-west-1");
    std::fs::write(dir.path().join("AWS_REGION"), "eu-north-1\n").expect("written");
    assert_eq!(region(Some("eu-west-1")), "eu-north-1");
}

#[test]
fn an_endpoint_of_the_environment_gets_the_bucket_and_yields_to_the_configured_one() {
    use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
    let mut config = with_keys("s3://bucket/prefix");
    for key in [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint] {
        for (configured, host) in [(None, "given.test"), (Some("https://own.test"), "own.test")] {
            config.endpoint = configured.map(str::to_owned);
            let given = AmazonS3Builder::new().with_config(key, "https://given.test");
            let opened = format!(
                "{:?}",
                config::open_s3_over(given, &config, Default::default()).expect("it opens")
            );
            assert!(
                opened.contains(&format!("\"https://bucket.{host}\"")),
                "{key:?}: {opened}"
            );
        }
    }
}

#[tokio::test]
async fn the_environment_may_name_a_proxy_and_allow_http() {
    use object_store::ClientConfigKey::{AllowHttp, ProxyUrl};
    use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
    let proxy = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let address = format!("http://{}", proxy.local_addr().expect("bound"));
    let given = AmazonS3Builder::new()
        .with_endpoint("http://127.0.0.1:1")
        .with_proxy_excludes("elsewhere.test")
        .with_config(AmazonS3ConfigKey::Client(AllowHttp), "true")
        .with_config(AmazonS3ConfigKey::Client(ProxyUrl), address);
    let config = with_keys("s3://bucket");
    let store = Store::wrap(config::open_s3_over(given, &config, Default::default()).expect("it opens"));
    assert_eq!(
        first_line_of_a_get(&store, &proxy).await.as_deref(),
        Some("GET http://127.0.0.1:1/bucket/object HTTP/1.1")
    );
}

#[test]
fn on_azure_the_endpoint_may_name_the_account() {
    let mut config = Config::new("az://container/prefix".parse().expect("a URL"));
    config.endpoint = Some("https://account.blob.core.windows.net".into());
    Store::open(&config).expect("it opens");
}

#[test]
fn a_bundle_without_a_certificate_is_refused() {
    let empty = tempfile::NamedTempFile::new().expect("a file");
    let mut config = Config::new("s3://bucket".parse().expect("a URL"));
    config.ca_bundle = Some(empty.path().to_owned());
    assert!(matches!(Store::open(&config), Err(ConfigError::CaBundle { .. })));
}

#[tokio::test]
async fn a_missing_directory_is_unavailable_and_not_empty() {
    let (store, directory) = directory();
    let (root, aside) = (directory.path(), tempfile::tempdir().expect("a folder"));
    let (begun, next) = (
        Path::from("groups/default/begun/1"),
        Path::from("archive/default/1"),
    );
    store.put_if_absent(&begun, "x".into()).await.expect("put");
    assert_eq!(store.get(&next).await.expect("it answers"), None);
    std::fs::rename(root, aside.path()).expect("moved");
    // An unmounted file system leaves its empty mount point.
    for has_root in [false, true] {
        let errors = [
            store.put_if_absent(&next, "x".into()).await.err(),
            store.get(&begun).await.err(),
            store.list(&"groups".into()).await.err(),
        ];
        let kinds = errors.map(|error| error.map(|error| error.kind()));
        assert_eq!(kinds, [Some(Kind::Unavailable); 3], "{has_root}");
        std::fs::create_dir_all(root).expect("made");
    }
    std::fs::rename(aside.path(), root).expect("nothing was written in its place");
    store.put_if_absent(&next, "x".into()).await.expect("it is back");
}

#[tokio::test]
async fn a_put_that_is_refused_at_once_is_repeated_after_a_second() {
    let (store, directory) = directory();
    let obstacle = directory.path().join("folder");
    std::fs::write(&obstacle, "").expect("written");
    let path = Path::from("folder/x");
    let content = Bytes::from_static(b"a");
    let repair = async {
        tokio::time::sleep(rewrites::REWRITE_INTERVAL / 2).await;
        std::fs::remove_file(obstacle).expect("removed");
    };
    let (put, ()) = tokio::join!(store.put(&path, content.clone()), repair);
    put.expect("written");
    assert_eq!(store.get(&path).await.expect("read"), Some(content));
}
