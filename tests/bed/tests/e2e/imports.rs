//! Dumps from other hosts: MySQL's collations, missing definers, a folder, and events.

use std::fs;

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;

use crate::doctor::{audit, findings, strings};
use crate::documents::page::run_in_shell;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const TABLES: &str = "CREATE DATABASE IF NOT EXISTS in_shop; USE in_shop; SET NAMES utf8mb4;
DROP TABLE IF EXISTS guests;
CREATE TABLE guests (id INT PRIMARY KEY, name VARCHAR(40) UNIQUE) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
INSERT INTO guests VALUES (1, 'Zoë'), (2, 'Zoë '), (3, 'COLLATE utf8mb4_0900_ai_ci');";

const PROGRAMS: &str = "CREATE DATABASE IF NOT EXISTS in_shop; USE in_shop;
/*!50003 SET character_set_client = utf8mb4, collation_connection = utf8mb4_0900_ai_ci */;
CREATE DEFINER=`admin`@`%` TRIGGER named BEFORE INSERT ON guests FOR EACH ROW SET NEW.name = CONCAT('guest ', NEW.id);
CREATE DEFINER=`admin`@`%` VIEW names AS SELECT GROUP_CONCAT(name ORDER BY id) AS list FROM guests;
CREATE FUNCTION id_of(a VARCHAR(40), b TEXT CHARSET utf8mb4) RETURNS INT READS SQL DATA RETURN (SELECT id FROM guests WHERE name = a OR name = b);
CREATE VIEW sizes AS SELECT id, IF(id > 3, 'big', 'small') AS size FROM guests;
CREATE DEFINER=`admin`@`%` EVENT arrival ON SCHEDULE EVERY 1 SECOND DO INSERT IGNORE guests (id) VALUES (9);";

fn follow_fix(stage: &TestStage, code: &str) -> Result<()> {
    let before = audit(stage)?;
    let finding = findings(&before, code).pop().context(code.to_owned())?;
    run_in_shell(stage, &strings(&finding["next"]).join(" && "), &[0])?;
    ensure!(findings(&audit(stage)?, code).is_empty(), "{code} stays");
    Ok(())
}

/// Requires a server that lacks the collations of MySQL 8.
pub fn mysql_folder(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let folder = stage.artifacts_folder.join("Dump 1");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("in_shop_guests.sql"), TABLES)?;
    fs::write(folder.join("in_shop_routines.sql"), PROGRAMS)?;

    cluster.sql(0, "CREATE DATABASE in_shop CHARACTER SET latin1")?;
    let refusal = run_in_shell(
        stage,
        "kubectl mariadb restore db --from 'Dump 1' -o json",
        &[5],
    )?;
    let refusal: serde_json::Value = serde_json::from_str(&refusal.stdout)?;
    ensure!(refusal["code"] == "MDB807", "{refusal}");
    run_in_shell(stage, &strings(&refusal["next"]).join(" && "), &[0])?;

    let list = cluster.sql(
        0,
        "INSERT in_shop.guests (id) VALUES (4); SELECT list FROM in_shop.names",
    )?;
    ensure!(
        list == "Zoë,Zoë ,COLLATE utf8mb4_0900_ai_ci,guest 4",
        "{list}"
    );
    let query = "SET NAMES utf8mb4; SELECT id + in_shop.id_of('😀', 'ZOE') FROM in_shop.sizes WHERE size = 'big'";
    ensure!(cluster.sql(0, query)? == "5");
    ensure!(findings(&audit(stage)?, "MDB573").is_empty());

    cluster.sql(0, "DROP USER in_shop_definer@localhost")?;
    follow_fix(stage, "MDB573")?;
    follow_fix(stage, "MDB574")?;
    wait_until("the event runs", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            cluster
                .sql(0, "SELECT list FROM in_shop.names")?
                .ends_with("guest 9")
        );
        Ok(())
    })?;
    cluster
        .sql(
            0,
            "DROP DATABASE in_shop; DROP USER in_shop_definer@localhost",
        )
        .map(drop)
}

/// Programs with text variables, a trigger that spells its table differently, and numbered keys.
const OF_ANOTHER_SERVER: &str = "SET NAMES utf8mb4, foreign_key_checks = 0;
CREATE TABLE Guests (id INT PRIMARY KEY, name VARCHAR(40)) CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_520_ci;
INSERT INTO Guests VALUES (1, 'Zoe');
CREATE TABLE seen (name VARCHAR(40), guest INT, CONSTRAINT `1` FOREIGN KEY (guest) REFERENCES Guests (id)) CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_520_ci;
CREATE TABLE rooms (guest INT, CONSTRAINT `1` FOREIGN KEY (guest) REFERENCES Guests (id)) CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_520_ci;
DELIMITER ;;
CREATE TRIGGER noted AFTER INSERT ON guests FOR EACH ROW BEGIN
  DECLARE tidy VARCHAR(40) DEFAULT TRIM(NEW.name);
  DELETE FROM Seen WHERE name = tidy;
  INSERT INTO seen VALUES (tidy, NEW.id);
END;;
CREATE PROCEDURE find_guest(wanted VARCHAR(40)) SELECT id FROM Guests WHERE name = wanted;;
DELIMITER ;
";

const REJECTED: &str = "CREATE TABLE odd (id INT) ENGINE=ndbcluster;
CREATE VIEW of_odd AS SELECT id FROM odd;
CREATE TABLE late (id INT PRIMARY KEY, tags JSON, KEY ((CAST(tags AS CHAR(9) ARRAY))));
";

pub fn objects_work(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let restore = |text: &str, exit| {
        fs::write(stage.artifacts_folder.join("other.sql"), text)?;
        let command = "kubectl mariadb restore db --from other.sql --into in_hotel";
        let output = run_in_shell(stage, command, &[exit])?;
        Ok::<_, anyhow::Error>(output.stdout + &output.stderr)
    };
    cluster.sql(0, "CREATE DATABASE in_hotel COLLATE utf8mb4_general_ci")?;

    let said = restore(&format!("{OF_ANOTHER_SERVER}{REJECTED}"), 1)?;
    for part in [
        "2 definitions",
        "table odd",
        "line 14",
        "table late",
        "line 16",
    ] {
        ensure!(said.contains(part), "no {part} in {said}");
    }
    ensure!(cluster.sql(0, "SHOW TABLES FROM in_hotel")?.is_empty());

    restore(OF_ANOTHER_SERVER, 0)?;
    let usage = "USE in_hotel; INSERT Guests VALUES (2, ' Ann'); SELECT name FROM seen; CALL find_guest('zoe')";
    ensure!(cluster.sql(0, usage)? == "Ann\n1");
    for table in ["seen", "rooms"] {
        ensure!(
            cluster
                .sql(0, &format!("INSERT in_hotel.{table} (guest) VALUES (9)"))
                .is_err()
        );
    }
    ensure!(findings(&audit(stage)?, "MDB575").is_empty());

    let create = "CREATE OR REPLACE PROCEDURE in_hotel.p(wanted TEXT) SELECT 1 FROM Guests WHERE name = wanted";
    cluster.sql(
        0,
        &format!("ALTER DATABASE in_hotel COLLATE utf8mb4_general_ci; {create}"),
    )?;
    ensure!(cluster.sql(0, "CALL in_hotel.p('a')").is_err());
    let before = audit(stage)?;
    let finding = findings(&before, "MDB575").pop().context("no MDB575")?;
    run_in_shell(stage, &strings(&finding["next"]).join(" && "), &[0])?;
    cluster.sql(0, &format!("{create}; CALL in_hotel.p('a')"))?;
    ensure!(findings(&audit(stage)?, "MDB575").is_empty());
    cluster.sql(0, "DROP DATABASE in_hotel").map(drop)
}

const INDEXED_TABLES: &str = "CREATE DATABASE in_indexes; USE in_indexes;
CREATE TABLE parents (id INT PRIMARY KEY, code INT, note TEXT, KEY (code));
CREATE TABLE children (id SERIAL, parent INT, code INT, note TEXT, KEY `a, b` (note(200), code DESC) COMMENT 'it''s ö',
  FOREIGN KEY (parent) REFERENCES parents (id) ON DELETE CASCADE, FOREIGN KEY (code) REFERENCES parents (code));
CREATE TABLE counted (id INT AUTO_INCREMENT, note TEXT, KEY (id));
CREATE TABLE searched (id INT PRIMARY KEY, code INT, note TEXT, KEY (code), FULLTEXT (note));
INSERT parents SELECT seq, seq, REPEAT('p', 250) FROM seq_1_to_20000;
INSERT children SELECT id, id, id, note FROM parents;
INSERT counted SELECT id, note FROM parents;
INSERT searched SELECT * FROM parents";

/// `counted` and `searched` cannot do without their indexes during the load.
pub fn indexes_are_built_last(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let describe = || {
        let tables = ["parents", "children", "counted", "searched"];
        let queries = tables
            .map(|it| format!("SHOW CREATE TABLE {it}; CHECKSUM TABLE {it}; CHECK TABLE {it}"));
        cluster.sql(0, &format!("USE in_indexes; {}", queries.join("; ")))
    };
    let restore = || {
        cluster.sql(0, "DROP DATABASE in_indexes; TRUNCATE mysql.general_log")?;
        let command = "kubectl mariadb restore db --from indexed.sql";
        let said = run_in_shell(stage, command, &[0])?.stderr;
        let built = "SELECT COUNT(*) FROM mysql.general_log WHERE argument LIKE 'SET STATEMENT%children` ADD KEY%'";
        ensure!(cluster.sql(0, built)? == "1", "{said}");
        Ok(said)
    };
    cluster.sql(0, INDEXED_TABLES)?;
    let before = describe()?;
    let backup = "kubectl mariadb backup create db -D in_indexes --to indexed.sql";
    run_in_shell(stage, backup, &[0])?;
    cluster.sql(0, "SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1")?;

    let said = restore()?;
    ensure!(!said.contains("loading again"), "{said}");
    ensure!(describe()? == before);
    let cascade = "USE in_indexes; BEGIN; UPDATE children SET code = 2 WHERE id = 1; \
        DELETE FROM parents WHERE id = 1; SELECT COUNT(*) FROM children; ROLLBACK";
    ensure!(cluster.sql(0, cascade)? == "19999");

    // The server cannot sort in a folder to which it may not write.
    let in_pod =
        |command| run_in_shell(stage, &format!("kubectl exec deploy/db -- {command}"), &[0]);
    in_pod("mkdir -m 777 /tmp/sort")?;
    cluster.sql(0, "SET GLOBAL innodb_tmpdir = '/tmp/sort'")?;
    in_pod("chmod 555 /tmp/sort")?;
    let said = restore()?;
    ensure!(said.contains("loading again"), "{said}");
    ensure!(describe()? == before);
    Ok(())
}
