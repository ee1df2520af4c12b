-- Links between the two databases. The event only repeats the work of the triggers, so the rows
-- depend on no clock.
GRANT SELECT, TRIGGER ON trial.* TO clerk@'%';
CREATE TABLE billing.invoices (id INT PRIMARY KEY, tax DECIMAL(24, 6) NOT NULL);
CREATE TABLE billing.reminders (id INT PRIMARY KEY);
ALTER TABLE orders ADD CONSTRAINT has_invoice FOREIGN KEY (id) REFERENCES billing.invoices (id);
CREATE DEFINER = clerk@'%' TRIGGER open_invoice BEFORE INSERT ON orders FOR EACH ROW BEGIN
  INSERT INTO billing.invoices VALUES (NEW.id, billing.tax(NEW.total));
  INSERT INTO billing.reminders VALUES (NEW.id);
END;
CREATE DEFINER = clerk@'%' TRIGGER end_reminder AFTER UPDATE ON orders FOR EACH ROW
  DELETE FROM billing.reminders WHERE id = NEW.id;
CREATE DEFINER = clerk@'%' TRIGGER close_invoice AFTER DELETE ON orders FOR EACH ROW
  DELETE FROM billing.invoices WHERE id = OLD.id;
CREATE DEFINER = root@'%' EVENT remind ON SCHEDULE EVERY 2 SECOND DO
  INSERT IGNORE INTO billing.reminders SELECT id FROM orders WHERE NOT is_paid LOCK IN SHARE MODE
