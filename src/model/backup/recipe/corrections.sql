-- A server prints a character of four bytes in an ENUM, a SET or a default as ?, so that a restore would empty
-- every value that has one. This prints a program for sed that corrects a dump, or nothing if none is needed.
-- @databases is a JSON array of names. The hold space of sed has the last USE.
SET SESSION sql_mode = '', default_regex_flags = '';
DELIMITER //
BEGIN NOT ATOMIC
  DECLARE special TEXT DEFAULT '[][\\\\/.*^$]';
  DECLARE with_backslash TEXT DEFAULT '\\\\\\0';
  DECLARE table_path, line_start, line_end, commands LONGTEXT CHARACTER SET utf8mb4;
  FOR candidate IN (
    SELECT CONCAT('`', REPLACE(TABLE_SCHEMA, '`', '``'), '`') AS db, CONCAT('`', REPLACE(TABLE_NAME, '`', '``'), '`') AS tab,
        CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`') AS col, DATA_TYPE AS kind, COLUMN_TYPE AS shown_type, COLUMN_DEFAULT AS shown_default,
        TABLE_SCHEMA AS db_name, TABLE_NAME AS tab_name
      FROM information_schema.COLUMNS WHERE JSON_CONTAINS(@databases, JSON_QUOTE(TABLE_SCHEMA))
        AND CHARACTER_SET_NAME IN ('utf8mb4', 'utf16', 'utf16le', 'utf32') AND DATA_TYPE IN ('char', 'varchar', 'enum', 'set')
        AND (COLUMN_TYPE LIKE '%?%' OR COLUMN_DEFAULT LIKE '''%?%'''))
  DO
    IF NOT EXISTS (SELECT 1 FROM information_schema.VIEWS WHERE TABLE_SCHEMA = candidate.db_name AND TABLE_NAME = candidate.tab_name) THEN
      SET table_path = CONCAT(candidate.db, '.', candidate.tab), commands = '', @members = NULL, @member_text = '', @default_value = NULL,
        line_start = CONCAT('s/^\\(  ', REGEXP_REPLACE(candidate.col, special, with_backslash), ' '),
        line_end = CONCAT('\\(.*\\nUSE ', REGEXP_REPLACE(candidate.db, special, with_backslash), ';\\)$/\\1');
      IF candidate.shown_type LIKE '%?%' THEN
        EXECUTE IMMEDIATE CONCAT('BEGIN NOT ATOMIC DECLARE item TYPE OF ', table_path, '.', candidate.col, '; FOR i IN 0 .. ',
          LENGTH(REGEXP_REPLACE(candidate.shown_type, '''[^'']*''|[^,]', '')), ' DO SET item = ', IF(candidate.kind = 'set', '1 << i', 'i + 1'),
          '; SET @members = CONCAT_WS('','', @members, CONCAT(''X'', QUOTE(HEX(item)))), @member_text = CONCAT(@member_text, CONVERT(item USING utf8mb4));
          END FOR; END');
        IF BINARY @member_text RLIKE '[\\xF0-\\xF4]' THEN
          SET commands = CONCAT(line_start, candidate.kind, '\\)(\\(''[^'']*'',*\\)*)', line_end, '(', @members, ')\\3/\n');
        END IF;
      END IF;
      IF candidate.shown_default LIKE '''%?%''' THEN
        -- A constant condition is evaluated even if the table has no row.
        EXECUTE IMMEDIATE CONCAT('DO (SELECT 1 FROM ', table_path, ' WHERE (@default_value := CONCAT(DEFAULT(', candidate.col, '))) IS NOT NULL LIMIT 1)');
        IF BINARY CONVERT(@default_value USING utf8mb4) RLIKE '[\\xF0-\\xF4]' THEN
          SET commands = CONCAT(commands, line_start, '.* DEFAULT \\)', REGEXP_REPLACE(candidate.shown_default, special, with_backslash), line_end,
            'X''', HEX(@default_value), '''\\2/\n');
        END IF;
      END IF;
      IF commands <> '' AND CONCAT(table_path, candidate.col) RLIKE '[[:cntrl:]]' THEN
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'a name contains a control character';
      END IF;
      SELECT CONCAT('/^USE `/h\n/^CREATE TABLE ', REGEXP_REPLACE(candidate.tab, special, with_backslash), ' ($/,/^)/{\nG\n', commands, 's/\\n.*//\n}')
        FROM DUAL WHERE commands <> '';
    END IF;
  END FOR;
END //
