-- Plans a dump. Each line of the result begins with a tag, which plan.sh reads.
--   @selected          a JSON array of the databases, or NULL for all
--   @attempt           counts from 1
--   @read_first        the marks of the tables that have disturbed earlier attempts, as rows.sql makes them
--   @drops_databases   whether loading the dump replaces each database as a whole
--   @is_quiet          whether it is known that no client writes
--   @unparsed          the result of parsing.sql, or NULL before that has run
-- Keep the SQL of this folder plain: a WITH clause in a compound statement has crashed a server of 10.11.
SET SESSION time_zone = '+00:00', wsrep_sync_wait = IF(@@wsrep_on, 1, 0);
DELIMITER //
BEGIN NOT ATOMIC
  DECLARE km_short_text TEXT CHARACTER SET utf8mb4 DEFAULT 'REPLACE(REPLACE(QUOTE(BINARY #),0x0A,0x5C6E),0x0D,0x5C72)';
  DECLARE km_long_text TEXT CHARACTER SET utf8mb4 DEFAULT 'REGEXP_REPLACE(REGEXP_REPLACE(QUOTE(BINARY #),0x0A,0x5C5C6E),0x0D,0x5C5C72)';
  DECLARE km_began BIGINT;
  DECLARE km_quiet_checks, km_waited_checks INT DEFAULT 0;
  DECLARE km_is_locked BOOL DEFAULT TRUE;
  DECLARE km_has_routines, km_reads_text, km_has_programs, km_has_events, km_has_triggers, km_has_masks, km_is_recent, km_reads_history BOOL DEFAULT FALSE;
  DECLARE km_keeps_history BOOL DEFAULT EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES
    WHERE VARIABLE_NAME = 'SYSTEM_VERSIONING_INSERT_HISTORY');
  DECLARE km_path, km_label, km_ignored, km_arguments, km_used_database, km_unversioned LONGTEXT CHARACTER SET utf8mb4;
  DECLARE km_unversioned_count INT DEFAULT 0;

  -- The migration that has disturbed the last attempt gets ten minutes to end.
  WHILE @attempt > 1 AND km_quiet_checks < 10 AND km_waited_checks < 3000 DO
    DO SLEEP(0.2);
    SET km_waited_checks = km_waited_checks + 1, km_quiet_checks = IF(EXISTS (SELECT 1 FROM information_schema.PROCESSLIST
      WHERE INFO REGEXP '(?s)^(\\s|/\\*.*?\\*/)*(ALTER|OPTIMIZE|RENAME|DROP|CREATE)\\s(?!\\s*(OR\\s+REPLACE\\s+|/\\*!\\d+\\s+)?TEMPORARY\\s)'), 0, km_quiet_checks + 1);
  END WHILE;

  SET km_began = FLOOR(UNIX_TIMESTAMP(SYSDATE(3)) - 0.1), @unreadable = JSON_ARRAY(), @stored_views = JSON_ARRAY(), km_ignored = '',
    @unparsed = IFNULL(@unparsed, JSON_ARRAY());
  EXECUTE IMMEDIATE @read_digest;
  SELECT CONCAT('session SET @planned_digest = ', @digest, ', @databases = ', QUOTE(@databases), ', @lists_routines = ', @lists_routines, ';');

  -- mariadb-dump ends at a routine that the server cannot show, and omits the PATH of one. Then stored_text.sql prints them all.
  SET km_has_routines = TRUE, km_reads_text = NOT @lists_routines OR @unparsed REGEXP '"kind": "(function|procedure|package)';
  IF @lists_routines THEN
    SELECT COUNT(*) > 0, COUNT(*) = COUNT(ROUTINE_DEFINITION) INTO km_has_programs, km_has_routines
      FROM information_schema.ROUTINES WHERE JSON_CONTAINS(@databases, JSON_QUOTE(ROUTINE_SCHEMA));
    SELECT 'report missing the routines, because the account may not read those of other definers' FROM DUAL WHERE NOT km_has_routines;
  END IF;
  IF km_has_programs THEN BEGIN
    -- Only an administrator may read it, and only from 12.3 on.
    DECLARE EXIT HANDLER FOR 1054, 1142 DO 0;
    IF EXISTS (SELECT 1 FROM mysql.proc WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db)) AND `path` <> 'CURRENT_SCHEMA') THEN
      SET km_reads_text = TRUE;
    END IF;
  END; END IF;
  IF km_reads_text THEN BEGIN
    DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
      SET km_has_routines = FALSE, km_reads_text = FALSE;
      SELECT CONCAT('report missing the routines, which cannot be read', IF(@lists_routines, ' while one does not parse', ': run `kubectl mariadb repair`'));
    END;
    SELECT COUNT(*) INTO @count FROM mysql.proc;
  END; END IF;

  -- A small table that has disturbed an attempt is held from the snapshot on, and read at once: it may be emptied every second.
  -- Tables without a snapshot are held too. Small ones follow, so that few are left for a migration to change.
  -- A partition can be exchanged with another table unnoticed by that table, so partitioned ones come last.
  FOR km_item IN (
    SELECT CONVERT(km_db USING utf8mb4) AS km_db, CONVERT(km_name USING utf8mb4) AS km_name, MAX(km_kind) AS km_kind, MAX(km_engine) AS km_engine,
        MAX(km_created) AS km_created, MAX(km_counter) AS km_counter, MAX(km_is_partitioned) AS km_is_partitioned, MAX(km_is_open) AS km_is_open,
        MAX(km_engine) NOT IN ('InnoDB', 'ROCKSDB') AND MAX(km_kind) <> 'SEQUENCE' AS km_needs_lock, COUNT(km_place) AS km_column_count,
        LOCATE(CONCAT('<', HEX(CRC32(km_parts.km_name)), '>'), @read_first) > 0 AS km_has_disturbed,
        LOCATE(CONCAT('<', HEX(CRC32(km_parts.km_name)), '>'), @read_first) AND MAX(km_kind) <> 'SEQUENCE' AND IFNULL(MAX(km_bytes), 0) < 16777216
          AND MAX(km_is_partitioned) IS NOT TRUE AS km_is_first,
        MAX(km_is_masked) AS km_is_masked, MAX(km_period = 'ROW START' AND km_type = 'bigint') AS km_is_by_transaction,
        MAX(km_is_large) AS km_is_large, MAX(km_is_hidden) AS km_lists_columns, COUNT(km_literal) AS km_value_count,
        GROUP_CONCAT(IF(km_period IS NULL, NULL, km_col) ORDER BY km_period DESC) AS km_period_names,
        GROUP_CONCAT(IF(km_period IS NULL, NULL, CONCAT('QUOTE(km_t.', km_col, ')')) ORDER BY km_period DESC) AS km_period_literals,
        GROUP_CONCAT(IF(km_literal IS NULL, NULL, km_col) ORDER BY km_place) AS km_names,
        -- rows.sql replaces the marks around a column that may be read in pieces.
        GROUP_CONCAT(REPLACE(km_literal, '?', IF(km_is_large, CONCAT('\0<km_t.', km_col, '\0>'), CONCAT('km_t.', km_col))) ORDER BY km_place) AS km_literals,
        GROUP_CONCAT(IF(km_literal IS NULL, NULL, IF(km_is_large, CONCAT('LENGTH(km_t.', km_col, ')'), '0')) ORDER BY km_place) AS km_lengths,
        GROUP_CONCAT(IF(km_literal IS NOT NULL AND km_is_sized, CONCAT('+IFNULL(LENGTH(km_t.', km_col, '),0)'), NULL) SEPARATOR '') AS km_sizes
      FROM (
        SELECT BINARY TABLE_SCHEMA AS km_db, BINARY TABLE_NAME AS km_name, TABLE_TYPE AS km_kind, ENGINE AS km_engine,
            UNIX_TIMESTAMP(CREATE_TIME) AS km_created, AUTO_INCREMENT AS km_counter, DATA_LENGTH AS km_bytes,
            CREATE_OPTIONS LIKE '%partitioned%' AS km_is_partitioned, ROW_FORMAT IS NOT NULL AS km_is_open,
            NULL AS km_place, NULL AS km_col, NULL AS km_type, NULL AS km_period, NULL AS km_is_masked, NULL AS km_is_hidden, NULL AS km_is_large,
            NULL AS km_is_sized, NULL AS km_literal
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
            -- A type of a later version may be large.
            NUMERIC_PRECISION IS NULL AND DATA_TYPE NOT REGEXP '^(date|time|year|inet|uuid|tiny|(var)?(char|binary)$|set|enum|vector)',
            NUMERIC_PRECISION IS NULL AND DATA_TYPE NOT REGEXP '^(date|time|year|inet|uuid)',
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
                REPLACE(IF(DATA_TYPE NOT IN ('char', 'varchar', 'enum', 'set'), CONCAT('IF(LENGTH(?)<4096,', km_short_text, ',', km_long_text, ')'), km_short_text),
                  '#', IF(CHARACTER_SET_NAME LIKE 'utf8%', '?', 'CONVERT(? USING utf8mb4)')), ')')
            END
          FROM information_schema.COLUMNS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))) AS km_parts
      GROUP BY km_parts.km_db, km_parts.km_name HAVING km_kind IS NOT NULL
      ORDER BY km_is_first DESC, km_needs_lock DESC, km_has_disturbed DESC, km_is_partitioned,
        FLOOR(LOG(16, 1 + IFNULL(MAX(km_bytes), 0) DIV 4194304)), km_parts.km_db, km_parts.km_name)
  DO
    SET km_path = CONCAT('`', REPLACE(km_item.km_db, '`', '``'), '`.`', REPLACE(km_item.km_name, '`', '``'), '`'),
      km_label = REGEXP_REPLACE(CONCAT(km_item.km_db, '.', km_item.km_name), '[[:cntrl:]]', ' ');
    -- mariadb-dump ends at the first of these.
    IF km_item.km_kind = 'VIEW' AND km_item.km_column_count = 0 OR km_item.km_engine = 'MRG_MyISAM' AND NOT km_item.km_is_open THEN
      SET @lacks_functions = FALSE;
      IF NOT @lists_routines THEN BEGIN
        DECLARE EXIT HANDLER FOR 1558, 1805 SET @lacks_functions = TRUE;
        DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0;
        EXECUTE IMMEDIATE CONCAT('SELECT 1 INTO @count FROM ', km_path, ' LIMIT 0');
      END; END IF;
      -- Views that only lack their functions will load, if those do. Their stored text has ? for an emoji.
      IF @lacks_functions AND km_reads_text AND @unparsed NOT REGEXP '"kind": "(function|package)' AND NOT EXISTS (SELECT 1 FROM information_schema.VIEWS
        WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA)) AND IS_UPDATABLE = '' AND VIEW_DEFINITION LIKE '%?%')
      THEN
        SET @stored_views = JSON_ARRAY_APPEND(@stored_views, '$', km_path);
      ELSE
        SELECT CONCAT('report missing the ', IF(km_item.km_kind = 'VIEW', 'view ', 'MERGE table '), km_label, ', which cannot be read',
          IF(@lacks_functions, ': run `kubectl mariadb repair`', ''));
        SELECT CONCAT('report unreadable ', JSON_ARRAY(km_item.km_db, km_item.km_name));
        SET @unreadable = JSON_ARRAY_APPEND(@unreadable, '$', km_path);
      END IF;
      SET km_ignored = CONCAT(km_ignored, '\n--ignore-table=', REPLACE(REPLACE(CONCAT(km_item.km_db, '.', km_item.km_name), '\\', '\\\\'), '\n', '\\n'));
    -- The rows of these engines are in other tables, or elsewhere.
    ELSEIF km_item.km_kind <> 'VIEW' AND IFNULL(km_item.km_engine, '') NOT IN ('MRG_MyISAM', 'FEDERATED', 'SPIDER', 'CONNECT', 'OQGRAPH', 'SPHINX', 'S3', 'VP') THEN
      SET km_has_masks = km_has_masks OR km_item.km_is_masked,
        km_is_recent = km_is_recent OR (km_item.km_created >= km_began AND NOT km_item.km_needs_lock AND NOT km_item.km_is_first) IS TRUE,
        km_reads_history = km_item.km_kind = 'SYSTEM VERSIONED' AND km_keeps_history AND km_item.km_is_by_transaction IS NOT TRUE;
      IF km_item.km_kind = 'SYSTEM VERSIONED' AND NOT km_reads_history THEN
        SET km_unversioned_count = km_unversioned_count + 1, km_unversioned = CONCAT_WS(', ', km_unversioned, IF(km_unversioned_count <= 30, km_label, NULL));
      END IF;
      SET @db = km_item.km_db, @name = km_item.km_name, @identity = NULL;
      IF km_item.km_needs_lock OR km_item.km_is_first THEN
        EXECUTE IMMEDIATE @read_definition;
        -- A migration that waits for the lock would keep the reader out.
        SELECT CONCAT('hold SELECT HIGH_PRIORITY 1 FROM ', REPLACE(km_path, '\n', '\nhold '), ' LIMIT 0;');
        SELECT CONCAT('lock ', REPLACE(km_path, '\n', '\nlock '), ' READ,') FROM DUAL WHERE km_item.km_needs_lock;
      ELSE
        SELECT 'step EXECUTE IMMEDIATE @release_locks;' FROM DUAL WHERE km_is_locked;
        SET km_is_locked = FALSE;
        IF km_item.km_is_partitioned THEN EXECUTE IMMEDIATE @read_partitions; END IF;
      END IF;
      SELECT CONCAT('step ', REPLACE(REPLACE(CONCAT(
        'SET @use=', QUOTE(IF(BINARY km_item.km_db <=> km_used_database, NULL, km_item.km_db)), ',@db=', QUOTE(km_item.km_db), ',@name=', QUOTE(km_item.km_name),
        ',@created=', QUOTE(km_item.km_created), ',@counter=', QUOTE(km_item.km_counter), ',@is_sequence=', km_item.km_kind = 'SEQUENCE',
        ',@is_first=', km_item.km_is_first, ',@planned_identity=', QUOTE(@identity), ',@reads_history=', km_reads_history,
        ',@value_count=', km_item.km_value_count + 2 * km_reads_history, ',@sizes=', QUOTE(IFNULL(km_item.km_sizes, '')),
        ',@names=', QUOTE(IF(km_reads_history, CONCAT_WS(',', km_item.km_names, IFNULL(km_item.km_period_names, 'row_start,row_end')), IF(km_item.km_lists_columns, km_item.km_names, NULL))),
        ',@period=', QUOTE(IF(km_reads_history, CONCAT(',', IFNULL(km_item.km_period_literals, 'QUOTE(km_t.row_start),QUOTE(km_t.row_end)')), '')),
        ',@literals=', QUOTE(km_item.km_literals), IF(km_item.km_is_large, CONCAT(',@lengths=', QUOTE(km_item.km_lengths)), ''),
        ';EXECUTE IMMEDIATE @print_table;'), '\n', '\\n'), '\r', '\\r'));
      SET km_used_database = km_item.km_db;
    END IF;
  END FOR;
  SELECT 'step EXECUTE IMMEDIATE @release_locks;' FROM DUAL WHERE km_is_locked;
  SELECT 'masked yes' FROM DUAL WHERE km_has_masks;
  SELECT 'recent yes' FROM DUAL WHERE km_is_recent AND NOT @is_quiet;
  SELECT CONCAT('report left out the history of ', km_unversioned, IF(km_unversioned_count > 30, CONCAT(' and ', km_unversioned_count - 30, ' more'), ''))
    FROM DUAL WHERE km_unversioned_count;
  SELECT CONCAT('report left out the folder ', REGEXP_REPLACE(SUBSTRING(SCHEMA_NAME, 10), '[[:cntrl:]]', ' '), ', which is not a database')
    FROM information_schema.SCHEMATA WHERE NOT @is_quiet AND SCHEMA_NAME RLIKE '^#mysql50#[^.]' AND SCHEMA_NAME <> '#mysql50#lost+found';

  -- The server stores a view with the database of each table.
  SELECT CONCAT('report left out the database ', REGEXP_REPLACE(CONCAT(km_other, ', which ', MIN(km_user)), '[[:cntrl:]]', ' '), ' needs') FROM (
      SELECT SCHEMA_NAME AS km_other, CONCAT('the view ', TABLE_SCHEMA, '.', TABLE_NAME) AS km_user
        FROM information_schema.VIEWS, information_schema.SCHEMATA
        WHERE @accounts = 'related' AND JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
          AND VIEW_DEFINITION REGEXP CONCAT('(?-i)(from|join) \\(*`\\Q', REPLACE(SCHEMA_NAME, '`', '``'), '\\E`\\.`')
      UNION ALL SELECT UNIQUE_CONSTRAINT_SCHEMA, CONCAT('a foreign key of ', CONSTRAINT_SCHEMA, '.', TABLE_NAME)
        FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE @accounts = 'related' AND JSON_CONTAINS(@databases, JSON_QUOTE(CONSTRAINT_SCHEMA))) AS km_needs
    WHERE JSON_CONTAINS(@present, JSON_QUOTE(km_other)) AND NOT JSON_CONTAINS(@databases, JSON_QUOTE(km_other)) GROUP BY km_other;

  SET km_has_triggers = EXISTS (SELECT 1 FROM information_schema.TRIGGERS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA)));
  IF @@event_scheduler <> 'DISABLED' THEN
    SET km_has_events = EXISTS (SELECT 1 FROM information_schema.EVENTS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_SCHEMA)));
  ELSE BEGIN
    DECLARE EXIT HANDLER FOR 1142 DO 0;
    SELECT CONCAT('report missing the events ', REGEXP_REPLACE(GROUP_CONCAT(db, '.', CONVERT(name USING utf8mb4) SEPARATOR ', ' LIMIT 30), '[[:cntrl:]]', ' '),
        ', which cannot be read with event_scheduler=DISABLED')
      FROM mysql.event WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db)) HAVING COUNT(*);
  END; END IF;

  SELECT CONCAT(km_ignored, '\n--databases\n--\n', GROUP_CONCAT(REPLACE(REPLACE(SCHEMA_NAME, '\\', '\\\\'), '\n', '\\n') ORDER BY BINARY SCHEMA_NAME SEPARATOR '\n')),
      COUNT(*) INTO km_arguments, @found
    FROM information_schema.SCHEMATA WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME));
  IF @found < JSON_LENGTH(@databases) THEN
    SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1049, MESSAGE_TEXT = 'a database to back up is gone';
  END IF;
  FOR km_item IN (SELECT SCHEMA_NAME AS km_name FROM information_schema.SCHEMATA
    WHERE JSON_CONTAINS(@databases, JSON_QUOTE(SCHEMA_NAME)) ORDER BY BINARY SCHEMA_NAME)
  DO
    SET @db = km_item.km_name;
    SELECT CONCAT('report database {"name": ', JSON_QUOTE(@db), ', "tables": ', COUNT(*), ', "dataBytes": ', IFNULL(SUM(DATA_LENGTH), 0), '}')
      FROM information_schema.TABLES WHERE TABLE_SCHEMA = @db AND TABLE_TYPE <> 'VIEW';
  END FOR;
  -- Loading the dump must not drop the routines that it lacks.
  SET @first_pass = CONCAT('--comments', IF(km_has_routines AND @drops_databases, '\n--add-drop-database', ''));
  SELECT REPLACE(CONCAT('databases ', @first_pass, '\n--no-create-info', km_arguments), '\n', '\ndatabases ') FROM DUAL WHERE @found AND km_reads_text;
  SELECT REPLACE(CONCAT('definitions ', IF(km_reads_text, '--skip-comments\n--no-create-db', CONCAT(@first_pass, IF(km_has_routines, '\n--routines', ''))),
    km_arguments), '\n', '\ndefinitions ') FROM DUAL WHERE @found;
  SELECT CONCAT('views SET @stored_views = ', QUOTE(@stored_views), ';') FROM DUAL WHERE JSON_LENGTH(@stored_views);
  SELECT 'parse yes' FROM DUAL WHERE km_has_programs OR km_reads_text OR km_has_triggers OR km_has_events;

  -- The dump would not load with these. Each `mute` is an address of sed for a whole statement of mariadb-dump, followed by the last USE.
  FOR km_i IN 0 .. JSON_LENGTH(@unparsed) - 1 DO
    SET @kind = JSON_VALUE(@unparsed, CONCAT('$[', km_i, '].kind')), @db = JSON_VALUE(@unparsed, CONCAT('$[', km_i, '].database')),
      @name = JSON_VALUE(@unparsed, CONCAT('$[', km_i, '].name'));
    SELECT CONCAT('report missing the ', @kind, ' ', REGEXP_REPLACE(CONCAT(@db, '.', @name), '[[:cntrl:]]', ' '), ', which the server cannot parse',
      IF(km_reads_text OR @kind IN ('trigger', 'event'), ' (the file has it as a comment)', ''),
      ': run `kubectl mariadb ', IF(@lists_routines, 'doctor', 'repair'), '`');
    SET @db = REGEXP_REPLACE(REPLACE(@db, '`', '``'), '[][\\\\/.*^$[:cntrl:]]', '.'),
      @name = REGEXP_REPLACE(REPLACE(@name, '`', '``'), '[][\\\\/.*^$[:cntrl:]]', '.');
    SELECT CONCAT('mute /\\*!', IF(@kind = 'event', '50106', '50003'), ' [A-Za-z]*[[:space:]][[:space:]]*\\(IF NOT EXISTS \\)*\\([`"]*', @db, '[`"]*\\.\\)*[`"]*',
      @name, '[`"[:space:]].*\\nUSE `', @db, '`;$/') FROM DUAL WHERE @kind IN ('trigger', 'event');
  END FOR;
  SELECT REPLACE(CONCAT('programs --skip-comments\n--no-create-info\n--no-create-db', IF(km_has_triggers, '\n--triggers', ''), IF(km_has_events, '\n--events', ''), km_arguments),
    '\n', '\nprograms ') FROM DUAL WHERE km_has_triggers OR km_has_events;
END //
DELIMITER ;
