-- Prints definitions from their stored text where mariadb-dump cannot, as before mariadb-upgrade has converted mysql.proc. After parsing.sql.
--   @read_routines  prints the routines of @databases, and those of @unparsed as comments. Without @prints, it adds to @unparsed instead.
--   @print_views    prints the views of the JSON array @stored_views, each after those that it uses.
SET @read_routines = "BEGIN NOT ATOMIC
  DECLARE km_database, km_name, km_program, km_clauses, km_alter LONGTEXT CHARACTER SET utf8mb4;
  -- Before 12.3, a routine has no PATH.
  DECLARE CONTINUE HANDLER FOR 1054 SET @path = NULL;
  FOR km_routine IN (
    SELECT db, name, type, param_list, returns, body, comment, aggregate, is_deterministic, sql_data_access, security_type,
        character_set_client, collation_connection, db_collation, DEFAULT_COLLATION_NAME,
        REPLACE(sql_mode, 'INVALID_DATES', 'ALLOW_INVALID_DATES') AS km_mode,
        REGEXP_REPLACE(REGEXP_REPLACE(REPLACE(definer, '`', '``'), '@([^@]+)$', '`@`\\\\1'), '@$', '') AS km_definer
      FROM mysql.proc JOIN information_schema.SCHEMATA ON BINARY SCHEMA_NAME = BINARY db
      WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db)) ORDER BY db, type, name)
  DO
    SET km_database = CONCAT('`', REPLACE(km_routine.db, '`', '``'), '`'), km_name = CONCAT('`', REPLACE(km_routine.name, '`', '``'), '`'),
      km_program = JSON_OBJECT('kind', LOWER(km_routine.type), 'database', km_routine.db, 'name', km_routine.name),
      @mode = km_routine.km_mode, @charset = km_routine.character_set_client, @parameters = km_routine.param_list, @body = km_routine.body;
    SET km_clauses = CONCAT_WS('\n    ', '',
        IF(km_routine.sql_data_access <> 'CONTAINS_SQL', REPLACE(km_routine.sql_data_access, '_', ' '), NULL),
        IF(km_routine.is_deterministic = 'YES', 'DETERMINISTIC', NULL), IF(km_routine.security_type = 'INVOKER', 'SQL SECURITY INVOKER', NULL),
        IF(km_routine.comment = '', NULL, CONCAT('COMMENT ', IF(LOCATE('NO_BACKSLASH_ESCAPES', @mode),
          CONCAT('''', REPLACE(km_routine.comment, '''', ''''''), ''''), QUOTE(km_routine.comment))))),
      @head = CONCAT('CREATE DEFINER=`', CONVERT(km_routine.km_definer USING utf8mb4), '` ', IF(km_routine.aggregate = 'GROUP', 'AGGREGATE ', ''),
        km_routine.type, ' ', IF(@prints, '', 'km_database.'), km_name, IF(km_routine.type LIKE 'PACKAGE%', '', '('));
    SET @middle = CONCAT(IF(km_routine.type LIKE 'PACKAGE%', '', ')'),
      IF(km_routine.type = 'FUNCTION', CONCAT(IF(LOCATE('ORACLE', @mode), ' RETURN ', ' RETURNS '), CONVERT(km_routine.returns USING utf8mb4)), ''),
      km_clauses, '\n');
    EXECUTE IMMEDIATE CONCAT('SET @bytes = CONCAT(BINARY CONVERT(@head USING ', @charset, '), @parameters, BINARY CONVERT(@middle USING ', @charset, '), @body)');

    IF NOT @prints THEN
      EXECUTE IMMEDIATE @try_parsing;
      IF NOT @parses THEN SET @unparsed = JSON_ARRAY_APPEND(@unparsed, '$', JSON_EXTRACT(km_program, '$')); END IF;
    ELSEIF JSON_CONTAINS(@unparsed, km_program) THEN
      SELECT REPLACE(CONCAT('\nUSE ', BINARY km_database, ';\n', @bytes), '\n', '\n-- ');
    ELSE
      SELECT NULLIF(`path`, 'CURRENT_SCHEMA') INTO @path FROM mysql.proc WHERE db = km_routine.db AND name = km_routine.name AND type = km_routine.type;
      SET km_alter = IF(BINARY km_routine.db_collation = km_routine.DEFAULT_COLLATION_NAME, NULL, CONCAT('ALTER DATABASE ', km_database, ' COLLATE '));
      SELECT CONCAT_WS(';\n', CONCAT('USE ', BINARY km_database), CONCAT('DROP ', km_routine.type, ' IF EXISTS ', BINARY km_name),
        CONCAT(BINARY km_alter, km_routine.db_collation), IF(@path IS NULL, NULL, CONCAT('/*M!120300 SET PATH ', BINARY QUOTE(@path), ' */')),
        CONCAT('SET sql_mode = ', QUOTE(@mode)), CONCAT('SET character_set_client = ', @charset),
        CONCAT('SET collation_connection = ', km_routine.collation_connection), CONCAT('DELIMITER ;;\n', @bytes, '\n;;\nDELIMITER '),
        'SET NAMES utf8mb4', 'SET sql_mode = @saved_sql_mode', IF(@path IS NULL, NULL, '/*M!120300 SET PATH ''CURRENT_SCHEMA'' */'),
        CONCAT(BINARY km_alter, km_routine.DEFAULT_COLLATION_NAME), '');
    END IF;
  END FOR;
END",

@print_views = "BEGIN NOT ATOMIC
  DECLARE km_has_printed BOOL;
  REPEAT
    SET km_has_printed = FALSE;
    FOR km_view IN (
      SELECT VIEW_DEFINITION, COLLATION_CONNECTION, ALGORITHM, SECURITY_TYPE, CHECK_OPTION,
          CONCAT('`', REPLACE(TABLE_SCHEMA, '`', '``'), '`') AS km_database, CONCAT('`', REPLACE(TABLE_NAME, '`', '``'), '`') AS km_name,
          REGEXP_REPLACE(REGEXP_REPLACE(REPLACE(DEFINER, '`', '``'), '@([^@]+)$', '`@`\\\\1'), '@$', '') AS km_definer
        FROM information_schema.VIEWS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA)))
    DO
      SET @place = NULL, @waits = FALSE;
      FOR km_i IN 0 .. JSON_LENGTH(@stored_views) - 1 DO
        SET @other = BINARY JSON_VALUE(@stored_views, CONCAT('$[', km_i, ']'));
        SET @place = IF(@other = BINARY CONCAT(km_view.km_database, '.', km_view.km_name), km_i, @place),
          @waits = @waits OR LOCATE(@other, BINARY km_view.VIEW_DEFINITION);
      END FOR;
      IF @place IS NOT NULL AND NOT @waits THEN
        SET km_has_printed = TRUE, @stored_views = JSON_REMOVE(@stored_views, CONCAT('$[', @place, ']'));
        SELECT CONCAT('USE ', km_view.km_database, ';\nDROP VIEW IF EXISTS ', km_view.km_name,
          ';\nSET collation_connection = ', km_view.COLLATION_CONNECTION, ';\nCREATE ALGORITHM=', km_view.ALGORITHM,
          ' DEFINER=`', km_view.km_definer, '` SQL SECURITY ', km_view.SECURITY_TYPE, ' VIEW ', km_view.km_name, ' AS ', km_view.VIEW_DEFINITION,
          IF(km_view.CHECK_OPTION = 'NONE', '', CONCAT(' WITH ', km_view.CHECK_OPTION, ' CHECK OPTION')), ';\nSET NAMES utf8mb4;');
      END IF;
    END FOR;
  UNTIL NOT km_has_printed OR JSON_LENGTH(@stored_views) = 0 END REPEAT;
  IF JSON_LENGTH(@stored_views) THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the views cannot be put in order'; END IF;
END";
