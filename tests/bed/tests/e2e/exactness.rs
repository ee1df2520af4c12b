//! What backups contain beside plain rows, and what they say about the rest.

use std::fs;

use anyhow::{Result, ensure};

use crate::copies::run_command_line;
use crate::documents::page::run_in_shell;
use crate::dumps;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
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

/// A logical backup names its accounts. A physical one is restored exactly as SQL.
pub fn floats_and_accounts(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(0, SETUP)?;
    let before = cluster.sql(0, CHECKSUM)?;

    let logical = run_command_line(stage, "backup create db -D geo --to geo")?;
    ensure!(
        stdout_contains(&logical, "ann@%, surveyor") && !stdout_contains(&logical, "unrelated"),
        "{}",
        describe_output(&logical)
    );
    let verified = run_expecting_exit(stage, &["backup", "verify", "geo", "--level", "start"], 3)?;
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

/// `backup extract` chooses without a server what `backup create` chooses on one.
pub fn extracted_database(stage: &TestStage) -> Result<()> {
    const ACCOUNTS: &str = "CREATE ROLE reader; CREATE ROLE sales; GRANT SELECT ON shop.orders TO reader; \
        GRANT SELECT ON crm.* TO sales; CREATE USER ana, seller, auditor, by_pattern, watcher; \
        GRANT reader TO ana; GRANT sales TO ana; GRANT sales TO seller; SET DEFAULT ROLE reader FOR ana; \
        GRANT SELECT, INSERT ON *.* TO auditor; GRANT PROCESS ON *.* TO watcher; GRANT INSERT ON `sh%`.* TO by_pattern; \
        GRANT SELECT (note) ON crm.notes TO by_pattern";
    const DROP_ACCOUNTS: &str =
        "DROP USER IF EXISTS ana, seller, auditor, by_pattern, watcher; DROP ROLE reader, sales";

    let cluster = &stage.cluster;
    dumps::reset(stage)?;
    cluster.sql(0, ACCOUNTS)?;
    run_command_line(stage, "backup create db --to whole.zst")?;
    run_command_line(stage, "backup create db -D shop --to made.sql")?;
    run_command_line(stage, "backup extract whole.zst -D shop --to cut.sql")?;

    let load = |file: &str| {
        dumps::drop_databases(stage)?;
        cluster.sql(0, DROP_ACCOUNTS)?;
        let client = "sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot --comments'";
        let loading = format!("kubectl exec -i db-0 -- {client} < {file}");
        run_in_shell(stage, &loading, &[0])?;

        let read = |name: &str| fs::read_to_string(stage.artifacts_folder.join(name));
        let description: serde_json::Value = serde_json::from_str(&read(&format!("{file}.json"))?)?;
        let is_of_account = |line: &&str| line.contains("GRANT ") || line.contains(" ROLE ");
        let grants = Vec::from_iter(read(file)?.lines().filter(is_of_account)).join("\n");
        let (accounts, omissions) = (&description["accounts"], &description["leftOut"]);
        let contents = dumps::contents(stage, 0)?;
        anyhow::Ok(format!("{accounts}\n{omissions}\n{grants}\n{contents}"))
    };
    let (made, cut) = (load("made.sql")?, load("cut.sql")?);
    ensure!(made == cut, "{made}\n\ndiffers from\n\n{cut}");
    ensure!(
        cut.contains("by_pattern") && !cut.contains("seller"),
        "{cut}"
    );

    dumps::drop_databases(stage)?;
    cluster.sql(0, DROP_ACCOUNTS).map(drop)
}

/// An account without `PROCESS` cannot read InnoDB's list of foreign keys.
pub fn orphans_of_a_limited_account(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE own; CREATE USER owner IDENTIFIED BY 'Green-Field-3'; GRANT ALL ON own.* TO owner; \
         CREATE TABLE own.parent (id INT PRIMARY KEY); CREATE TABLE own.child (id INT REFERENCES own.parent (id))",
    )?;
    run_command_line(stage, "backup create db -D own --to own.sql")?;
    stage.cluster.sql(
        0,
        "INSERT INTO own.parent VALUES (1); INSERT INTO own.child VALUES (1)",
    )?;
    let secret = "kubectl create secret generic owner --from-literal=password=Green-Field-3";
    run_in_shell(stage, secret, &[0])?;

    let restored = run_command_line(
        stage,
        "restore db --from own.sql --table own.parent --db-user owner --password-from secret/owner:password --yes",
    )?;
    ensure!(
        stdout_contains(&restored, "own.child was not restored, and 1 of"),
        "{}",
        describe_output(&restored)
    );
    stage
        .cluster
        .sql(0, "DROP DATABASE own; DROP USER owner")
        .map(drop)
}

/// Galera does not replicate the rows of a MyISAM table, and the backup is made on the last member.
pub fn unreplicated_rows(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE DATABASE old; CREATE TABLE old.t (id INT PRIMARY KEY) ENGINE=MyISAM; \
         INSERT INTO old.t VALUES (1), (2), (3)",
    )?;

    let lacking = run_expecting_exit(
        stage,
        &["backup", "create", "db", "-Dold", "--to=lacking", "-ojson"],
        3,
    )?;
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

/// The server's defaults cut no dump short, and a restore does not end the window of a backup.
pub fn limits_and_replayed_restore(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "CREATE DATABASE a; CREATE DATABASE b; \
         CREATE TABLE a.t (id INT PRIMARY KEY) SELECT seq id FROM a.seq_1_to_500; \
         CREATE TABLE b.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES a.t (id)); \
         CREATE TABLE b.plain (id INT PRIMARY KEY); CREATE VIEW b.v AS SELECT id FROM b.plain; \
         CREATE TRIGGER a.g BEFORE INSERT ON a.t FOR EACH ROW SET @n = 1; \
         CREATE TRIGGER b.g BEFORE INSERT ON b.child FOR EACH ROW SET @n = 1; \
         SET GLOBAL sql_select_limit = 2",
    )?;
    run_command_line(stage, "backup create db -D a --to one")?;
    run_command_line(stage, "backup create db -D a -D b --to both")?;
    cluster.sql(
        0,
        "SET GLOBAL sql_select_limit = DEFAULT; INSERT INTO a.t VALUES (600)",
    )?;

    run_command_line(stage, "restore db --from both --yes")?;
    run_command_line(stage, "restore db --from one --table a.t --yes")?;
    cluster.sql(0, "INSERT INTO a.t VALUES (501)")?;
    let time = cluster.sql(0, "SELECT DATE_FORMAT(UTC_TIMESTAMP(), '%Y-%m-%dT%TZ')")?;
    cluster.sql(0, "DO SLEEP(2); DELETE FROM a.t WHERE id > 0")?;
    run_command_line(
        stage,
        &format!("restore db --from one --to-time {time} --yes"),
    )?;

    let rows = cluster.sql(0, "SELECT CONCAT(COUNT(*), ' ', MAX(id)) FROM a.t")?;
    ensure!(rows == "501 501", "{rows}");
    cluster.sql(0, "DROP DATABASE b; DROP DATABASE a").map(drop)
}

/// The server shows each of these emojis as `?` in the definition of the table.
pub fn emojis_in_definitions(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.sql(
        0,
        "SET NAMES utf8mb4; CREATE DATABASE chat CHARSET utf8mb4 COLLATE utf8mb4_bin; USE chat; \
        CREATE TABLE used (vote ENUM('👍', '👎', 'it''s, why?') NOT NULL DEFAULT '👎', \
        `tags/*` SET('a', '🎉') DEFAULT 'a,🎉', mood VARCHAR(9) NOT NULL DEFAULT '[🙂]?'); \
        CREATE TABLE unused LIKE used; INSERT INTO used (vote) VALUES (1), (2), (3); \
        SET STATEMENT sql_mode = '' FOR CREATE TABLE equal (face ENUM('😀', '😢')) COLLATE utf8mb4_general_ci; INSERT INTO equal VALUES (2), (1)",
    )?;
    let read_values = |database: &str| {
        cluster.sql(0, &format!("USE {database}; BEGIN; INSERT INTO unused VALUES (); \
        SELECT HEX(face) FROM equal UNION ALL \
        SELECT HEX(CONCAT(vote, `tags/*`, mood)) FROM (SELECT * FROM used UNION ALL SELECT * FROM unused) AS t; ROLLBACK"))
    };
    let before = read_values("chat")?;
    ensure!(before.matches("F09F").count() == 13, "{before}");

    run_command_line(stage, "backup create db -D chat --to chat.sql")?;
    run_command_line(
        stage,
        "backup schedule db --name chat --cron @monthly --keep 1 --to pvc/chat --size 1Gi --yes",
    )?;
    for (backup, copy) in [("chat.sql", "of_file"), ("cronjob/chat", "of_job")] {
        run_command_line(
            stage,
            &format!("restore db --from {backup} -D chat --into {copy} --yes"),
        )?;
        let after = read_values(copy)?;
        ensure!(after == before, "in {backup}, {before} became {after}");
    }

    run_in_shell(
        stage,
        "kubectl exec db-0 -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb-dump -uroot --replace chat' > plain.sql",
        &[0],
    )?;
    run_command_line(
        stage,
        "backup extract plain.sql -D chat --to part.sql --image bed.local/mariadb:11.8",
    )?;
    for name in ["plain", "part"] {
        run_command_line(
            stage,
            &format!("restore db --from {name}.sql --into of_{name} --yes"),
        )?;
        cluster.sql(
            0,
            &format!(
                "SET sql_mode = STRICT_ALL_TABLES; CREATE INDEX mood ON of_{name}.used (mood)"
            ),
        )?;
        let after = read_values(&format!("of_{name}"))?;
        ensure!(
            after.lines().take(5).eq(before.lines().take(5)),
            "in {name}.sql, {before} became {after}"
        );
    }
    Ok(())
}
