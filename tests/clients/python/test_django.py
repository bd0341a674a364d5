"""Django's migrations and ORM with both published backends. The application is in library/."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

# The script `test` installs requirements-old-django.txt for that Python.
OLD_DJANGO = os.environ["OLD_DJANGO"]


@pytest.mark.parametrize(
    ("engine", "scheme", "python"),
    [
        pytest.param("libsql.db.backends.sqlite3", "ws", OLD_DJANGO, id="django-libsql over WebSocket"),
        pytest.param("django_libsql", "http", sys.executable, id="django-libsql-backend over HTTP"),
    ],
)
def test_migrations_keep_the_rows_and_the_orm_works(url, connection, engine, scheme, python):
    # Django reads its settings once in a process, so each command gets its own.
    def run(*args):
        settings = {
            "DJANGO_SETTINGS_MODULE": "library.settings",
            "DATABASE_ENGINE": engine,
            "DATABASE_URL": url.replace("http", scheme, 1),
        }
        command = [python, "-m", *args]
        subprocess.run(command, cwd=Path(__file__).parent, env=os.environ | settings, check=True, timeout=120)

    run("django", "migrate", "library", "0001")
    connection.execute("INSERT INTO library_author (id, name) VALUES (1, 'Ann')")
    connection.execute("INSERT INTO library_book (author_id, name) VALUES (1, 'Tea')")
    connection.commit()

    run("django", "migrate")
    books = "SELECT name, active, title FROM library_book JOIN library_author a ON a.id = author_id"
    assert connection.execute(books).fetchall() == [("Ann", 1, "Tea")]

    # Over HTTP, django-libsql-backend commits each INSERT at once, so it cannot roll back.
    run("library.queries", *(["transactions"] if scheme == "ws" else []))
