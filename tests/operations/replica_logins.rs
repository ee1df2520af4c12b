//! Before writes stop, a switchover makes the connections that the replicas will need. However it
//! ends, it says which server accepts writes.

use super::primary_move::{second_leads, stands, with};
use super::upgrade::{OLD, UPGRADE, one_line};
use super::*;
use crate::support::world::replication::LaggingReplica;
use crate::support::world::seeding::REPLICATION_PASSWORD;

const SWITCHOVER: &[&str] = &["switchover", "db", "--to", "db-0", "-y"];

#[tokio::test]
async fn a_login_that_would_fail_is_found_before_anything_is_changed() {
    for args in [
        SWITCHOVER,
        UPGRADE,
        &["switchover", "db", "--to", "db-0", "--dry-run"],
    ] {
        let world = second_leads(true);
        world.lock().cluster("db").seeding.denied_clients = [1, 2].into();

        let run = played(&serve(&world, &Fates::default()).await, args, 5).await;
        let message = one_line(&run.stdout);
        assert!(
            message.contains("MDB812 db-1 and db-2 could not replicate from db-0"),
            "{message}"
        );
        assert!(
            message.contains("ERROR 1045") && !message.contains(REPLICATION_PASSWORD),
            "{message}"
        );
        assert_eq!(stands(&world), with(OLD, 1));
        assert!(!unfinished(&world));
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_login_that_fails_after_the_confirmation_does_not_stop_the_writes() {
    let world = second_leads(true);
    let shared = world.clone();
    let server = FakeApiServer::start(move |request| {
        if unfinished(&shared) {
            shared.lock().cluster("db").seeding.denied_clients = [1].into();
        }
        assert!(
            !shared
                .lock()
                .cluster("db")
                .as_replication()
                .has_no_writable_server()
        );
        shared.respond(request)
    })
    .await;

    let message = one_line(&played(&server, SWITCHOVER, 1).await.stderr);
    assert!(
        message.contains("ERROR 1045") && message.contains("db-1 accepts writes"),
        "{message}"
    );
    assert!(!unfinished(&world));
}

#[tokio::test]
async fn the_replicas_get_a_name_that_the_certificate_contains() {
    for args in [SWITCHOVER, &["failover", "db", "--to", "db-0", "-y"]] {
        let world = second_leads(true);
        world.lock().cluster("db").seeding.certified_domain = Some(".db.shop.svc");
        if args[0] == "failover" {
            world.lock().cluster("db").crash_loop(1);
        }

        let run = played(&serve(&world, &Fates::default()).await, args, 0).await;
        assert!(
            one_line(&run.stdout).contains("db-0 accepts writes."),
            "{}",
            run.stdout
        );
        let channel = world
            .lock()
            .cluster("db")
            .as_replication()
            .server(2)
            .channel
            .clone();
        assert_eq!(channel.unwrap().host.unwrap(), "db-0.db.shop.svc");
    }
}

#[tokio::test]
async fn a_certificate_without_a_usable_name_is_refused() {
    let world = second_leads(true);
    world.lock().cluster("db").seeding.certified_domain = Some(".example.org");

    let run = played(&serve(&world, &Fates::default()).await, SWITCHOVER, 5).await;
    assert!(
        one_line(&run.stdout).contains("subjectAltName"),
        "{}",
        run.stdout
    );
}

#[tokio::test]
async fn a_timeout_and_the_abort_after_it_say_which_server_accepts_writes() {
    let world = second_leads(true);
    world.lock().cluster("db").as_replication().lagging_replica = Some(LaggingReplica {
        ordinal: 2,
        error: None,
    });
    let server = serve(&world, &Fates::default()).await;

    let timed_out = run_until_timeout(&server, SWITCHOVER).await;
    assert!(
        one_line(&timed_out.stdout).contains("db-1 accepts writes."),
        "{}",
        timed_out.stdout
    );
    let aborted = played(&server, ABORT, 0).await;
    assert!(
        one_line(&aborted.stdout).contains("db-1 accepts writes."),
        "{}",
        aborted.stdout
    );
}
