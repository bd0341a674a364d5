"""Runs real tools against Orion and against PostgreSQL, which must show them the same.

    tools.py ORION_URL POSTGRES_URL PSQL JAVA DRIVER_JAR

Both databases have the tables of tables.sql.
"""

import difflib
import pathlib
import subprocess
import sys
import tempfile
import urllib.parse

import pandas
import sqlalchemy

HERE = pathlib.Path(__file__).parent


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def jdbc(url, _psql, java, driver):
    where = urllib.parse.urlparse(url)
    target = f"jdbc:postgresql://{where.hostname}:{where.port}{where.path}?user={where.username}"
    return run(java, "-Duser.timezone=Europe/Berlin", "-cp", driver, HERE / "Jdbc.java", target)


def engine(url):
    return sqlalchemy.create_engine(url.replace("postgresql:", "postgresql+psycopg:"))


def frames(url, *_):
    frame = pandas.DataFrame({
        "n": [1, 2, None], "name": ["a", "é", None], "ok": [True, False, True],
        "at": pandas.to_datetime(["2024-03-01 10:00:00.5", None, "2024-12-31 00:00:00.0"], utc=True),
    })
    for _ in range(2):
        frame.to_sql("frame", engine(url), if_exists="replace")
    read = [pandas.read_sql(source, engine(url)) for source in ["frame", "SELECT price, at, flag FROM item ORDER BY id"]]
    return "\n".join(f"{it.to_csv()}{it.dtypes}" for it in read)


def reflection(url, *_):
    metadata = sqlalchemy.MetaData()
    metadata.reflect(engine(url), views=True)
    create = [sqlalchemy.schema.CreateTable(table) for table in metadata.sorted_tables]
    create += [sqlalchemy.schema.CreateIndex(index) for table in metadata.sorted_tables for index in table.indexes]
    return "\n".join(sorted(str(statement.compile(engine(url))) for statement in create))


def inspectdb(url, *_):
    where = urllib.parse.urlparse(url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": where.path[1:], "USER": where.username,
                "HOST": where.hostname, "PORT": where.port}
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "settings.py").write_text(f"DATABASES = {{'default': {database!r}}}")
        return run(sys.executable, "-m", "django", "inspectdb", "--settings=settings", "item", "part", cwd=folder)


def psql(url, program, *_):
    script = [r"\d item", r"\d part", r"\dt", r"\di", "CREATE TABLE twin AS SELECT * FROM item WITH NO DATA;"]
    for options in ["", "CSV HEADER", "(FORMAT csv, DELIMITER ';', NULL 'none', FORCE_NOT_NULL (id))", "(FORMAT binary)"]:
        script += [rf"\copy item TO data {options.replace(', FORCE_NOT_NULL (id)', '')}", rf"\copy twin FROM data {options}"]
    script += [r"\copy (SELECT * FROM twin ORDER BY id) TO stdout", r"\copy (SELECT * FROM item ORDER BY id) TO stdout CSV"]
    with tempfile.TemporaryDirectory() as folder:
        return run(program, "--no-psqlrc", "--set=ON_ERROR_STOP=1", url, input="\n".join(script), cwd=folder)


def main(orion, postgres, *programs):
    wrong = []
    for tool in [jdbc, frames, reflection, inspectdb, psql]:
        theirs, ours = (tool(url, *programs).splitlines() for url in (postgres, orion))
        assert theirs, tool.__name__
        if ours != theirs:
            wrong.append(tool.__name__)
            print("\n".join(difflib.unified_diff(theirs, ours, "PostgreSQL", "Orion", lineterm="")))
    print(f"tools that see a difference: {wrong}")
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
