CREATE TABLE ledger (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(20) NOT NULL, amount DECIMAL(6,2), code CHAR(4) NOT NULL, at DATETIME);
CREATE TABLE audit (n INT AUTO_INCREMENT PRIMARY KEY, what VARCHAR(60));
CREATE TABLE total (id INT PRIMARY KEY, sum DECIMAL(8,2) NOT NULL);
INSERT INTO total VALUES (1, 0);
INSERT INTO audit (n, what) VALUES (100, 'start');
CREATE TRIGGER fill BEFORE INSERT ON ledger FOR EACH ROW BEGIN
    DECLARE letters INT DEFAULT 0; DECLARE seen VARCHAR(9) DEFAULT ''; -- a comment; with a semicolon
    IF NEW.amount < 0 THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'negative'; ELSEIF NEW.amount > 1000
    THEN SIGNAL SQLSTATE '23000' SET MESSAGE_TEXT = 'large', MYSQL_ERRNO = 30001; END IF; again: WHILE letters < 3
    DO SET letters = letters + 1, seen = CONCAT(seen, letters); END WHILE again; SET NEW.name = UPPER(NEW.name),
    NEW.code = IF(NEW.id = 0, seen, CASE NEW.id WHEN 7 THEN 'lucky' ELSE 'own' END); END;
CREATE TRIGGER counted AFTER INSERT ON ledger FOR EACH ROW UPDATE total SET sum = sum + IFNULL(NEW.amount, 0);
CREATE TRIGGER logged AFTER INSERT ON ledger FOR EACH ROW INSERT INTO audit (what) SELECT CONCAT(NEW.id, ' ', sum) FROM total;
CREATE TRIGGER first AFTER INSERT ON ledger FOR EACH ROW PRECEDES counted INSERT INTO audit (what) VALUES (NEW.name);
CREATE TRIGGER first AFTER DELETE ON ledger FOR EACH ROW DO 1;
INSERT INTO ledger (name, amount) VALUES ('ann', 1.5), ('bob', NULL);
SELECT LAST_INSERT_ID();
INSERT INTO ledger (id, name, amount) VALUES (5, 'cy', 2);
INSERT INTO ledger (id, name, amount) VALUES (7, 'too long a code', 2);
INSERT INTO ledger (id, name, amount) VALUES (8, 'x', -1);
INSERT INTO ledger (id, name, amount) VALUES (8, 'x', 1001);
SELECT * FROM ledger ORDER BY id;
SELECT * FROM audit ORDER BY n;
CREATE TRIGGER changed BEFORE UPDATE ON ledger FOR EACH ROW BEGIN
    DECLARE was DECIMAL(8,2); SELECT sum INTO was FROM total WHERE id = 1; IF NOT NEW.amount <=> OLD.amount
    THEN SET NEW.at = '2024-03-01' + INTERVAL was DAY; END IF; END;
UPDATE ledger SET amount = 2;
INSERT INTO ledger (id, name, amount) VALUES (5, 'cy', 3) ON DUPLICATE KEY UPDATE amount = VALUES(amount);
SELECT * FROM ledger ORDER BY id;
CREATE TRIGGER gone AFTER DELETE ON ledger FOR EACH ROW IF OLD.id = 2 THEN DELETE FROM ledger; ELSE UPDATE total SET sum = -1; END IF;
DELETE FROM ledger WHERE id = 2;
DELETE FROM ledger WHERE id = 1;
SELECT * FROM total;
-- rows
SELECT trigger_name, event_manipulation, action_order, action_timing, event_object_table, action_statement, sql_mode
FROM information_schema.triggers WHERE trigger_schema = DATABASE() ORDER BY 1;
ALTER TABLE ledger ADD note TEXT FIRST;
RENAME TABLE ledger TO book;
INSERT INTO book (id, name) VALUES (9, 'di');
SELECT * FROM book ORDER BY id;
TRUNCATE book;
SELECT what FROM audit ORDER BY n;
DROP TRIGGER changed;
DROP TRIGGER changed;
DROP TRIGGER IF EXISTS changed;
CREATE TRIGGER bad AFTER INSERT ON total FOR EACH ROW SET NEW.sum = 1;
CREATE TRIGGER bad BEFORE UPDATE ON total FOR EACH ROW SET OLD.sum = 1;
CREATE TRIGGER bad BEFORE INSERT ON total FOR EACH ROW SET NEW.sum = OLD.sum;
CREATE TRIGGER bad BEFORE INSERT ON total FOR EACH ROW SET NEW.missing = 1;
-- refused
CREATE TRIGGER bad BEFORE INSERT ON total FOR EACH ROW SET @sum = NEW.sum;
-- refused
CREATE TRIGGER bad BEFORE INSERT ON total FOR EACH ROW BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; END;
-- refused
CREATE PROCEDURE bad() BEGIN SELECT 1; SELECT 2; END;
