//! No result of the plugin depends on a default of the server.

use anyhow::{Result, ensure};

use crate::operations::run_expecting_exit;
use crate::stage::TestStage;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const RESTRICTIVE_DEFAULTS: [(&str, &str); 6] = [
    ("sql_mode", "'ANSI,ONLY_FULL_GROUP_BY,NO_BACKSLASH_ESCAPES'"),
    ("autocommit", "0"),
    ("sql_safe_updates", "1"),
    ("sql_select_limit", "1"),
    ("sql_quote_show_create", "0"),
    ("group_concat_max_len", "16"),
];

/// A table has the name of its database, and one of its columns the name of another table.
const CREATE_BLOG: &str = "CREATE DATABASE blog; USE blog;
    CREATE TABLE author (id INT PRIMARY KEY, name TEXT);
    CREATE TABLE blog (id INT PRIMARY KEY, author INT, `order` INT);
    INSERT INTO author VALUES (1, 'a\\\\b'), (2, 'c'); INSERT INTO blog VALUES (1, 1, 1), (2, 2, 2);
    CREATE VIEW posts AS SELECT blog.id, author.name FROM blog JOIN author ON author.id = blog.author;
    CREATE USER editor IDENTIFIED BY 'x'; GRANT SELECT ON blog.* TO editor;";
const READ_BLOG: &str = "SELECT * FROM blog.posts ORDER BY id; SHOW GRANTS FOR editor";

pub fn restrictive(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let run =
        |args: &[&str]| run_expecting_exit(stage, &[args, &[LONG_POD_TIMEOUT_FLAG]].concat(), 0);
    cluster.sql(0, CREATE_BLOG)?;
    let before = cluster.sql(0, READ_BLOG)?;

    let mut reset = String::new();
    for (name, value) in RESTRICTIVE_DEFAULTS {
        let original = cluster.sql(0, &format!("SELECT @@{name}; SET GLOBAL {name} = {value}"))?;
        let quote = if value.starts_with('\'') { "'" } else { "" };
        reset += &format!("SET GLOBAL {name} = {quote}{original}{quote};");
    }

    run(&["status", "db"])?;
    run(&["backup", "create", "db", "--to", "all.sql"])?;
    let written = run(&[
        "sql",
        "db",
        "--write",
        "-e",
        "DROP USER editor; TRUNCATE blog.author",
    ])?;
    ensure!(
        written.stderr.contains("autocommit is off"),
        "{}",
        written.stderr
    );
    run(&["restore", "db", "--from", "all.sql", "--accounts", "--yes"])?;

    cluster.sql(0, &reset)?;
    let after = cluster.sql(0, READ_BLOG)?;
    ensure!(after == before, "{before}\nhas become\n{after}");
    cluster
        .sql(0, "DROP DATABASE blog; DROP USER editor")
        .map(drop)
}
