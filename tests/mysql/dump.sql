CREATE TABLE film (
    id SMALLINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, title VARCHAR(40) NOT NULL COMMENT 'it''s short', story TEXT(20000),
    features SET('Trailers', 'Deleted Scenes') DEFAULT 'Trailers', code CHAR(3) CHARACTER SET ascii COLLATE ascii_bin, made YEAR,
    price DOUBLE(6,2) DEFAULT 2.5, KEY decade ((made DIV 10)),
    UNIQUE KEY start (title(10)) COMMENT 'a prefix', FULLTEXT KEY words (title, story)
) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_unicode_ci ROW_FORMAT=DYNAMIC COMMENT='films';
CREATE TABLE film_log (what VARCHAR(60)) CHARSET=utf8mb3;
CREATE TABLE showing (film SMALLINT UNSIGNED, FOREIGN KEY (film) REFERENCES film (id) ON DELETE CASCADE);
CREATE VIEW titles AS SELECT id, title FROM film WHERE made > 1990;
CREATE VIEW a_count AS SELECT COUNT(*) AS count FROM titles;
CREATE TRIGGER logged AFTER INSERT ON film FOR EACH ROW BEGIN
    INSERT INTO film_log VALUES (CONCAT('new; ', NEW.title)); IF NEW.made IS NULL THEN INSERT INTO film_log VALUES ('no year'); END IF; END;
CREATE TRIGGER earlier AFTER INSERT ON film FOR EACH ROW PRECEDES logged INSERT INTO film_log VALUES (NEW.id);
CREATE TRIGGER cancelled BEFORE DELETE ON showing FOR EACH ROW INSERT INTO film_log VALUES ('cancelled');
INSERT INTO film (title, features, made) VALUES ('Première', 'Deleted Scenes,Trailers', 1999), ('Second', '', NULL);
INSERT INTO showing VALUES (1), (2);
