-- The application's work between two events. @day is new each time.
BEGIN;
UPDATE orders SET is_paid = 1 WHERE NOT is_paid;
INSERT INTO orders (id, customer, total, weight, placed, due, receipt, details) VALUES
  (2 * @day, 'Zoë 🦭 \\ ''', 12345678901234.000001 + @day, @day / 7e0, NOW(6), '2030-07-01 12:00:00',
   CONCAT(0x00ff0d0a5c271a, UNHEX(MD5(@day))), JSON_OBJECT('day', @day)),
  (2 * @day + 1, '', -0.01, NULL, '1999-12-31 23:59:59.999999', NULL, '', NULL);
DELETE FROM orders WHERE is_paid AND id % 2 = 1 AND id < 2 * @day - 2;
INSERT INTO sessions (expires) VALUES (NOW() + INTERVAL 2 HOUR), (NOW() - INTERVAL 2 HOUR);
DELETE FROM sessions WHERE expires < NOW();
COMMIT
