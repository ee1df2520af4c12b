-- Plans a dump. Each line of the result begins with a tag, which dump.sh reads.
--   @selected          a JSON array of the databases, or NULL for all
--   @attempt           counts from 1
--   @drops_databases   whether loading the dump replaces each database as a whole
--   @is_quiet          whether it is known that no client writes
-- Keep the SQL of this folder plain: a WITH clause in a compound statement has crashed a server of 10.11.
SET SESSION time_zone = '+00:00', wsrep_sync_wait = IF(@@wsrep_on, 1, 0);
DELIMITER //
BEGIN NOT ATOMIC
  DECLARE short_text TEXT CHARACTER SET utf8mb4 DEFAULT 'REPLACE(REPLACE(QUOTE(BINARY #),0x0A,0x5C6E),0x0D,0x5C72)';
  DECLARE long_text TEXT CHARACTER SET utf8mb4 DEFAULT 'REGEXP_REPLACE(REGEXP_REPLACE(QUOTE(BINARY #),0x0A,0x5C5C6E),0x0D,0x5C5C72)';
  DECLARE began BIGINT;
  DECLARE quiet_checks, waited_checks INT DEFAULT 0;
  DECLARE is_locked BOOL DEFAULT TRUE;
  DECLARE has_routines, has_events, has_triggers, has_masks, is_recent, reads_history BOOL DEFAULT FALSE;
  DECLARE keeps_history BOOL DEFAULT EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES
    WHERE VARIABLE_NAME = 'SYSTEM_VERSIONING_INSERT_HISTORY');
  DECLARE km_path, label, ignored, arguments, used_database, unversioned LONGTEXT CHARACTER SET utf8mb4;
  DECLARE unversioned_count INT DEFAULT 0;

  -- The migration that has disturbed the last attempt gets ten minutes to end.
  WHILE @attempt > 1 AND quiet_checks < 10 AND waited_checks < 3000 DO
    DO SLEEP(0.2);
    SET waited_checks = waited_checks + 1, quiet_checks = IF(EXISTS (SELECT 1 FROM information_schema.PROCESSLIST
      WHERE INFO REGEXP '(?s)^(\\s|/\\*.*?\\*/)*(ALTER|OPTIMIZE|RENAME|DROP|TRUNCATE|CREATE)\\s'), 0, quiet_checks + 1);
  END WHILE;

  SET began = FLOOR(UNIX_TIMESTAMP(SYSDATE(3)) - 0.1), @unreadable = JSON_ARRAY(), ignored = '';
  EXECUTE IMMEDIATE @read_digest;
  SELECT CONCAT('session SET @planned_digest = ', @digest, ', @databases = ', QUOTE(@databases), ';');

  -- Tables without a snapshot come first. Small ones follow, so that few are left for a migration to change.
  -- A partition can be exchanged with another table unnoticed by that table, so partitioned ones come last.
  FOR item IN (
    SELECT CONVERT(db USING utf8mb4) AS db, CONVERT(name USING utf8mb4) AS name, MAX(kind) AS kind, MAX(engine) AS engine,
        MAX(created) AS created, MAX(counter) AS counter, MAX(is_partitioned) AS is_partitioned, MAX(is_open) AS is_open,
        MAX(engine) NOT IN ('InnoDB', 'ROCKSDB') AND MAX(kind) <> 'SEQUENCE' AS needs_lock, COUNT(place) AS column_count,
        MAX(is_masked) AS is_masked, MAX(period = 'ROW START' AND type = 'bigint') AS is_by_transaction,
        MAX(is_large) AS is_large, MAX(is_hidden) AS lists_columns, COUNT(literal) AS value_count,
        GROUP_CONCAT(IF(period IS NULL, NULL, col) ORDER BY period DESC) AS period_names,
        GROUP_CONCAT(IF(period IS NULL, NULL, CONCAT('QUOTE(t.', col, ')')) ORDER BY period DESC) AS period_literals,
        GROUP_CONCAT(IF(literal IS NULL, NULL, col) ORDER BY place) AS names,
        -- rows.sql replaces the marks around a column that may be read in pieces.
        GROUP_CONCAT(REPLACE(literal, '?', IF(is_large, CONCAT('\0<t.', col, '\0>'), CONCAT('t.', col))) ORDER BY place) AS literals,
        GROUP_CONCAT(IF(literal IS NULL, NULL, IF(is_large, CONCAT('LENGTH(t.', col, ')'), '0')) ORDER BY place) AS lengths,
        GROUP_CONCAT(IF(literal IS NOT NULL AND is_sized, CONCAT('+IFNULL(LENGTH(t.', col, '),0)'), NULL) SEPARATOR '') AS sizes
      FROM (
        SELECT BINARY TABLE_SCHEMA AS db, BINARY TABLE_NAME AS name, TABLE_TYPE AS kind, ENGINE AS engine,
            UNIX_TIMESTAMP(CREATE_TIME) AS created, AUTO_INCREMENT AS counter, DATA_LENGTH AS bytes,
            CREATE_OPTIONS LIKE '%partitioned%' AS is_partitioned, ROW_FORMAT IS NOT NULL AS is_open,
            NULL AS place, NULL AS col, NULL AS type, NULL AS period, NULL AS is_masked, NULL AS is_hidden, NULL AS is_large,
            NULL AS is_sized, NULL AS literal
          FROM information_schema.TABLES WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
        -- A table that cannot be opened shows its engine only if nothing else is asked.
        UNION ALL
        SELECT BINARY TABLE_SCHEMA, BINARY TABLE_NAME, NULL, ENGINE, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
          FROM information_schema.TABLES WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
        UNION ALL
        SELECT BINARY TABLE_SCHEMA, BINARY TABLE_NAME, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
            ORDINAL_POSITION, CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`'), DATA_TYPE,
            CASE GENERATION_EXPRESSION WHEN 'ROW START' THEN 'ROW START' WHEN 'ROW END' THEN 'ROW END' END,
            COLUMN_TYPE LIKE '%?%' OR COLUMN_DEFAULT LIKE '%?%', IS_GENERATED <> 'NEVER' OR EXTRA LIKE '%INVISIBLE%',
            DATA_TYPE REGEXP '^(medium|long)?(text|blob)$|geom|point$|linestring|polygon',
            DATA_TYPE REGEXP 'text|blob|char|binary|set|enum|vector|geom|point$|linestring|polygon',
            -- The SQL that prints a value as a literal, with ? for the value.
            CASE
              WHEN IS_GENERATED <> 'NEVER' THEN NULL
              -- The server prints six digits of a FLOAT, and all of a DOUBLE.
              WHEN DATA_TYPE = 'float' THEN "IFNULL(CAST(? AS DOUBLE),'NULL')"
              WHEN DATA_TYPE = 'bit' THEN "IFNULL(?+0,'NULL')"
              WHEN NUMERIC_PRECISION IS NOT NULL OR DATA_TYPE = 'year' THEN "IFNULL(?,'NULL')"
              WHEN DATA_TYPE REGEXP '^(date|time|inet|uuid)' THEN 'QUOTE(?)'
              WHEN IFNULL(CHARACTER_SET_NAME, 'binary') = 'binary' AND DATA_TYPE NOT IN ('enum', 'set')
                THEN "IF(LENGTH(?)=0,QUOTE(''),IFNULL(CONCAT('0x',HEX(?)),'NULL'))"
              ELSE CONCAT(
                CASE
                  WHEN DATA_TYPE IN ('enum', 'set') THEN IF(CHARACTER_SET_NAME = 'binary', "IF(?+0>=0,?+0,", "IF(?='',?+0,")
                  WHEN CHARACTER_SET_NAME REGEXP '^(utf8|latin1)' THEN '('
                  -- Not every character of other sets returns from Unicode as it was, and the pieces of a value must be of one kind.
                  ELSE CONCAT('IF(LENGTH(?) AND (@largest OR BINARY ?<>CONVERT(CONVERT(? USING utf8mb4) USING ', CHARACTER_SET_NAME, ")),CONCAT('0x',HEX(?)),")
                END,
                -- QUOTE leaves line ends as they are. The time of REPLACE grows with the square of the length.
                REPLACE(IF(DATA_TYPE LIKE '%text', CONCAT('IF(LENGTH(?)<4096,', short_text, ',', long_text, ')'), short_text),
                  '#', IF(CHARACTER_SET_NAME LIKE 'utf8%', '?', 'CONVERT(? USING utf8mb4)')), ')')
            END
          FROM information_schema.COLUMNS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))) AS parts
      GROUP BY parts.db, parts.name HAVING kind IS NOT NULL
      ORDER BY needs_lock DESC, is_partitioned, FLOOR(LOG(16, 1 + IFNULL(MAX(bytes), 0) DIV 4194304)), parts.db, parts.name)
  DO
    SET km_path = CONCAT('`', REPLACE(item.db, '`', '``'), '`.`', REPLACE(item.name, '`', '``'), '`'),
      label = REGEXP_REPLACE(CONCAT(item.db, '.', item.name), '[[:cntrl:]]', ' ');
    -- mariadb-dump ends at the first of these.
    IF item.kind = 'VIEW' AND item.column_count = 0 OR item.engine = 'MRG_MyISAM' AND NOT item.is_open THEN
      SELECT CONCAT('report missing the ', IF(item.kind = 'VIEW', 'view ', 'MERGE table '), label, ', which cannot be read');
      SELECT CONCAT('report unreadable ', JSON_ARRAY(item.db, item.name));
      SET @unreadable = JSON_ARRAY_APPEND(@unreadable, '$', km_path),
        ignored = CONCAT(ignored, '\n--ignore-table=', REPLACE(REPLACE(CONCAT(item.db, '.', item.name), '\\', '\\\\'), '\n', '\\n'));
    -- The rows of these engines are in other tables, or elsewhere.
    ELSEIF item.kind <> 'VIEW' AND IFNULL(item.engine, '') NOT IN ('MRG_MyISAM', 'FEDERATED', 'SPIDER', 'CONNECT', 'OQGRAPH', 'SPHINX', 'S3', 'VP') THEN
      SET has_masks = has_masks OR item.is_masked, is_recent = is_recent OR (item.created >= began AND NOT item.needs_lock) IS TRUE,
        reads_history = item.kind = 'SYSTEM VERSIONED' AND keeps_history AND item.is_by_transaction IS NOT TRUE;
      IF item.kind = 'SYSTEM VERSIONED' AND NOT reads_history THEN
        SET unversioned_count = unversioned_count + 1, unversioned = CONCAT_WS(', ', unversioned, IF(unversioned_count <= 30, label, NULL));
      END IF;
      SET @db = item.db, @name = item.name, @identity = NULL;
      IF item.needs_lock THEN
        EXECUTE IMMEDIATE @read_definition;
        -- A migration that waits for the lock would keep the reader out.
        SELECT CONCAT('hold SELECT HIGH_PRIORITY 1 FROM ', REPLACE(km_path, '\n', '\nhold '), ' LIMIT 0;');
        SELECT CONCAT('lock ', REPLACE(km_path, '\n', '\nlock '), ' READ,');
      ELSE
        SELECT 'step EXECUTE IMMEDIATE @release_locks;' FROM DUAL WHERE is_locked;
        SET is_locked = FALSE;
        IF item.is_partitioned THEN EXECUTE IMMEDIATE @read_partitions; END IF;
      END IF;
      SELECT CONCAT('step ', REPLACE(REPLACE(CONCAT(
        'SET @use=', QUOTE(IF(BINARY item.db <=> used_database, NULL, item.db)), ',@db=', QUOTE(item.db), ',@name=', QUOTE(item.name),
        ',@created=', QUOTE(item.created), ',@counter=', QUOTE(item.counter), ',@is_sequence=', item.kind = 'SEQUENCE',
        ',@planned_identity=', QUOTE(@identity), ',@reads_history=', reads_history,
        ',@value_count=', item.value_count + 2 * reads_history, ',@sizes=', QUOTE(IFNULL(item.sizes, '')),
        ',@names=', QUOTE(IF(reads_history, CONCAT_WS(',', item.names, IFNULL(item.period_names, 'row_start,row_end')), IF(item.lists_columns, item.names, NULL))),
        ',@period=', QUOTE(IF(reads_history, CONCAT(',', IFNULL(item.period_literals, 'QUOTE(t.row_start),QUOTE(t.row_end)')), '')),
        ',@literals=', QUOTE(item.literals), IF(item.is_large, CONCAT(',@lengths=', QUOTE(item.lengths)), ''),
        ';EXECUTE IMMEDIATE @print_table;'), '\n', '\\n'), '\r', '\\r'));
      SET used_database = item.db;
    END IF;
  END FOR;
  SELECT 'step EXECUTE IMMEDIATE @release_locks;' FROM DUAL WHERE is_locked;
  SELECT 'masked yes' FROM DUAL WHERE has_masks;
  SELECT 'recent yes' FROM DUAL WHERE is_recent AND NOT @is_quiet;
  SELECT CONCAT('report left out the history of ', unversioned, IF(unversioned_count > 30, CONCAT(' and ', unversioned_count - 30, ' more'), ''))
    FROM DUAL WHERE unversioned_count;
  SELECT CONCAT('report left out the folder ', REGEXP_REPLACE(SUBSTRING(SCHEMA_NAME, 10), '[[:cntrl:]]', ' '), ', which is not a database')
    FROM information_schema.SCHEMATA WHERE NOT @is_quiet AND SCHEMA_NAME RLIKE '^#mysql50#[^.]' AND SCHEMA_NAME <> '#mysql50#lost+found';

  SET has_routines = NOT EXISTS (SELECT 1 FROM information_schema.ROUTINES
      WHERE JSON_CONTAINS(@databases, JSON_QUOTE(ROUTINE_SCHEMA)) AND ROUTINE_DEFINITION IS NULL),
    has_triggers = EXISTS (SELECT 1 FROM information_schema.TRIGGERS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA)));
  SELECT 'report missing the routines, because the account may not read those of other definers' FROM DUAL WHERE NOT has_routines;
  IF @@event_scheduler <> 'DISABLED' THEN
    SET has_events = EXISTS (SELECT 1 FROM information_schema.EVENTS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_SCHEMA)));
  ELSE BEGIN
    DECLARE EXIT HANDLER FOR 1142 DO 0;
    SELECT CONCAT('report missing the events ', REGEXP_REPLACE(GROUP_CONCAT(db, '.', CONVERT(name USING utf8mb4) SEPARATOR ', ' LIMIT 30), '[[:cntrl:]]', ' '),
        ', which cannot be read with event_scheduler=DISABLED')
      FROM mysql.event WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db)) HAVING COUNT(*);
  END; END IF;

  SELECT CONCAT(ignored, '\n--databases\n--\n', GROUP_CONCAT(REPLACE(REPLACE(SCHEMA_NAME, '\\', '\\\\'), '\n', '\\n') ORDER BY BINARY SCHEMA_NAME SEPARATOR '\n')),
      COUNT(*) INTO arguments, @found
    FROM information_schema.SCHEMATA WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME));
  IF @found < JSON_LENGTH(@databases) THEN
    SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1049, MESSAGE_TEXT = 'a database to back up is gone';
  END IF;
  FOR item IN (SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA
    WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME)) ORDER BY BINARY SCHEMA_NAME)
  DO
    SET @db = item.name;
    SELECT CONCAT('report database {"name": ', JSON_QUOTE(@db), ', "tables": ', COUNT(*), ', "dataBytes": ', IFNULL(SUM(DATA_LENGTH), 0), '}')
      FROM information_schema.TABLES WHERE TABLE_SCHEMA = @db AND TABLE_TYPE <> 'VIEW';
  END FOR;
  -- Loading the dump must not drop the routines that it lacks.
  SELECT REPLACE(CONCAT('definitions --comments', IF(has_routines, CONCAT('\n--routines', IF(@drops_databases, '\n--add-drop-database', '')), ''), arguments),
    '\n', '\ndefinitions ') FROM DUAL WHERE @found;
  SELECT REPLACE(CONCAT('programs --skip-comments\n--no-create-info\n--no-create-db', IF(has_triggers, '\n--triggers', ''), IF(has_events, '\n--events', ''), arguments),
    '\n', '\nprograms ') FROM DUAL WHERE has_triggers OR has_events;
END //
DELIMITER ;
