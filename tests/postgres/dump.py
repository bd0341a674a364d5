"""Moves a database between Orion and PostgreSQL with pg_dump, and compares how the two describe it.

    dump.py ORION_URL POSTGRES_URL PROGRAMS

The URLs name no database. Orion must have the empty databases `defined`, `loaded` and `restored`. PROGRAMS is the
folder with psql, pg_dump and pg_restore.
"""

import difflib
import itertools
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
# A view's query is shown as it was written. The other lines have a version or a random key.
UNLIKE = re.compile(rb"(?m)^(-- Dumped |\\(un)?restrict ).*\n")
VIEW_QUERY = re.compile(rb"(?ms)^(CREATE (?:OR REPLACE )?VIEW [^\n]* AS\n).*?;$")


class Tools:
    def __init__(self, postgres, programs):
        self.postgres, self.programs = postgres, pathlib.Path(programs)
        self.names = (f"copy_{number}" for number in itertools.count())
        self.failures = 0

    def run(self, program, *arguments, text=None):
        done = subprocess.run([self.programs / program, *arguments], input=text, capture_output=True, check=False)
        assert done.returncode == 0 and b"warning" not in done.stderr, f"{program} {arguments}: {done.stderr}"
        return done.stdout

    def psql(self, url, script):
        return self.run("psql", "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", url, text=script)

    def dump(self, url, *options):
        return self.run("pg_dump", *options, url)

    def restore(self, url, archive):
        self.run("pg_restore", "--exit-on-error", "--dbname", url, text=archive)
        return url

    def real_database(self, *scripts):
        """Returns the URL of a new database in PostgreSQL that has run the scripts."""
        name = next(self.names)
        self.psql(f"{self.postgres}/postgres", f"CREATE DATABASE {name}".encode())
        for script in scripts:
            self.psql(f"{self.postgres}/{name}", script)
        return f"{self.postgres}/{name}"

    def compare(self, title, ours, theirs):
        ours, theirs = (UNLIKE.sub(b"", text).decode().splitlines() for text in (ours, theirs))
        assert theirs, title
        if ours != theirs:
            self.failures += 1
            lines = difflib.unified_diff(theirs, ours, "PostgreSQL", "Orion", lineterm="")
            print(f"DIFFERS: {title}", *lines, sep="\n")


def main(orion, postgres, programs):
    tools = Tools(postgres, programs)
    definitions = (HERE / "dump.sql").read_bytes()
    ours, theirs = f"{orion}/defined", tools.real_database(definitions)
    tools.psql(ours, definitions)
    expected = tools.dump(theirs)

    def check(title, url):
        tools.compare(title, tools.dump(url), expected)

    check("a plain dump", tools.real_database(tools.dump(ours)))
    check("an archive", tools.restore(tools.real_database(), tools.dump(ours, "--format=custom")))
    parts = [tools.dump(ours, option) for option in ["--schema-only", "--data-only"]]
    check("definitions, then rows", tools.real_database(*parts))
    for options in [["--clean", "--if-exists"], ["--table=person"], ["--schema=shop", "--column-inserts"]]:
        texts = (VIEW_QUERY.sub(rb"\1", tools.dump(url, *options)) for url in (ours, theirs))
        tools.compare(f"the text of {options}", *texts)

    tools.psql(f"{orion}/loaded", expected)
    tools.restore(f"{orion}/restored", tools.dump(theirs, "--format=custom"))
    for name in ["loaded", "restored"]:
        check(f"a dump of PostgreSQL that Orion has {name}", tools.real_database(tools.dump(f"{orion}/{name}")))

    script = (HERE / "describe.sql").read_bytes()
    tools.compare("describe.sql", *(tools.psql(url, script) for url in (ours, theirs)))
    print(f"dumps: {tools.failures} differences")
    return int(tools.failures > 0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
