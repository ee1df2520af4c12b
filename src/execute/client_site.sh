# shellcheck shell=sh disable=SC2154
# Tells whether a client fits beside the server, and whether one in another pod has the same privileges. After client.sh and common.sh.
# Set by the caller: measured_databases (SQL strings, separated by commas; empty for all).
is_measured="TABLE_SCHEMA NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')${measured_databases:+ AND CONCAT(TABLE_SCHEMA) IN ($measured_databases)}"

print_login() {
  find_server
  find_socket
  { find_client && log_in; } || fail "the server denies the login"
  host_name=$(ask 'SELECT @@hostname') || fail "the server does not respond"
  echo "kubectl-mariadb: login $user $host_name $(ask 'SHOW GRANTS' | sed -n 's/ TO .*//p' | grep -v '^GRANT PROXY' | sort | tr '\n' ' ')"
}

# An SQL expression for the size of a table. Its statistics can lack a few large rows for good, so its file counts too.
print_table_size() {
  echo "GREATEST(DATA_LENGTH, CASE CONCAT(CAST(CONVERT(TABLE_SCHEMA USING filename) AS BINARY), '/', CAST(CONVERT(TABLE_NAME USING filename) AS BINARY))"
  (cd "$(ask 'SELECT @@datadir')" && find . -name '*.ibd' -size +4096k -exec du -k {} +) 2>/dev/null |
    sed -n "s|^\([0-9]*\)[[:space:]]*\./\([A-Za-z0-9_@/]*\)[#.].*|WHEN '\2' THEN \1 * 1024|p"
  echo "WHEN '' THEN 0 ELSE 0 END)"
}

# The numbers of the line "memory" are the port, and then KiB. With the argument "rows", their possible size is estimated.
measure_memory() {
  print_login
  home=$(ask 'SELECT @@datadir')
  dumped=0
  # A restart right after a load leaves the statistics of the empty table.
  [ "$1" != rows ] || dumped="(SELECT COALESCE(SUM(GREATEST(DATA_LENGTH, 0.9 * $(print_table_size) - DATA_FREE - INDEX_LENGTH - 4194304)), 0)
    FROM information_schema.TABLES WHERE $is_measured AND ENGINE = 'InnoDB')"
  largest_table=0
  [ "$1" != rows ] || largest_table="(SELECT 1048576 + COALESCE(MAX($(print_table_size)), 0) FROM information_schema.TABLES
    WHERE $is_measured AND TABLE_NAME IN
      (SELECT TABLE_NAME FROM information_schema.COLUMNS WHERE CHARACTER_OCTET_LENGTH > 1048576
        AND $is_measured))"
  of_server=$(ask "SELECT @@port, LEAST(@@max_allowed_packet, $largest_table) DIV 1024, VARIABLE_VALUE * @@innodb_page_size DIV 1024,
    @@innodb_buffer_pool_size DIV 1024, $dumped DIV 1024
    FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'INNODB_BUFFER_POOL_PAGES_FREE'")
  echo "kubectl-mariadb: memory $of_server $(print_used_memory) $(du -sk "$home"/*/ "$home"/ibdata* 2>/dev/null | sum_first_words)"
  echo "$done"
}

print_length_queries() {
  query --raw <<SQL
SET group_concat_max_len = 1048576;
SELECT CONCAT('SELECT GREATEST(@n, IFNULL(MAX(',
    GROUP_CONCAT('IFNULL(LENGTH(\`', REPLACE(COLUMN_NAME, '\`', '\`\`'), '\`), 0)' SEPARATOR '+'),
    '), 0)) INTO @n FROM \`', REPLACE(TABLE_SCHEMA, '\`', '\`\`'), '\`.\`', REPLACE(TABLE_NAME, '\`', '\`\`'), '\`;')
  FROM information_schema.COLUMNS WHERE CHARACTER_OCTET_LENGTH > 1048576
    AND $is_measured
    AND (TABLE_SCHEMA, TABLE_NAME) IN (SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE $(print_table_size) > 1048576)
  GROUP BY BINARY TABLE_SCHEMA, BINARY TABLE_NAME;
SQL
}

# Reads all long values, which costs the server one copy of a row instead of the two of a dump.
measure_largest_row() {
  print_login
  beat
  largest=$({ echo 'SET @n = 0;' && print_length_queries && echo 'SELECT @n;'; } | query) || fail "the sizes of the rows cannot be read"
  rest
  echo "kubectl-mariadb: row $largest"
  echo "$done"
}
