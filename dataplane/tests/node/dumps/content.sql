-- The database of which the other files here are dumps. `book` comes before the table that it refers to, by
-- creation and by name. sqlite3.sql is from the shell's .dump, python-*.sql are from iterdump() of those
-- versions, and d1.sql follows the format of `wrangler d1 export`, which cannot export virtual tables.
CREATE TABLE book (id INTEGER PRIMARY KEY AUTOINCREMENT, writer REFERENCES writer ON DELETE CASCADE, title TEXT);
CREATE TABLE writer (id INTEGER PRIMARY KEY, name TEXT);
INSERT INTO writer VALUES (1, 'Zoë');
INSERT INTO book VALUES (1, 1, 'Two;' || char(10) || 'lines'), (7, 1, 'gone');
DELETE FROM book WHERE id = 7;
CREATE VIRTUAL TABLE search USING fts5(title);
INSERT INTO search (rowid, title) VALUES (1, 'two lines');
CREATE VIRTUAL TABLE bare USING fts5(title, content='');
INSERT INTO bare (rowid, title) VALUES (5, 'only indexed');
CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1);
INSERT INTO boxes VALUES (3, 1, 2);
CREATE INDEX by_writer ON book (writer);
CREATE TRIGGER indexes AFTER INSERT ON book BEGIN INSERT INTO search (rowid, title) VALUES (new.id, new.title); END;
CREATE VIEW titles AS SELECT title FROM book;
