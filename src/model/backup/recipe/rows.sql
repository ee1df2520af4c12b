-- Begins the snapshot, and defines the statements that the steps of plan.sql execute.
-- The first line has the id of this session, whether it holds each table to the end and, with @has_position, its place in the binary log.
-- Statements that last begin like those of mariadb-dump, by which `status`, `kill` and other programs know a backup.
-- A value is cut into pieces of @piece_size, so that neither side holds more than one copy of it.
-- An error names the tables that have disturbed the dump by marks such as <1A2B3C4D>, the CRC32 of their names.
SET SESSION time_zone = '+00:00', net_write_timeout = 86400, lock_wait_timeout = 1, sql_buffer_result = 0, join_cache_level = 0,
  system_versioning_asof = DEFAULT, @is_locked = TRUE, @marks = '',
  @piece_size = LEAST(1048576, GREATEST(131072, @@max_allowed_packet DIV 16));
SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;

SET @release_locks = "BEGIN NOT ATOMIC
  IF @lock_holder AND @@wsrep_on THEN
    -- On Galera, KILL commits. So the watcher ends the holder.
    IF NOT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = @lock_holder) THEN
      SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1094, MESSAGE_TEXT = 'the locks have been lost';
    END IF;
    SET @waits = 0;
    WHILE EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = @lock_holder) DO
      IF (@waits := @waits + 1) > 200 THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'the locks were not released'; END IF;
      EXECUTE IMMEDIATE 'DO /* release */ SLEEP(0.05)';
    END WHILE;
  ELSEIF @lock_holder THEN KILL @lock_holder; END IF;
  SET SESSION lock_wait_timeout = 60, @is_locked = FALSE;
  ROLLBACK TO SAVEPOINT km_before_table;
END";

SET @print_table = "BEGIN NOT ATOMIC
  DECLARE km_quoted, km_source, km_size, km_head, km_last_piece, km_numbers, km_variables LONGTEXT CHARACTER SET utf8mb4;
  DECLARE km_created, km_counter DECIMAL(20);
  -- Beyond max_allowed_packet, a function gives NULL and this warning.
  DECLARE EXIT HANDLER FOR 1301 SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1301, MESSAGE_TEXT = 'max_allowed_packet is too small for a dump';
  -- The dump has failed. The remaining steps only find out which other tables have changed.
  DECLARE EXIT HANDLER FOR 1412
    SET @changed_table = CONCAT(@db, '.', @name), @marks = CONCAT('<', HEX(CRC32(@name)), '>'), @print_table = @test_table;
  SET km_quoted = CONCAT('`', REPLACE(@name, '`', '``'), '`'),
    km_source = CONCAT(' FROM `', REPLACE(@db, '`', '``'), '`.', km_quoted, IF(@reads_history, ' FOR SYSTEM_TIME ALL', ''), ' AS km_t'),
    km_size = CONCAT(12 * @value_count, @sizes),
    km_head = CONCAT('SELECT /*!40001 SQL_NO_CACHE */ HIGH_PRIORITY /* ', IF(@is_first, '', HEX(@name)), ' */ '),
    @insert = BINARY CONCAT(';\nINSERT INTO ', km_quoted, IFNULL(CONCAT(' (', @names, ')'), ''), ' VALUES\n('),
    @batch = @piece_size, @size = 0, @largest = 0;

  -- From here until the rollback, the definition cannot change.
  EXECUTE IMMEDIATE CONCAT(km_head, '1', km_source, ' LIMIT 0');
  SELECT UNIX_TIMESTAMP(MAX(CREATE_TIME)), MAX(AUTO_INCREMENT) INTO km_created, km_counter
    FROM information_schema.TABLES WHERE TABLE_SCHEMA = @db AND TABLE_NAME = @name;
  IF @planned_identity IS NOT NULL THEN EXECUTE IMMEDIATE IF(@is_locked, @read_definition, @read_partitions); END IF;
  IF NOT (@is_locked OR km_created <=> @created) OR @identity <> @planned_identity THEN
    SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1412;
  END IF;

  SELECT CONCAT(IFNULL(CONCAT('USE `', REPLACE(@use, '`', '``'), '`;\n'), ''),
    IF(km_counter > @counter, CONCAT('ALTER TABLE ', km_quoted, ' AUTO_INCREMENT=', km_counter, ';\n'), ''),
    IF(@reads_history, '/*!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history, @@session.system_versioning_insert_history=1 */;\n', ''),
    IF(@is_sequence, '', CONCAT('/*!40000 ALTER TABLE ', km_quoted, ' DISABLE KEYS */')));
  IF @is_sequence THEN
    EXECUTE IMMEDIATE CONCAT(km_head, 'CONCAT(?, next_not_cached_value, '', 0, '', cycle_count, '');'')', km_source) USING CONCAT('DO SETVAL(', km_quoted, ', ');
  ELSE
    EXECUTE IMMEDIATE CONCAT(km_head, 'CONCAT(IF((@batch := @batch + @size) <= @piece_size, '',('', IF(@batch := @size, @insert, '''')),',
      'CONCAT_WS('','',', REPLACE(REPLACE(@literals, '\\0<', ''), '\\0>', ''), @period, '), '')'')', km_source,
      ' WHERE (@size := ', km_size, ') <= @piece_size OR (@largest := GREATEST(@largest, @size)) < 0');
    IF @largest THEN
      -- Each of the rows that were too large is joined with the pieces of its columns, and then with its INSERT. The pieces go into
      -- variables, so that no statement exceeds max_allowed_packet. Beyond that, CONCAT gives NULL: the subquery makes it an error.
      SET km_last_piece = CONCAT('(IFNULL(ELT(km_c.km_n + 1, ', @lengths, '), 0) DIV @piece_size)'), km_numbers = 'SELECT 0 AS km_n';
      FOR km_n IN 1 .. GREATEST(@value_count, @largest DIV @piece_size) DO
        SET km_numbers = CONCAT(km_numbers, ' UNION ALL SELECT ', km_n),
          km_variables = CONCAT_WS(',', km_variables, IF(km_n <= @value_count, CONCAT('@kubectl_mariadb_column', km_n - 1), NULL));
      END FOR;
      EXECUTE IMMEDIATE CONCAT(km_head, 'IF(km_c.km_n = @value_count, CONCAT(@insert, ''', km_variables, ')''),
        CONCAT(BINARY '';\\nSET @kubectl_mariadb_column'', km_c.km_n, '' = '', IF(km_p.km_n, CONCAT(''IFNULL(CONCAT(@kubectl_mariadb_column'', km_c.km_n, '', ''), ''''),',
        'ELT(km_c.km_n + 1, ', REPLACE(REPLACE(@literals, '\\0<', 'SUBSTRING('), '\\0>', ',km_p.km_n*@piece_size+1,@piece_size)'), @period,
        '), IF(km_p.km_n, ''), (SELECT 1 UNION SELECT 2))'', '''')))',
        km_source, ' STRAIGHT_JOIN (', km_numbers, ') AS km_c STRAIGHT_JOIN (', km_numbers, ') AS km_p
        WHERE ', km_size, ' > @piece_size AND km_c.km_n <= @value_count AND km_p.km_n <= ', km_last_piece);
    END IF;
    SELECT CONCAT(';\n/*!40000 ALTER TABLE ', km_quoted, ' ENABLE KEYS */;',
      IF(@reads_history, '\n/*!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;', ''));
  END IF;
  IF NOT @is_locked THEN ROLLBACK TO SAVEPOINT km_before_table; END IF;
END";

SET @test_table = "BEGIN NOT ATOMIC
  DECLARE EXIT HANDLER FOR 1412 SET @marks = CONCAT(@marks, IF(LENGTH(@marks) < 300, CONCAT('<', HEX(CRC32(@name)), '>'), ''));
  DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0;
  ROLLBACK TO SAVEPOINT km_before_table;
  EXECUTE IMMEDIATE CONCAT('SELECT 1 INTO @found FROM `', REPLACE(@db, '`', '``'), '`.`', REPLACE(@name, '`', '``'), '` LIMIT 1');
END";

SET @check_digest = "BEGIN NOT ATOMIC
  EXECUTE IMMEDIATE @read_digest;
  IF @digest <> @planned_digest THEN
    SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1412, MESSAGE_TEXT = 'a table, a stored program or an account was created, changed or dropped';
  END IF;
END";

SET @check_tables = "IF @marks <> '' THEN
  SET @message = CONCAT('the table ', @changed_table, ' was emptied or altered during the dump ', @marks);
  SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1412, MESSAGE_TEXT = @message;
END IF";

-- With the binary log on, a rollback to a savepoint releases no table.
EXECUTE IMMEDIATE "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1227 DO 0; SET SESSION sql_log_bin = 0; END";
START TRANSACTION WITH CONSISTENT SNAPSHOT;
SAVEPOINT km_before_table;
SELECT CONCAT_WS(' ', CONNECTION_ID(), @@sql_log_bin AND @@log_bin,
    GROUP_CONCAT(IF(VARIABLE_NAME LIKE '%FILE', HEX(VARIABLE_VALUE), VARIABLE_VALUE) ORDER BY VARIABLE_NAME SEPARATOR ' '))
  FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME IN ('BINLOG_SNAPSHOT_FILE', 'BINLOG_SNAPSHOT_POSITION') AND @has_position AND @@log_bin;
