"""Alembic's batch mode rebuilds a parent table, and the rows that refer to it must survive."""

import pytest
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import create_engine, text

SCHEMA = [
    "CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT, age INTEGER)",
    "CREATE TABLE book (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE CASCADE)",
    "CREATE TABLE review (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE SET NULL)",
    "INSERT INTO author VALUES (1, 'Ann', 40), (2, 'Bob', 50)",
    "INSERT INTO book VALUES (10, 1), (11, 2)",
    "INSERT INTO review VALUES (20, 2)",
]
CHILDREN = text("SELECT id, author FROM book UNION ALL SELECT id, author FROM review ORDER BY id")


@pytest.mark.parametrize("pragma", [None, "PRAGMA foreign_keys=OFF"])
def test_batch_alter_table_keeps_the_children(url, pragma):
    engine = create_engine(url.replace("http://", "sqlite+libsql://"))
    with engine.begin() as connection:
        for statement in SCHEMA:
            connection.execute(text(statement))

    with engine.begin() as connection:
        if pragma:
            connection.execute(text(pragma))
        with Operations(MigrationContext.configure(connection)).batch_alter_table("author") as table:
            table.alter_column("name", nullable=False)
            table.drop_column("age")
    engine.dispose()

    with engine.begin() as connection:
        columns = text("""SELECT name, "notnull" FROM pragma_table_info('author') WHERE pk = 0""")
        assert connection.execute(columns).all() == [("name", 1)]
        assert connection.execute(CHILDREN).all() == [(10, 1), (11, 2), (20, 2)]
        connection.execute(text("DELETE FROM author WHERE id = 2"))
        assert connection.execute(CHILDREN).all() == [(10, 1), (20, None)]
    engine.dispose()
