-- What the owner has added once. Only a backup brings it back.
CREATE DEFINER = writer@'%' TRIGGER log_payment AFTER UPDATE ON orders FOR EACH ROW
  INSERT INTO order_log VALUES (NEW.id, NOW());
CREATE DEFINER = writer@'%' VIEW unpaid AS SELECT id, total FROM orders WHERE is_paid = 0;
CREATE DEFINER = writer@'%' PROCEDURE forget_sessions()
  BEGIN DELETE FROM sessions WHERE expires < '2001-01-01'; END;
CREATE DEFINER = writer@'%' EVENT tidy ON SCHEDULE EVERY 1 DAY DO CALL forget_sessions();
CREATE TABLE files (id INT PRIMARY KEY, content LONGBLOB NOT NULL);

CREATE USER clerk@'%' IDENTIFIED BY 'clerk-of-a-life';
GRANT ALL ON billing.* TO clerk@'%';
INSERT INTO billing.rates VALUES
  (1, 'Größe ''1''; --', 0.000000000000000000000000000001, '2021-11-07 01:30:00', '-838:59:59'),
  (2, '', -99999999999999999999.5, '2038-01-18 00:00:00', '00:00:00.01'),
  (3, NULL, NULL, NULL, NULL);
UPDATE billing.rates SET id = 0 WHERE id = 3;
CREATE DEFINER = clerk@'%' FUNCTION billing.tax(amount DECIMAL(24, 6)) RETURNS DECIMAL(24, 6) DETERMINISTIC
  RETURN amount * 0.19
