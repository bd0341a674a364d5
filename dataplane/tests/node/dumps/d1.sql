PRAGMA defer_foreign_keys=TRUE;
CREATE TABLE book (id INTEGER PRIMARY KEY AUTOINCREMENT, writer REFERENCES writer ON DELETE CASCADE, title TEXT);
INSERT INTO "book" VALUES(1,1,replace('Two;\nlines','\n',char(10)));
CREATE TABLE writer (id INTEGER PRIMARY KEY, name TEXT);
INSERT INTO "writer" VALUES(1,'Zoë');
DELETE FROM sqlite_sequence;
INSERT INTO "sqlite_sequence" VALUES('book',7);
CREATE INDEX by_writer ON book (writer);
CREATE VIEW titles AS SELECT title FROM book;
