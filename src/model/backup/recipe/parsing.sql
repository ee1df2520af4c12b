-- A server keeps a program as it was typed, so a later version may be unable to parse it. This is one statement.
-- The session needs a current database, such as information_schema. It defines:
--   @try_parsing    sets @parses for the statement @bytes in the character set @charset and the sql_mode @mode. It executes nothing.
--   @find_unparsed  sets @unparsed to a JSON array of such programs in @databases, and selects it as its last row.
SET @try_parsing = "BEGIN NOT ATOMIC
  -- Other errors say nothing about the text: 10.5 cannot prepare every statement, or the body of a package lacks its head.
  DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0;
  DECLARE CONTINUE HANDLER FOR 1064, 1149 SET @parses = FALSE;
  EXECUTE IMMEDIATE CONCAT('SET @text = CONVERT(CONVERT(@bytes USING ', @charset, ') USING utf8mb4)');
  SET @parses = TRUE, SESSION sql_mode = @mode;
  PREPARE km_program FROM @text;
  SET SESSION sql_mode = 0;
END",

@find_unparsed = "BEGIN NOT ATOMIC
  SET @unparsed = JSON_ARRAY();
  IF @lists_routines THEN
    FOR km_routine IN (SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME FROM information_schema.ROUTINES
      WHERE JSON_CONTAINS(@databases, JSON_QUOTE(ROUTINE_SCHEMA)) AND ROUTINE_DEFINITION IS NOT NULL)
    DO BEGIN
      -- It has been dropped meanwhile.
      DECLARE EXIT HANDLER FOR 1305 DO 0;
      DECLARE EXIT HANDLER FOR SQLEXCEPTION SET @unparsed = JSON_ARRAY_APPEND(@unparsed, '$',
        JSON_OBJECT('kind', LOWER(km_routine.ROUTINE_TYPE), 'database', km_routine.ROUTINE_SCHEMA, 'name', km_routine.ROUTINE_NAME));
      EXECUTE IMMEDIATE CONCAT('SHOW CREATE ', km_routine.ROUTINE_TYPE, ' `', REPLACE(km_routine.ROUTINE_SCHEMA, '`', '``'), '`.`',
        REPLACE(km_routine.ROUTINE_NAME, '`', '``'), '`');
    END; END FOR;
  END IF;

  -- Of a trigger that it could not parse, the server shows the whole statement, and no definer.
  FOR km_trigger IN (SELECT TRIGGER_SCHEMA, TRIGGER_NAME FROM information_schema.TRIGGERS
    WHERE JSON_CONTAINS(@databases, JSON_QUOTE(EVENT_OBJECT_SCHEMA)) AND DEFINER = '' AND ACTION_STATEMENT LIKE 'CREATE %TRIGGER%')
  DO
    SET @unparsed = JSON_ARRAY_APPEND(@unparsed, '$',
      JSON_OBJECT('kind', 'trigger', 'database', km_trigger.TRIGGER_SCHEMA, 'name', km_trigger.TRIGGER_NAME));
  END FOR;

  -- information_schema loses the backslashes of a body, so it takes an administrator to check events.
  IF @@event_scheduler <> 'DISABLED' THEN BEGIN
    DECLARE EXIT HANDLER FOR 1142 DO 0;
    FOR km_event IN (SELECT db, name, body, character_set_client, REPLACE(sql_mode, 'INVALID_DATES', 'ALLOW_INVALID_DATES') AS km_mode
      FROM mysql.event WHERE JSON_CONTAINS(@databases, JSON_QUOTE(db)))
    DO
      SET @mode = km_event.km_mode, @charset = km_event.character_set_client,
        @bytes = CONCAT('CREATE EVENT km_database.km_event ON SCHEDULE AT NOW() DO ', km_event.body);
      EXECUTE IMMEDIATE @try_parsing;
      IF NOT @parses THEN
        SET @unparsed = JSON_ARRAY_APPEND(@unparsed, '$', JSON_OBJECT('kind', 'event', 'database', km_event.db, 'name', km_event.name));
      END IF;
    END FOR;
  END; END IF;
  SELECT @unparsed;
END";
