//! Cells that read or write data: `status`, `sql`, `backup create` and `restore`.

use std::fs;

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use mysql::prelude::Queryable;
use serde_json::Value;

use super::cell::{Cell, writable_ordinal};
use crate::stage::DEFAULT_WAIT_TIMEOUT;

const ORDERS: u64 = 100;

pub fn status(cell: &Cell<'_>) -> Result<()> {
    let status = cell.run_on_cluster(&["status"])?;

    let mut listed: Vec<&str> = items(&status["pods"])
        .filter_map(|pod| pod["name"].as_str())
        .collect();
    listed.sort_unstable();
    let members = cell.cluster().pod_names()?;
    ensure!(listed == members, "`status` lists {listed:?}");
    Ok(())
}

pub fn sql(cell: &Cell<'_>) -> Result<()> {
    create_orders(cell)?;
    let insert = "INSERT INTO shop.orders VALUES (0, 'by sql')";
    cell.run_on_cluster(&["sql", "--write", "-e", insert])?;
    wait_for_orders(cell, ORDERS + 1)?;

    let select = "SELECT CONCAT('read ', note) AS note FROM shop.orders WHERE id = 0";
    let result = cell.run_on_cluster(&["sql", "--on", "all", "-e", select])?;
    let responses = result.to_string().matches("read by sql").count();
    ensure!(
        responses == cell.cluster().shape.members as usize,
        "{result:#}"
    );
    Ok(())
}

pub fn backup(cell: &Cell<'_>) -> Result<()> {
    create_orders(cell)?;
    cell.run_on_cluster(&["backup", "create", "--to", "all.sql"])?;

    let dump = fs::read_to_string(cell.stage.artifacts_folder.join("all.sql"))?;
    let orders = dump.matches("'order number ").count() as u64;
    ensure!(orders == ORDERS, "the dump has {orders} orders");
    Ok(())
}

/// Only `shop` is restored, so the writers' rows must stay.
pub fn restore(cell: &Cell<'_>) -> Result<()> {
    create_orders(cell)?;
    cell.run_on_cluster(&["backup", "create", "--to", "before.sql.zst"])?;
    execute_on_primary(cell, &["DELETE FROM shop.orders WHERE id > 10"])?;
    wait_for_orders(cell, 10)?;

    cell.run_on_cluster(&["restore", "--from", "before.sql.zst", "-D", "shop", "--yes"])?;
    wait_for_orders(cell, ORDERS)
}

/// The elements of a JSON array; none if the value is not an array.
pub fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn create_orders(cell: &Cell<'_>) -> Result<()> {
    let fill = format!(
        "INSERT INTO shop.orders SELECT seq, CONCAT('order number ', seq) FROM shop.seq_1_to_{ORDERS}"
    );
    execute_on_primary(
        cell,
        &[
            "CREATE DATABASE IF NOT EXISTS shop",
            "CREATE OR REPLACE TABLE shop.orders (id INT PRIMARY KEY, note VARCHAR(40))",
            &fill,
        ],
    )?;
    wait_for_orders(cell, ORDERS)
}

fn execute_on_primary(cell: &Cell<'_>, statements: &[&str]) -> Result<()> {
    let cluster = cell.cluster();
    let mut server = cluster.connect(&cluster.pod(writable_ordinal(cluster)?)?)?;
    Ok(statements
        .iter()
        .try_for_each(|statement| server.query_drop(statement))?)
}

fn wait_for_orders(cell: &Cell<'_>, expected: u64) -> Result<()> {
    let cluster = cell.cluster();
    wait_until("all servers have the orders", DEFAULT_WAIT_TIMEOUT, || {
        for pod in cluster.pods()? {
            let count: Option<u64> = cluster
                .connect(&pod)?
                .query_first("SELECT COUNT(*) FROM shop.orders")?;
            ensure!(count == Some(expected), "{} has {count:?}", pod.name);
        }
        Ok(())
    })
    .map(drop)
}
