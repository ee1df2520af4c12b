//! Questions at a real terminal.

use crate::support::terminal::PseudoTerminal;
use crate::support::world::{PodState, SimCluster, World};

/// The user is asked for the cluster, and then whether helper pods may read its volumes.
async fn asked(keys: &str) -> (u32, PseudoTerminal, usize) {
    let dead = |name| {
        let mut cluster = SimCluster::galera("shop", name, 3);
        cluster.as_galera().kill(&[0, 1, 2]);
        cluster.replicas = 0;
        (0..3).for_each(|ordinal| cluster.member(ordinal).pod = PodState::Absent);
        cluster
    };
    let world = World::with_clusters([dead("db"), dead("users")]);
    let server = world.serve().await;
    let mut terminal = PseudoTerminal::open(&server, &["galera", "grastate", "-n", "shop"]);
    let (exit, terminal) = tokio::task::spawn_blocking({
        let keys = keys.to_owned();
        move || {
            terminal.wait_for_text("Which cluster of namespace shop?");
            terminal.wait_for_text("users");
            terminal.send_keys("\x1b[B\r");
            terminal.wait_for_text("Create these helper pods?");
            terminal.send_keys(&keys);
            (terminal.wait_for_exit(), terminal)
        }
    })
    .await
    .unwrap();
    let created = world.lock().helpers.created.len();
    (exit, terminal, created)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_several_clusters_is_chosen_and_a_no_creates_nothing() {
    let (exit, terminal, created) = asked("n\r").await;
    let shown = terminal.screen().contents();
    assert_eq!((exit, created), (7, 0), "{shown}");
    assert!(
        shown.contains("users-0") && !terminal.screen().hide_cursor(),
        "{shown}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_at_a_question_ends_the_command_and_gives_the_terminal_back() {
    let (exit, terminal, created) = asked("\x03").await;
    assert_eq!(
        (exit, created),
        (130, 0),
        "{}",
        terminal.screen().contents()
    );
    assert!(!terminal.screen().hide_cursor());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_is_confirmed_by_typing_the_name() {
    for (keys, expected) in [("y\r", 7), ("\x03", 130), ("db\r", 0)] {
        let world =
            World::with_clusters([SimCluster::replication("shop", "db", 3).with_controller(true)]);
        [0, 2]
            .into_iter()
            .for_each(|ordinal| world.lock().cluster("db").crash_loop(ordinal));
        let server = world.serve().await;
        let mut terminal = PseudoTerminal::open(
            &server,
            &[
                "failover",
                "db",
                "--accept-data-loss=db-2:unread",
                "-n",
                "shop",
            ],
        );
        let answer = move || {
            terminal.wait_for_text("or db to confirm");
            terminal.send_keys(keys);
            (terminal.wait_for_exit(), terminal.screen().contents())
        };
        let (exit, shown) = tokio::task::spawn_blocking(answer).await.unwrap();
        assert_eq!(
            (exit, world.lock().admin_statement_count > 0),
            (expected, expected == 0),
            "{shown}"
        );
    }
}
