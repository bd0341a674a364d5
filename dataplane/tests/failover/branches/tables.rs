//! Restores of one table.

use crate::site::{Root, Site};
use orion_api::Value;

const SCHEMA: &str = "
    CREATE TABLE customers (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, loud TEXT AS (upper(name)));
    CREATE UNIQUE INDEX \"by name\" ON customers (name);
    CREATE TABLE orders (customer REFERENCES customers ON DELETE CASCADE, note);
    CREATE TABLE log (text);
    CREATE VIRTUAL TABLE search USING fts5(name, content='customers', content_rowid=id);
    CREATE TRIGGER added AFTER INSERT ON customers BEGIN
        INSERT INTO log VALUES (new.name); INSERT INTO search (rowid, name) VALUES (new.id, new.name);
    END;
    INSERT INTO customers (name) VALUES ('ada'), ('bob'), (CAST(x'ff' AS TEXT));
    INSERT INTO orders (rowid, customer, note) VALUES (7, 1, 1.5), (9, 2, x'00');";

async fn text(site: &Site, sql: &str) -> String {
    match site
        .sql("shop", &format!("SELECT ({sql}) || ''"))
        .await
        .expect(sql)
    {
        Value::Text(text) => text,
        other => panic!("{sql}: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_table_comes_back_with_its_rowids_indexes_and_triggers() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("shop", 1).await;
    let run = async |sql: &str| {
        let mut stream = site.admin().with_database("shop").stream();
        stream.sequence(sql).await.expect(sql);
        stream.close().await.expect("closed");
    };
    run(SCHEMA).await;
    let version = site.database("shop").await.version;
    let restore = async |what: &str| {
        site.db(&format!("restore shop --at v{version} --table {what}"))
            .await
    };
    let customers = "SELECT group_concat(id || hex(name)) FROM customers";
    let orders = "SELECT group_concat(rowid || ':' || customer || quote(note)) FROM orders";
    let (old_customers, old_orders) = (text(&site, customers).await, text(&site, orders).await);

    run("INSERT INTO customers (name) VALUES ('eve'); UPDATE customers SET name = 'x' WHERE id = 1").await;
    restore("Customers").await.expect("replaced");
    assert_eq!(
        (text(&site, customers).await, text(&site, orders).await),
        (old_customers.clone(), old_orders.clone())
    );
    assert_eq!(
        text(&site, "SELECT count(*) FROM log").await,
        "4",
        "no trigger has fired"
    );
    assert_eq!(text(&site, "SELECT count(*) FROM search('eve')").await, "0");
    run("INSERT INTO customers (name) VALUES ('new')").await;
    assert_eq!(
        text(
            &site,
            "SELECT max(id) || (SELECT count(*) FROM log) FROM customers"
        )
        .await,
        "55"
    );
    site.sql("shop", "INSERT INTO orders VALUES (77, 0)")
        .await
        .expect_err("foreign keys are on again");

    restore("customers --as before").await.expect("copied");
    assert_eq!(
        text(&site, &customers.replace("customers", "before")).await,
        old_customers
    );
    let objects = "SELECT group_concat(name) FROM sqlite_schema WHERE tbl_name = 'before'";
    assert_eq!(text(&site, objects).await, "before,before_by name,before_added");

    restore("orders --as saved --idempotency-key k")
        .await
        .expect("copied");
    let reused = restore("orders --as other --idempotency-key k")
        .await
        .expect_err("another request");
    assert!(reused.contains("another request"), "{reused}");

    run("DELETE FROM customers; DROP TABLE orders; DROP TABLE customers").await;
    assert_eq!(
        text(&site, &orders.replace("orders", "saved")).await,
        old_orders,
        "nothing cascades into it"
    );
    for (what, why) in [
        ("orders", "violate foreign keys"),
        ("customers --as before", "already exists"),
        ("search", "not an ordinary table"),
        ("nothing", "has no table"),
    ] {
        let refused = restore(what).await.expect_err(what);
        assert!(refused.contains(why), "{what}: {refused}");
    }
    restore("customers").await.expect("back");
    restore("orders").await.expect("back");
    assert_eq!(
        (text(&site, customers).await, text(&site, orders).await),
        (old_customers, old_orders)
    );
    site.db("verify shop").await.expect("sound");
}
