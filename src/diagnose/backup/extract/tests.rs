use sql::dump::DumpReader;

use super::*;

fn extract_to_text(dump: &str, databases: &[&str]) -> (String, ExtractedAccounts) {
    let databases = Vec::from_iter(databases.iter().map(|name| (*name).to_owned()));
    let statements = DumpReader::from_text(dump).map(|it| it.map_err(io::Error::other));
    let mut out = Vec::new();
    let accounts = DatabaseExtractor::new(&databases).extract(statements, &mut out);
    let body = &out[HEADER.len()..out.len() - TRAILER.len()];
    (String::from_utf8(body.to_vec()).unwrap(), accounts.unwrap())
}

#[test]
fn only_the_statements_of_the_database_and_of_the_session_remain() {
    let dump = "SET NAMES utf8mb4;
/*!40000 DROP DATABASE IF EXISTS `crm`*/;
CREATE DATABASE `crm`;
USE `crm`;
CREATE TABLE `a` (`x` text);
/*!40000 DROP DATABASE IF EXISTS `shop`*/;
CREATE DATABASE `shop`;
USE `shop`;
CREATE TABLE `b` (`x` text);
USE `crm`;
LOCK TABLES `a` WRITE;
INSERT INTO `a` VALUES ('\nUSE `shop`;\n');
UNLOCK TABLES;
DROP TRIGGER IF EXISTS `shop`.`t`;
USE `shop`;
INSERT INTO `b` VALUES ('\nUSE `crm`;\n');
DO SETVAL(`s`, 5, 0);
ALTER DATABASE `crm` CHARACTER SET latin1;
DELIMITER //
CREATE TRIGGER SHOP.t BEFORE INSERT ON `b` FOR EACH ROW BEGIN DO 1; END -- note
//
";
    let expected = "SET NAMES utf8mb4;
/*!40000 DROP DATABASE IF EXISTS `shop`*/;
CREATE DATABASE `shop`;
USE `shop`;
CREATE TABLE `b` (`x` text);
DROP TRIGGER IF EXISTS `shop`.`t`;
USE `shop`;
INSERT INTO `b` VALUES ('\nUSE `crm`;\n');
DO SETVAL(`s`, 5, 0);
DELIMITER ;;
CREATE TRIGGER SHOP.t BEFORE INSERT ON `b` FOR EACH ROW BEGIN DO 1; END -- note
;;
DELIMITER ;
";
    assert_eq!(extract_to_text(dump, &["shop"]).0, expected);
}

const ACCOUNTS: &str = "USE `my_shop`;
CREATE DEFINER=`owner`@`%` VIEW `v` AS SELECT 1;
USE `crm`;
CREATE DEFINER=`stranger`@`%` VIEW `v` AS SELECT 1;
CREATE ROLE IF NOT EXISTS `reader`;
CREATE ROLE IF NOT EXISTS `senior`;
CREATE ROLE IF NOT EXISTS `sales`;
CREATE USER IF NOT EXISTS `owner`@`%`;
CREATE USER IF NOT EXISTS `stranger`@`%`;
CREATE USER IF NOT EXISTS `admin`@`%`;
CREATE USER IF NOT EXISTS `app`@`%`;
CREATE USER IF NOT EXISTS `ana`@`%`;
CREATE USER IF NOT EXISTS `seller`@`%`;
GRANT PROCESS ON *.* TO `stranger`@`%`;
GRANT PROXY ON `app`@`%` TO `stranger`@`%`;
GRANT SELECT, RELOAD ON *.* TO `admin`@`%`;
GRANT ALL PRIVILEGES ON `my\\_%`.* TO `app`@`%`;
GRANT EXECUTE ON PROCEDURE `crm`.`p` TO `app`@`%`;
GRANT SELECT ON `mysql`.`proc` TO `app`@`%`;
GRANT `senior` TO `ana`@`%`;
GRANT `sales` TO `ana`@`%`;
GRANT `sales` TO `seller`@`%`;
GRANT `reader` TO `senior`;
GRANT SELECT (`on`, `to`) ON `my_shop`.`v` TO `reader`;
GRANT SELECT ON `crm`.* TO `sales`;
";

#[test]
fn accounts_without_a_grant_on_the_database_are_left_out() {
    let (text, accounts) = extract_to_text(ACCOUNTS, &["my_shop"]);
    let names = Vec::from_iter(accounts.created.iter().map(Account::to_string));
    let related = "ana@% app@% owner@% reader sales senior";
    assert_eq!(names.join(" "), related);
    assert_eq!(accounts.absent_objects, ["crm.p".to_owned()].into());
    for absent in ["admin", "stranger", "seller", "`crm`.`p`"] {
        assert!(!text.contains(absent), "{absent} in {text}");
    }
    assert!(text.contains("`mysql`.`proc`"), "{text}");
}

#[test]
fn without_a_selection_all_statements_remain() {
    assert_eq!(extract_to_text(ACCOUNTS, &[]).0, ACCOUNTS);
}
