//! The shell, in a terminal: the real program on a pseudo terminal, against the fake API server of
//! this process.

use std::time::Duration;

use super::{asked, replication};
use crate::support::terminal::PseudoTerminal;
use crate::support::world::client::{SqlReply, StatementEnding};

#[tokio::test(flavor = "multi_thread")]
async fn a_person_types_statements_and_stops_one() {
    let world = replication();
    world
        .lock()
        .set_reply("SELECT\n1", SqlReply::rows(&["one"], &[&[Some("1")]]));
    world.lock().set_reply(
        "SELECT SLEEP(100)",
        SqlReply::ending(StatementEnding::RunsUntilKilled),
    );
    let server = world.serve().await;
    let (seen, exit) = tokio::task::spawn_blocking({
        let world = world.clone();
        move || {
            let mut terminal = PseudoTerminal::open(&server, &["sql", "db", "-n", "shop"]);
            terminal.wait_for_text("on db-0, the primary");
            terminal.wait_for_text("read-only: --write allows changes");
            terminal.wait_for_text("db-0> ");
            terminal.send_keys("SELECT\r");
            terminal.wait_for_text("-> ");
            terminal.send_keys("1;\r");
            terminal.wait_for_text("one\r\n1\r\n");
            terminal.wait_for_text("db-0> ");
            terminal.send_keys("drop table users;\r");
            terminal.wait_for_text("not without --write: drop table users");
            terminal.wait_for_text("db-0> ");
            terminal.send_keys("use shop\r");
            terminal.wait_for_text("db-0/shop> ");
            terminal.send_keys("\\! ls\r");
            terminal.wait_for_text("is a command of the mariadb client");
            terminal.wait_for_text("db-0/shop> ");
            terminal.send_keys("SELECT SLEEP(100);\r");
            while !asked(&world)
                .iter()
                .any(|(_, text)| text.starts_with("SELECT SLEEP"))
            {
                std::thread::sleep(Duration::from_millis(5));
            }
            terminal.send_keys("\x03");
            terminal.wait_for_text("the statement was stopped on db-0");
            terminal.wait_for_text("db-0/shop> ");
            terminal.send_keys("SELECT 1;\r");
            terminal.wait_for_text("1\r\n1\r\n");
            terminal.wait_for_text("db-0/shop> ");
            // Up twice: the history.
            terminal.send_keys("\x1b[A\x1b[A");
            terminal.wait_for_text("SELECT SLEEP(100);");
            terminal.send_keys("\x03");
            terminal.wait_for_text("db-0/shop> ");
            terminal.send_keys("\x04");
            (asked(&world), terminal.wait_for_exit())
        }
    })
    .await
    .unwrap();
    assert_eq!(exit, 0);
    let texts: Vec<&str> = seen.iter().map(|(_, text)| text.as_str()).collect();
    assert!(
        texts.contains(&"use shop") && texts.iter().all(|text| !text.contains("drop")),
        "{texts:?}"
    );
    assert_eq!(world.lock().killed_connections.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_connection_is_reported_and_made_again() {
    let world = replication();
    world.lock().set_reply(
        "SELECT lost",
        SqlReply::ending(StatementEnding::ConnectionLost),
    );
    let server = world.serve().await;
    let exit = tokio::task::spawn_blocking(move || {
        let mut terminal = PseudoTerminal::open(&server, &["sql", "db", "-n", "shop"]);
        terminal.wait_for_text("db-0> ");
        terminal.send_keys("SELECT lost;\r");
        terminal.wait_for_text("may or may not have run");
        terminal.wait_for_text("db-0> ");
        terminal.send_keys("SELECT 1;\r");
        terminal.wait_for_text("1\r\n1\r\n");
        terminal.send_keys("exit\r");
        terminal.wait_for_exit()
    });
    assert_eq!(exit.await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_shot_is_stopped_by_ctrl_c_and_says_so() {
    let world = replication();
    world.lock().set_reply(
        "SELECT SLEEP(100)",
        SqlReply::ending(StatementEnding::RunsUntilKilled),
    );
    let server = world.serve().await;
    let exit = tokio::task::spawn_blocking({
        let world = world.clone();
        move || {
            let mut terminal = PseudoTerminal::open(
                &server,
                &["sql", "db", "-n", "shop", "-e", "SELECT SLEEP(100)"],
            );
            terminal.wait_for_text("on db-0");
            while asked(&world).is_empty() {
                std::thread::sleep(Duration::from_millis(5));
            }
            terminal.send_keys("\x03");
            terminal.wait_for_text("interrupted by Ctrl-C: the statement was stopped on db-0 and is gone from its process list");
            terminal.wait_for_exit()
        }
    });
    assert_eq!(exit.await.unwrap(), 130);
    assert_eq!(world.lock().killed_connections.len(), 1);
}
