-- Ends the session @reader if a migration waits for its table: all writers of that table wait behind the migration.
DELIMITER //
BEGIN NOT ATOMIC
  REPEAT
    EXECUTE IMMEDIATE 'SELECT /*!40001 SQL_NO_CACHE */ SLEEP(0.1) INTO @slept';
    SELECT COUNT(*), MAX(REGEXP_SUBSTR(INFO, '(?<=^SELECT .{24} HIGH_PRIORITY /\\* )[0-9A-F]+')) INTO @is_reading, @name
      FROM information_schema.PROCESSLIST WHERE ID = @reader;
    -- On Galera, the reader cannot release the locks itself.
    IF @lock_holder AND EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = @reader AND INFO LIKE 'DO /* release */%') THEN
      KILL @lock_holder;
      SET @lock_holder = 0;
    END IF;
    -- The writers of the locked tables wait anyway.
    IF @name <> '' AND NOT EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = @lock_holder) AND EXISTS (SELECT 1 FROM information_schema.PROCESSLIST
      WHERE STATE = 'Waiting for table metadata lock' AND TIME_MS > 300
        AND (@holds_tables OR LOCATE(CONVERT(UNHEX(@name) USING utf8mb4), CONVERT(INFO USING utf8mb4)))
        AND INFO REGEXP '(?s)^(\\s|/\\*.*?\\*/)*(ALTER|OPTIMIZE|RENAME|DROP|TRUNCATE|CREATE)\\s')
    THEN
      KILL @reader;
      SET @message = CONCAT('the dump has yielded to a migration while it read ', CONVERT(UNHEX(@name) USING utf8mb4), ' <', HEX(CRC32(UNHEX(@name))), '>');
      SIGNAL SQLSTATE '70100' SET MYSQL_ERRNO = 1317, MESSAGE_TEXT = @message;
    END IF;
  UNTIL NOT @is_reading END REPEAT;
END //
