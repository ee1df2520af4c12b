-- Plans the accounts of a dump, after plan.sql.
--   @accounts       'none', 'all', or 'related': those that can use the databases, or define objects in them
--   @managed_users  a JSON array of the users that every server of this kind creates for itself
--   @extra_views    a JSON array of the quoted names of views that the dump has, and the server lacks
DELIMITER //
IF @accounts <> 'none' THEN BEGIN
  DECLARE absent_count INT DEFAULT 0;
  DECLARE absent_names LONGTEXT CHARACTER SET utf8mb4;
  DECLARE own, chosen, added LONGBLOB;
  DECLARE EXIT HANDLER FOR 1142 SELECT 'report left out the accounts, which only an administrator may read';
  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
    GET DIAGNOSTICS CONDITION 1 @code = MYSQL_ERRNO;
    SELECT CONCAT('report missing the accounts, which cannot be read (error ', @code, ')');
  END;

  -- A set of accounts is a list such as ,HEX(user@host),…, in which a role has no host.
  SELECT CONCAT(',', IFNULL(GROUP_CONCAT(HEX(CONCAT(User, '@', Host))), ''), ',') INTO own FROM mysql.global_priv
    WHERE User NOT IN ('', 'root', 'mariadb.sys', 'healthcheck', 'debian-sys-maint', 'kubectl-mariadb')
      AND NOT (User = 'mysql' AND Host = 'localhost') AND NOT JSON_CONTAINS(@managed_users, JSON_QUOTE(User));
  -- 3 is SELECT and INSERT.
  SELECT CONCAT(',', IFNULL(GROUP_CONCAT(id), ''), ',') INTO chosen FROM (
      SELECT HEX(CONCAT(User, '@', Host)) AS id FROM mysql.global_priv
        WHERE JSON_VALUE(Priv, '$.access') & 3 OR @accounts = 'all' AND User <> 'PUBLIC'
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.db, information_schema.SCHEMATA
        WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME)) AND SCHEMA_NAME LIKE Db
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.tables_priv WHERE JSON_CONTAINS(@databases, JSON_QUOTE(Db))
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.procs_priv WHERE JSON_CONTAINS(@databases, JSON_QUOTE(Db))
      UNION SELECT HEX(definer) FROM mysql.proc WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db))
      UNION SELECT HEX(definer) FROM mysql.event WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db))
      UNION SELECT HEX(DEFINER) FROM information_schema.VIEWS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
      UNION SELECT HEX(DEFINER) FROM information_schema.TRIGGERS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA))) AS related
    WHERE LOCATE(CONCAT(',', id, ','), own);
  -- Those with access through a role, and then all their roles, without which their grants cannot be loaded.
  REPEAT
    SELECT GROUP_CONCAT(HEX(CONCAT(User, '@', Host))) INTO added FROM mysql.roles_mapping
      WHERE LOCATE(CONCAT(',', HEX(CONCAT(Role, '@')), ','), chosen) AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), own)
        AND NOT LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), chosen);
    SET chosen = CONCAT(chosen, IFNULL(CONCAT(added, ','), ''));
  UNTIL added IS NULL END REPEAT;
  REPEAT
    SELECT GROUP_CONCAT(HEX(CONCAT(Role, '@'))) INTO added FROM mysql.roles_mapping
      WHERE LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), chosen) AND NOT LOCATE(CONCAT(',', HEX(CONCAT(Role, '@')), ','), chosen);
    SET chosen = CONCAT(chosen, IFNULL(CONCAT(added, ','), ''));
  UNTIL added IS NULL END REPEAT;

  SELECT 'report left out the grants to PUBLIC' FROM DUAL WHERE LOCATE(CONCAT(',', HEX('PUBLIC@'), ','), chosen);
  FOR account IN (
    SELECT CONCAT('`', REPLACE(User, '`', '``'), IF(Host = '', '', CONCAT('`@`', REPLACE(Host, '`', '``'))), '`') AS quoted,
        CONCAT_WS('@', User, NULLIF(Host, '')) AS name, Host = '' AS is_role
      FROM mysql.global_priv WHERE User <> 'PUBLIC' AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), chosen) ORDER BY User, Host)
  DO
    SELECT CONCAT('report account ', REGEXP_REPLACE(account.name, '[[:cntrl:]]', ' '));
    IF account.is_role THEN
      SELECT REPLACE(CONCAT('role CREATE ROLE IF NOT EXISTS ', account.quoted, ';'), '\n', '\nrole ');
    END IF;
    SELECT REPLACE(CONCAT('show ', IF(account.is_role, '', CONCAT('SHOW CREATE USER ', account.quoted, ';')), 'SHOW GRANTS FOR ', account.quoted, ';'), '\n', '\nshow ');
  END FOR;

  FOR object IN (
    SELECT DISTINCT Db AS db, name, is_table, CONCAT('`', REPLACE(Db, '`', '``'), '`.`', REPLACE(name, '`', '``'), '`') AS path FROM (
        SELECT User, Host, Db, Table_name AS name, TRUE AS is_table FROM mysql.tables_priv
        UNION ALL SELECT User, Host, Db, Routine_name, FALSE FROM mysql.procs_priv) AS grants
      WHERE User <> 'PUBLIC' AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), chosen)
        AND Db NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1, 2)
  DO
    IF NOT JSON_CONTAINS(@databases, JSON_QUOTE(object.db)) OR JSON_CONTAINS(@unreadable, JSON_QUOTE(object.path))
      OR object.is_table AND NOT JSON_CONTAINS(@extra_views, JSON_QUOTE(object.path))
        AND NOT EXISTS (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = object.db AND TABLE_NAME = object.name)
    THEN
      SELECT CONCAT('absent  ', REPLACE(object.path, '\n', ' '), ' TO ');
      SET absent_count = absent_count + 1,
        absent_names = CONCAT_WS(', ', absent_names, IF(absent_count <= 30, CONCAT(object.db, '.', object.name), NULL));
    END IF;
  END FOR;
  SELECT CONCAT('report left out the grants on ', REGEXP_REPLACE(absent_names, '[[:cntrl:]]', ' '),
    IF(absent_count > 30, CONCAT(' and ', absent_count - 30, ' more'), ''), ', which it does not contain') FROM DUAL WHERE absent_count;
END; END IF //
DELIMITER ;
