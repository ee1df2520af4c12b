-- A server prints a character of four bytes in an ENUM, a SET or a default as ?, so that a restore would empty
-- every value that has one. This prints a program for sed that corrects a dump, or nothing if none is needed.
-- @databases is a JSON array of names. The hold space of sed has the last USE.
SET SESSION sql_mode = '', default_regex_flags = '';
DELIMITER //
BEGIN NOT ATOMIC
  DECLARE km_special TEXT DEFAULT '[][\\\\/.*^$]';
  DECLARE km_with_backslash TEXT DEFAULT '\\\\\\0';
  DECLARE km_table_path, km_line_start, km_line_end, km_commands LONGTEXT CHARACTER SET utf8mb4;
  FOR km_candidate IN (
    SELECT CONCAT('`', REPLACE(TABLE_SCHEMA, '`', '``'), '`') AS km_db, CONCAT('`', REPLACE(TABLE_NAME, '`', '``'), '`') AS km_tab,
        CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`') AS km_col, DATA_TYPE AS km_kind, COLUMN_TYPE AS km_shown_type, COLUMN_DEFAULT AS km_shown_default,
        TABLE_SCHEMA AS km_db_name, TABLE_NAME AS km_tab_name
      FROM information_schema.COLUMNS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
        AND CHARACTER_SET_NAME IN ('utf8mb4', 'utf16', 'utf16le', 'utf32') AND DATA_TYPE IN ('char', 'varchar', 'enum', 'set')
        AND (COLUMN_TYPE LIKE '%?%' OR COLUMN_DEFAULT LIKE '''%?%'''))
  DO
    IF NOT EXISTS (SELECT 1 FROM information_schema.VIEWS WHERE TABLE_SCHEMA = km_candidate.km_db_name AND TABLE_NAME = km_candidate.km_tab_name) THEN
      SET km_table_path = CONCAT(km_candidate.km_db, '.', km_candidate.km_tab), km_commands = '', @members = NULL, @member_text = '', @default_value = NULL,
        km_line_start = CONCAT('s/^\\(  ', REGEXP_REPLACE(km_candidate.km_col, km_special, km_with_backslash), ' '),
        km_line_end = CONCAT('\\(.*\\nUSE ', REGEXP_REPLACE(km_candidate.km_db, km_special, km_with_backslash), ';\\)$/\\1');
      IF km_candidate.km_shown_type LIKE '%?%' THEN
        EXECUTE IMMEDIATE CONCAT('BEGIN NOT ATOMIC DECLARE km_item TYPE OF ', km_table_path, '.', km_candidate.km_col, '; FOR km_i IN 0 .. ',
          LENGTH(REGEXP_REPLACE(km_candidate.km_shown_type, '''[^'']*''|[^,]', '')), ' DO SET km_item = ', IF(km_candidate.km_kind = 'set', '1 << km_i', 'km_i + 1'),
          '; SET @members = CONCAT_WS('','', @members, CONCAT(''X'', QUOTE(HEX(km_item)))), @member_text = CONCAT(@member_text, CONVERT(km_item USING utf8mb4));
          END FOR; END');
        IF BINARY @member_text RLIKE '[\\xF0-\\xF4]' THEN
          SET km_commands = CONCAT(km_line_start, km_candidate.km_kind, '\\)(\\(''[^'']*'',*\\)*)', km_line_end, '(', @members, ')\\3/\n');
        END IF;
      END IF;
      IF km_candidate.km_shown_default LIKE '''%?%''' THEN
        -- A constant condition is evaluated even if the table has no row.
        EXECUTE IMMEDIATE CONCAT('DO (SELECT 1 FROM ', km_table_path, ' WHERE (@default_value := CONCAT(DEFAULT(', km_candidate.km_col, '))) IS NOT NULL LIMIT 1)');
        IF BINARY CONVERT(@default_value USING utf8mb4) RLIKE '[\\xF0-\\xF4]' THEN
          SET km_commands = CONCAT(km_commands, km_line_start, '.* DEFAULT \\)', REGEXP_REPLACE(km_candidate.km_shown_default, km_special, km_with_backslash), km_line_end,
            'X''', HEX(@default_value), '''\\2/\n');
        END IF;
      END IF;
      IF km_commands <> '' AND CONCAT(km_table_path, km_candidate.km_col) RLIKE '[[:cntrl:]]' THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'a name contains a control character';
      END IF;
      SELECT CONCAT('/^USE `/h\n/^CREATE TABLE ', REGEXP_REPLACE(km_candidate.km_tab, km_special, km_with_backslash), ' ($/,/^)/{\nG\n', km_commands, 's/\\n.*//\n}')
        FROM DUAL WHERE km_commands <> '';
    END IF;
  END FOR;
END //
