-- All text of these files has one collation, whichever the server prefers.
/*M!110201 SET SESSION character_set_collations = '' */;

-- The statement @read_digest sets @digest to a checksum of all that is dumped, except the contents and definitions of tables,
-- @present to the databases that a backup of the whole server has, and @lists_routines to whether the server can list routines.
SET @read_digest = "BEGIN NOT ATOMIC
  SELECT CONCAT('[', IFNULL(GROUP_CONCAT(JSON_QUOTE(SCHEMA_NAME) ORDER BY BINARY SCHEMA_NAME), ''), ']') INTO @present
    FROM information_schema.SCHEMATA
    WHERE BINARY SCHEMA_NAME NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys', 'lost+found')
      AND LEFT(SCHEMA_NAME, 9) <> '#mysql50#' AND LEFT(SCHEMA_NAME, 16) <> 'kubectl_mariadb_';
  SET @databases = IFNULL(@selected, @present);
  SELECT SUM(km_part) INTO @digest FROM (
    SELECT CRC32(@databases) AS km_part
    UNION ALL SELECT CRC32(CONCAT_WS('|', SCHEMA_NAME, DEFAULT_COLLATION_NAME))
      FROM information_schema.SCHEMATA WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME))
    UNION ALL SELECT CRC32(CONCAT_WS('|', TABLE_SCHEMA, TABLE_NAME))
      FROM information_schema.TABLES WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
    UNION ALL SELECT CRC32(CONCAT_WS('|', TABLE_SCHEMA, TABLE_NAME, VIEW_DEFINITION, CHECK_OPTION, DEFINER, SECURITY_TYPE))
      FROM information_schema.VIEWS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
    UNION ALL SELECT CRC32(CONCAT_WS('|', TRIGGER_SCHEMA, TRIGGER_NAME, EVENT_OBJECT_TABLE, UNIX_TIMESTAMP(CREATED)))
      FROM information_schema.TRIGGERS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA))) AS km_parts;
  SET @lists_routines = FALSE;
  BEGIN
    -- The server does not use a mysql.proc that mariadb-upgrade has yet to convert. plan.sql reports one that cannot be read either.
    DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
      DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0;
      SELECT @digest + IFNULL(SUM(CRC32(CONCAT_WS('|', BINARY db, BINARY name, body, UNIX_TIMESTAMP(modified)))), 0)
        INTO @digest FROM mysql.proc WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db));
    END;
    SELECT @digest + IFNULL(SUM(CRC32(CONCAT_WS('|', ROUTINE_SCHEMA, ROUTINE_NAME, ROUTINE_DEFINITION, UNIX_TIMESTAMP(LAST_ALTERED)))), 0), TRUE
      INTO @digest, @lists_routines FROM information_schema.ROUTINES WHERE JSON_CONTAINS(@databases, JSON_QUOTE(ROUTINE_SCHEMA));
  END;
  IF @@event_scheduler <> 'DISABLED' THEN
    SELECT @digest + IFNULL(SUM(CRC32(CONCAT_WS('|', EVENT_SCHEMA, EVENT_NAME, EVENT_DEFINITION, STATUS, UNIX_TIMESTAMP(LAST_ALTERED)))), 0)
      INTO @digest FROM information_schema.EVENTS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_SCHEMA));
  END IF;
  IF @accounts <> 'none' THEN BEGIN
    -- accounts.sql reports it.
    DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0;
    SELECT @digest + SUM(km_part) INTO @digest FROM (
      SELECT CRC32(CONCAT(BINARY User, BINARY Host, BINARY Priv)) AS km_part FROM mysql.global_priv
      UNION ALL SELECT CRC32(CONCAT(User, Host, Role)) FROM mysql.roles_mapping
      UNION ALL SELECT CRC32(CONCAT(User, Host, Db, Table_name, Table_priv + 0, Column_priv + 0)) FROM mysql.tables_priv
      UNION ALL SELECT CRC32(CONCAT(User, Host, Db, BINARY Routine_name, Proc_priv + 0)) FROM mysql.procs_priv
      UNION ALL SELECT CRC32(CONCAT(GRANTEE, TABLE_SCHEMA, PRIVILEGE_TYPE)) FROM information_schema.SCHEMA_PRIVILEGES) AS km_parts;
  END; END IF;
END";

-- An exchange of a partition shows only in the ids that InnoDB has for @db.@name. Without PROCESS, any ALTER TABLE counts as one.
SET @read_partitions = "BEGIN NOT ATOMIC
  DECLARE EXIT HANDLER FOR 1227 SELECT VARIABLE_VALUE INTO @identity FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'COM_ALTER_TABLE';
  SELECT IFNULL(SUM(CRC32(CONCAT(TABLE_ID, NAME))), 0) INTO @identity FROM information_schema.INNODB_SYS_TABLES
    WHERE LOCATE(CONCAT(BINARY CONVERT(@db USING filename), '/', BINARY CONVERT(@name USING filename), '#P#'), BINARY NAME) = 1;
END";

-- TRUNCATE changes the creation time of a table that is read under a lock, and does no harm. So its definition is compared.
SET @read_definition = "SET @identity =
  (SELECT SUM(CRC32(CONCAT_WS('|', ORDINAL_POSITION, COLUMN_NAME, COLUMN_TYPE, COLLATION_NAME, IS_NULLABLE, COLUMN_DEFAULT)))
    FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = @db AND TABLE_NAME = @name) +
  (SELECT IFNULL(SUM(CRC32(CONCAT_WS('|', INDEX_NAME, SEQ_IN_INDEX, COLUMN_NAME, NON_UNIQUE))), 0)
    FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = @db AND TABLE_NAME = @name)";
