ALTER TABLE accounts ADD COLUMN created timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP;
CREATE TABLE changes (id serial, account bigint, amount decimal(10, 2), FOREIGN KEY (account) REFERENCES accounts (id));
DELIMITER //
CREATE TRIGGER record_change AFTER UPDATE ON accounts FOR EACH ROW
BEGIN
    INSERT INTO changes (account, amount) VALUES (NEW.id, NEW.balance - OLD.balance);
END //
DELIMITER ;
UPDATE accounts SET balance = 100.50, plan = 'paid' WHERE name = 'Ann';
