-- Plans the accounts of a dump, after plan.sql.
--   @accounts       'none', 'all', or 'related': those with a grant on the databases, or that define objects in them
--   @managed_users  a JSON array of the users that every server of this kind creates for itself
--   @extra_views    a JSON array of the quoted names of views that the dump has, and the server lacks
DELIMITER //
IF @accounts <> 'none' THEN BEGIN
  DECLARE km_absent_count INT DEFAULT 0;
  DECLARE km_absent_names LONGTEXT CHARACTER SET utf8mb4;
  DECLARE km_own, km_chosen, km_added LONGBLOB;
  DECLARE EXIT HANDLER FOR 1142 SELECT 'report left out the accounts, which only an administrator may read';
  DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
    GET DIAGNOSTICS CONDITION 1 @code = MYSQL_ERRNO;
    SELECT CONCAT('report missing the accounts, which cannot be read (error ', @code, ')');
  END;

  -- A set of accounts is a list such as ,HEX(user@host),…, in which a role has no host.
  SELECT CONCAT(',', IFNULL(GROUP_CONCAT(HEX(CONCAT(User, '@', Host))), ''), ',') INTO km_own FROM mysql.global_priv
    WHERE User NOT IN ('', 'root', 'mariadb.sys', 'healthcheck', 'debian-sys-maint', 'kubectl-mariadb')
      AND NOT (User = 'mysql' AND Host = 'localhost') AND NOT JSON_CONTAINS(@managed_users, JSON_QUOTE(User));
  SELECT CONCAT(',', IFNULL(GROUP_CONCAT(km_id), ''), ',') INTO km_chosen FROM (
      SELECT HEX(CONCAT(User, '@', Host)) AS km_id FROM mysql.global_priv WHERE @accounts = 'all' AND User <> 'PUBLIC'
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.db, information_schema.SCHEMATA
        WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME)) AND SCHEMA_NAME LIKE Db
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.tables_priv WHERE JSON_CONTAINS(@databases, JSON_QUOTE(Db))
      UNION SELECT HEX(CONCAT(User, '@', Host)) FROM mysql.procs_priv WHERE JSON_CONTAINS(@databases, JSON_QUOTE(Db))
      UNION SELECT HEX(definer) FROM mysql.proc WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db))
      UNION SELECT HEX(definer) FROM mysql.event WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db))
      UNION SELECT HEX(DEFINER) FROM information_schema.VIEWS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
      UNION SELECT HEX(DEFINER) FROM information_schema.TRIGGERS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA))) AS km_related
    WHERE LOCATE(CONCAT(',', km_id, ','), km_own);
  -- Those with access through a role, and then all their roles, without which their grants cannot be loaded.
  REPEAT
    SELECT GROUP_CONCAT(HEX(CONCAT(User, '@', Host))) INTO km_added FROM mysql.roles_mapping
      WHERE LOCATE(CONCAT(',', HEX(CONCAT(Role, '@')), ','), km_chosen) AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_own)
        AND NOT LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_chosen);
    SET km_chosen = CONCAT(km_chosen, IFNULL(CONCAT(km_added, ','), ''));
  UNTIL km_added IS NULL END REPEAT;
  REPEAT
    SELECT GROUP_CONCAT(HEX(CONCAT(Role, '@'))) INTO km_added FROM mysql.roles_mapping
      WHERE LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_chosen) AND NOT LOCATE(CONCAT(',', HEX(CONCAT(Role, '@')), ','), km_chosen);
    SET km_chosen = CONCAT(km_chosen, IFNULL(CONCAT(km_added, ','), ''));
  UNTIL km_added IS NULL END REPEAT;

  SELECT 'report left out the grants to PUBLIC' FROM DUAL WHERE LOCATE(CONCAT(',', HEX('PUBLIC@'), ','), km_chosen);
  -- 2 is INSERT: such an account may be that of an application.
  SELECT CONCAT('report left out the accounts ', REGEXP_REPLACE(GROUP_CONCAT(CONCAT_WS('@', User, NULLIF(Host, '')) ORDER BY User, Host SEPARATOR ', '),
      '[[:cntrl:]]', ' '), ', which have only global grants') FROM mysql.global_priv
    WHERE JSON_VALUE(Priv, '$.access') & 2 AND User <> 'PUBLIC' AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_own)
      AND NOT LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_chosen) HAVING COUNT(*);
  FOR km_account IN (
    SELECT CONCAT('`', REPLACE(User, '`', '``'), IF(Host = '', '', CONCAT('`@`', REPLACE(Host, '`', '``'))), '`') AS km_quoted,
        CONCAT_WS('@', User, NULLIF(Host, '')) AS km_name, Host = '' AS km_is_role
      FROM mysql.global_priv WHERE User <> 'PUBLIC' AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_chosen) ORDER BY User, Host)
  DO
    SELECT CONCAT('report account ', REGEXP_REPLACE(km_account.km_name, '[[:cntrl:]]', ' '));
    IF km_account.km_is_role THEN
      SELECT REPLACE(CONCAT('role CREATE ROLE IF NOT EXISTS ', km_account.km_quoted, ';'), '\n', '\nrole ');
    END IF;
    SELECT REPLACE(CONCAT('show ', IF(km_account.km_is_role, '', CONCAT('SHOW CREATE USER ', km_account.km_quoted, ';')), 'SHOW GRANTS FOR ', km_account.km_quoted, ';'), '\n', '\nshow ');
  END FOR;

  FOR km_object IN (
    SELECT DISTINCT Db AS km_db, km_name, km_is_table, CONCAT('`', REPLACE(Db, '`', '``'), '`.`', REPLACE(km_name, '`', '``'), '`') AS km_path FROM (
        SELECT User, Host, Db, Table_name AS km_name, TRUE AS km_is_table FROM mysql.tables_priv
        UNION ALL SELECT User, Host, Db, Routine_name, FALSE FROM mysql.procs_priv) AS km_grants
      WHERE User <> 'PUBLIC' AND LOCATE(CONCAT(',', HEX(CONCAT(User, '@', Host)), ','), km_chosen)
        AND Db NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1, 2)
  DO
    IF NOT JSON_CONTAINS(@databases, JSON_QUOTE(km_object.km_db)) OR JSON_CONTAINS(@unreadable, JSON_QUOTE(km_object.km_path))
      OR km_object.km_is_table AND NOT JSON_CONTAINS(@extra_views, JSON_QUOTE(km_object.km_path))
        AND NOT EXISTS (SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = km_object.km_db AND TABLE_NAME = km_object.km_name)
    THEN
      SELECT CONCAT('absent  ', REPLACE(km_object.km_path, '\n', ' '), ' TO ');
      SET km_absent_count = km_absent_count + 1,
        km_absent_names = CONCAT_WS(', ', km_absent_names, IF(km_absent_count <= 30, CONCAT(km_object.km_db, '.', km_object.km_name), NULL));
    END IF;
  END FOR;
  SELECT CONCAT('report left out the grants on ', REGEXP_REPLACE(km_absent_names, '[[:cntrl:]]', ' '),
    IF(km_absent_count > 30, CONCAT(' and ', km_absent_count - 30, ' more'), ''), ', which it does not contain') FROM DUAL WHERE km_absent_count;
END; END IF //
DELIMITER ;
