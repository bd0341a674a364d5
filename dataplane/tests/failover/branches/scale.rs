//! Measures branches of a large database. `ORION_MEGABYTES` sets its size, and `ORION_TEST_SERVER` should
//! name an optimized binary.

use crate::large::scale::{import, megabytes, stock_file};
use crate::site::{Root, Site};
use std::time::{Duration, Instant};

async fn timed(site: &Site, command: &str) {
    let began = Instant::now();
    site.db(command).await.expect(command);
    println!("{command}: {:.3?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn branches_of_a_large_database() {
    let (root, folder) = (Root::new().await, tempfile::tempdir().expect("a folder"));
    drop(stock_file(folder.path(), megabytes().unwrap_or(100)));
    let site = root.site("us").await;
    import(&site, folder.path());
    site.create("small", 3000).await;
    site.db("branch small one-mib --copy").await.expect("copied");
    for number in 0..3 {
        timed(&site, &format!("branch one-mib small{number}")).await;
        timed(&site, &format!("branch app large{number}")).await;
    }
    let bytes = || {
        (root
            .files("db")
            .iter()
            .filter_map(|it| Some(it.metadata().ok()?.len())))
        .sum::<u64>()
    };
    let before = bytes();
    for number in 0..100 {
        site.db(&format!("branch app idle{number}"))
            .await
            .expect("branched");
    }
    println!("100 branches add {} bytes to {before}", bytes() - before);

    let write = "UPDATE t SET amount = amount + 1 WHERE id = 5";
    site.sql("app", write).await.expect("written");
    site.sql("app", write).await.expect("written");
    let (began, read) = (Instant::now(), "SELECT amount FROM t WHERE id = 5");
    assert_eq!(
        site.sql("app@v2", read).await.expect("read"),
        orion_api::Value::Integer(6)
    );
    println!("the first query of a view: {:.3?}", began.elapsed());
    timed(&site, "restore app copy --at v2 --copy").await;

    let mut longest = Duration::ZERO;
    let writes = async {
        loop {
            let began = Instant::now();
            site.sql("app", write).await.expect("written");
            longest = longest.max(began.elapsed());
        }
    };
    let restore = async {
        timed(&site, "restore app --in-place --at v2").await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    tokio::select! {
        () = restore => {}
        () = writes => {}
    }
    println!("the longest write took {longest:.3?}");
}
