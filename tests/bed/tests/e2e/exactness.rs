//! What backups contain beside plain rows, and what they say about the rest.

use std::fs;

use anyhow::{Result, ensure};

use crate::copies::run;
use crate::operations::{says, told};
use crate::stage::Stage;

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
pub fn floats_and_accounts(stage: &Stage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, SETUP)?;
    let before = cluster.sql(0, CHECKSUM)?;

    let logical = run(stage, "backup create db -D geo --to geo")?;
    let is_described = ["ann@%, surveyor", "geo.place.v"].map(|text| says(&logical, text));
    ensure!(
        is_described == [true; 2] && !says(&logical, "unrelated"),
        "{}",
        told(&logical)
    );
    let verified = run(stage, "backup verify geo --level start")?;
    ensure!(
        verified.stderr.contains("geo.notes was not tested"),
        "{}",
        told(&verified)
    );

    let physical = run(stage, "backup create db --method physical --to all")?;
    ensure!(
        !says(&physical, "kubectl_mariadb_old"),
        "{}",
        told(&physical)
    );
    // Without its description, it is a file of another program.
    fs::remove_file(stage.folder.join("all.json"))?;
    cluster.sql(0, "DELETE FROM geo.place")?;
    run(stage, "restore db --from all --yes")?;

    let after = cluster.sql(0, CHECKSUM)?;
    ensure!(after == before, "{before} became {after}");
    cluster.sql(0, CLEANUP).map(drop)
}

/// Galera does not replicate the rows of a MyISAM table, and the backup is made on the last member.
pub fn unreplicated_rows(stage: &Stage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE old; CREATE TABLE old.t (id INT PRIMARY KEY) ENGINE=MyISAM; \
         INSERT INTO old.t VALUES (1), (2), (3)",
    )?;

    let lacking = run(stage, "backup create db -D old --to lacking -o json")?;
    let is_named = ["old.t has on db-0", "--from db-0"].map(|text| lacking.stdout.contains(text));
    ensure!(is_named == [true; 2], "{}", told(&lacking));

    let whole = run(stage, "backup create db -D old --to whole --from db-0")?;
    ensure!(!says(&whole, "does not replicate"), "{}", told(&whole));
    stage.cluster.sql(0, "DROP DATABASE old").map(drop)
}
