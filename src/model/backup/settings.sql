-- One line with what decides the result of a statement, and is not in the binary log: see settings.rs.
-- No variable names the time zone of the system, so its offsets are sampled every three days until
-- 2038, and each change is then found to a quarter of an hour.
SET STATEMENT time_zone = 'SYSTEM', group_concat_max_len = 1048576, max_recursive_iterations = 1000 FOR
WITH RECURSIVE km_steps(km_n) AS (SELECT 0 UNION ALL SELECT km_n + 1 FROM km_steps WHERE km_n < 287),
  km_samples(km_t) AS (SELECT (km_a.km_n * 288 + km_b.km_n) * 259200 + 86400 FROM km_steps km_a, km_steps km_b WHERE km_a.km_n < 29),
  km_periods(km_t) AS (SELECT DISTINCT km_t FROM km_samples WHERE km_t < 2147000000
    AND TIMESTAMPDIFF(SECOND, FROM_UNIXTIME(km_t), FROM_UNIXTIME(km_t + 259200)) <> 259200),
  km_changes(km_t) AS (SELECT 86400 UNION ALL SELECT km_t + km_n * 900 + 900 FROM km_periods, km_steps
    WHERE TIMESTAMPDIFF(SECOND, FROM_UNIXTIME(km_t + km_n * 900), FROM_UNIXTIME(km_t + km_n * 900 + 900)) <> 900)
SELECT CONCAT_WS(' ',
  (SELECT UNIX_TIMESTAMP() - CAST(VARIABLE_VALUE AS SIGNED) FROM information_schema.GLOBAL_STATUS
    WHERE VARIABLE_NAME = 'UPTIME'),
  (SELECT GROUP_CONCAT(km_t, ':', TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME(km_t)) - km_t ORDER BY km_t) FROM km_changes),
  (SELECT GROUP_CONCAT(LOWER(VARIABLE_NAME), '=', VARIABLE_VALUE ORDER BY 1 SEPARATOR ' ')
    FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME IN ('block_encryption_mode',
      'character_set_collations', 'default_regex_flags', 'default_storage_engine', 'default_week_format',
      'div_precision_increment', 'group_concat_max_len', 'innodb_default_row_format',
      'max_recursive_iterations', 'max_sort_length', 'system_versioning_alter_history')
    OR VARIABLE_NAME = 'old_mode' AND VERSION() NOT LIKE '10.5.%'))
