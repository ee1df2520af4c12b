//! SQL queries that travel together: which result each gets, and for how long.

use api::PodRef;
use api::sql::connection::SqlConnection;

use crate::support::world::client::SqlReply;
use crate::support::world::{SharedWorld, SimCluster, World};

fn world_with(replies: [(&str, SqlReply); 2]) -> SharedWorld {
    let world = World::with_clusters([SimCluster::galera("shop", "db", 1)]);
    for (statement, reply) in replies {
        world.lock().set_reply(statement, reply);
    }
    world
}

fn pod() -> PodRef {
    PodRef {
        namespace: "shop".into(),
        name: "db-0".into(),
        container: "mariadb".into(),
    }
}

fn one_row() -> SqlReply {
    SqlReply::rows(&["a"], &[&[Some("1")]])
}

#[tokio::test]
async fn a_result_serves_once_and_not_after_a_change() {
    let world = world_with([("SELECT a", one_row()), ("DELETE a", SqlReply::default())]);
    let server = world.serve().await;
    let api = server.connect().await;
    let mut connection = SqlConnection::open(&api, &pod()).await.unwrap();
    let count = || {
        let statements = &world.lock().statements;
        statements.iter().filter(|it| it.1 == "SELECT a").count()
    };

    connection.read_ahead(&["SELECT a"]).await.unwrap();
    connection.execute("SELECT a").await.unwrap();
    assert_eq!(count(), 1);
    connection.execute("SELECT a").await.unwrap();
    assert_eq!(count(), 2);

    connection.read_ahead(&["SELECT a"]).await.unwrap();
    connection.execute("DELETE a").await.unwrap();
    connection.execute("SELECT a").await.unwrap();
    assert_eq!(count(), 4);
}

#[tokio::test]
async fn a_query_that_fails_after_its_first_rows_has_failed() {
    let cut_short = SqlReply {
        warnings: vec![("Error", 1969, "max_statement_time exceeded")],
        ..one_row()
    };
    let world = world_with([("SELECT a", cut_short), ("SELECT b", one_row())]);
    let server = world.serve().await;
    let api = server.connect().await;
    let mut connection = SqlConnection::open_read_only(&api, &pod()).await.unwrap();

    connection
        .read_ahead(&["SELECT a", "SELECT b"])
        .await
        .unwrap();
    let error = connection.execute("SELECT a").await.unwrap_err();
    assert!(error.to_string().contains("max_statement_time"), "{error}");
    assert_eq!(connection.execute("SELECT b").await.unwrap().len(), 1);
}
