//! The database and the application of the examples.

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::WRITER_DATABASE;
use serde_json::json;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const TABLES: &str = "
CREATE DATABASE shop;
USE shop;
CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(60), email VARCHAR(80) UNIQUE)
  SELECT seq id, CONCAT('Customer ', seq) name, CONCAT(MD5(seq), '@example.com') email
  FROM seq_1_to_12400;
CREATE TABLE products (id INT PRIMARY KEY, title VARCHAR(80), price DECIMAL(8, 2))
  SELECT seq id, CONCAT('Product ', seq) title, 1 + CRC32(seq) % 20000 / 100 price
  FROM seq_1_to_1850;
CREATE TABLE orders (id INT PRIMARY KEY AUTO_INCREMENT, customer INT, state VARCHAR(10),
                     payment CHAR(40), KEY (customer))
  SELECT seq id, 1 + CRC32(seq) % 12400 customer, 'shipped' state, SHA1(seq) payment
  FROM seq_1_to_48000;
CREATE TABLE order_items (id INT PRIMARY KEY, order_id INT, product INT, KEY (order_id))
  SELECT seq id, 1 + seq DIV 2 order_id, 1 + CRC32(seq) % 1850 product FROM seq_1_to_95000;
";

/// One session leaves its transaction open, and two others wait for its row.
const BLOCKED_SESSIONS: &str = r#"
sql() { mariadb --host=db-0.db --user=app --skip-ssl --unbuffered shop; }
{ echo "BEGIN; UPDATE orders SET state = 'packed' WHERE id = 7;"; sleep 600; } | sql &
sleep 3
for state in paid cancelled; do
  echo "SET innodb_lock_wait_timeout = 600; UPDATE orders SET state = '$state' WHERE id = 7;" | sql &
  sleep 2
done
sleep 600
"#;

/// Replaces the database of the writers by `shop`, unless an earlier trial has done so.
pub fn ensure_database(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    if !cluster.sql(0, "SHOW DATABASES LIKE 'shop'")?.is_empty() {
        return Ok(());
    }

    let password = &cluster.secrets.writer;
    let setup = format!(
        "DROP DATABASE IF EXISTS {WRITER_DATABASE}; {TABLES}
         CREATE USER app IDENTIFIED BY '{password}'; GRANT ALL ON shop.* TO app;"
    );
    cluster.sql(0, &setup)?;
    place_orders(stage, 0, 210)?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT).map(drop)
}

/// Commits `count` orders on one server, each in its own transaction.
pub fn place_orders(stage: &TestStage, ordinal: u32, count: usize) -> Result<()> {
    let insert = "INSERT INTO shop.orders VALUES (NULL, 42, 'new', SHA1(RAND()));";
    stage.cluster.sql(ordinal, &insert.repeat(count)).map(drop)
}

/// Starts the Deployment `web`, and waits until its sessions block each other on db-0.
pub fn start_blocked_application(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let labels = json!({"app": "web"});
    let container = json!({
        "name": "web", "image": stage.upgrade_images.newest.image,
        "imagePullPolicy": "IfNotPresent", "command": ["bash", "-c", BLOCKED_SESSIONS],
        "env": [{"name": "MYSQL_PWD", "value": cluster.secrets.writer}],
    });
    cluster.apply(&[json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
            },
        },
    })])?;

    let waiting = "SELECT COUNT(*) FROM information_schema.processlist \
                   WHERE info LIKE 'UPDATE orders%' AND time >= 6";
    wait_until("two sessions wait", DEFAULT_WAIT_TIMEOUT, || {
        let count = cluster.sql(0, waiting)?;
        ensure!(count == "2", "{count} do");
        Ok(())
    })
    .map(drop)
}
