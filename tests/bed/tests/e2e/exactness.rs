//! What backups contain beside plain rows, and what they say about the rest.

use std::fs;

use anyhow::{Result, ensure};

use crate::copies::run_command_line;
use crate::operations::{describe_output, stdout_contains};
use crate::stage::TestStage;

const SETUP: &str = "CREATE DATABASE geo; CREATE DATABASE outside; CREATE DATABASE kubectl_mariadb_old; \
    CREATE TABLE outside.notes (id INT); CREATE VIEW geo.notes AS SELECT * FROM outside.notes; \
    CREATE TABLE geo.place (id INT PRIMARY KEY, v FLOAT, hidden FLOAT INVISIBLE, bits BIT(9)); \
    INSERT INTO geo.place (id, v, hidden, bits) VALUES (1, 52.520008, 3.402823466e38, 257), (2, 1234567, NULL, 0); \
    CREATE TRIGGER geo.doubling BEFORE INSERT ON geo.place FOR EACH ROW SET NEW.id = NEW.id * 2; \
    CREATE ROLE surveyor; GRANT SELECT ON geo.* TO surveyor; CREATE USER ann; GRANT surveyor TO ann; \
    CREATE USER unrelated";
const CLEANUP: &str = "DROP DATABASE geo; DROP DATABASE outside; DROP DATABASE kubectl_mariadb_old; \
    DROP ROLE surveyor; DROP USER ann, unrelated";
const CHECKSUM: &str = "CHECKSUM TABLE geo.place";

/// A logical backup names its accounts and its losses. A physical one is restored exactly as SQL.
pub fn floats_and_accounts(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, SETUP)?;
    let before = cluster.sql(0, CHECKSUM)?;

    let logical = run_command_line(stage, "backup create db -D geo --to geo")?;
    let is_described =
        ["ann@%, surveyor", "geo.place.v"].map(|text| stdout_contains(&logical, text));
    ensure!(
        is_described == [true; 2] && !stdout_contains(&logical, "unrelated"),
        "{}",
        describe_output(&logical)
    );
    let verified = run_command_line(stage, "backup verify geo --level start")?;
    ensure!(
        verified.stderr.contains("geo.notes was not tested"),
        "{}",
        describe_output(&verified)
    );

    let physical = run_command_line(stage, "backup create db --method physical --to all")?;
    ensure!(
        !stdout_contains(&physical, "kubectl_mariadb_old"),
        "{}",
        describe_output(&physical)
    );
    // Without its description, it is a file of another program.
    fs::remove_file(stage.artifacts_folder.join("all.json"))?;
    cluster.sql(0, "DELETE FROM geo.place")?;
    run_command_line(stage, "restore db --from all --yes")?;

    let after = cluster.sql(0, CHECKSUM)?;
    ensure!(after == before, "{before} became {after}");
    cluster.sql(0, CLEANUP).map(drop)
}

/// Galera does not replicate the rows of a MyISAM table, and the backup is made on the last member.
pub fn unreplicated_rows(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE old; CREATE TABLE old.t (id INT PRIMARY KEY) ENGINE=MyISAM; \
         INSERT INTO old.t VALUES (1), (2), (3)",
    )?;

    let lacking = run_command_line(stage, "backup create db -D old --to lacking -o json")?;
    let is_named = ["old.t has on db-0", "--from db-0"].map(|text| lacking.stdout.contains(text));
    ensure!(is_named == [true; 2], "{}", describe_output(&lacking));

    let whole = run_command_line(stage, "backup create db -D old --to whole --from db-0")?;
    ensure!(
        !stdout_contains(&whole, "does not replicate"),
        "{}",
        describe_output(&whole)
    );
    stage.cluster.sql(0, "DROP DATABASE old").map(drop)
}
