"""Random calls by many users, against a real PostgreSQL in which row policies do the filtering."""

import os
import pathlib
import random
import re
import subprocess

import psycopg
import servers
from doors import Refused
from test_calls import define, token_of

TABLES = """
    CREATE TABLE doc (id int PRIMARY KEY, owner text NOT NULL, team int NOT NULL, is_shared int NOT NULL, body text);
    CREATE TABLE remark (id int PRIMARY KEY, doc int NOT NULL REFERENCES doc ON DELETE CASCADE, author text, body text);
"""
USER, TEAM = "current_setting('app.user')", "current_setting('app.team')::int"
POLICIES = f"""
    ALTER TABLE doc ENABLE ROW LEVEL SECURITY; ALTER TABLE remark ENABLE ROW LEVEL SECURITY;
    CREATE POLICY own ON doc USING (owner = {USER});
    CREATE POLICY shared ON doc FOR SELECT USING (is_shared = 1 AND team = {TEAM});
    CREATE POLICY reading ON remark FOR SELECT USING (doc IN (SELECT id FROM doc));
    CREATE POLICY adding ON remark FOR INSERT WITH CHECK (author = {USER} AND doc IN (SELECT id FROM doc));
    CREATE POLICY deleting ON remark FOR DELETE USING (author = {USER});
    CREATE ROLE app; GRANT ALL ON doc, remark TO app; SET ROLE app
"""
VISIBLE = "(owner = :user OR (is_shared = 1 AND team = :team))"
OF_VISIBLE = f"doc IN (SELECT id FROM doc WHERE {VISIBLE})"
# The filters in brackets are Orion's alone.
PROCEDURES = {
    "create": "INSERT INTO doc VALUES (:id, :user, :team, :flag, :body) RETURNING id",
    "list": f"SELECT * FROM doc [WHERE {VISIBLE}] ORDER BY id",
    "edit": "UPDATE doc SET body = :body, is_shared = :flag WHERE id = :id [AND owner = :user] RETURNING id",
    "delete": "DELETE FROM doc WHERE id = :id [AND owner = :user] RETURNING body",
    "remark": f"INSERT INTO remark SELECT :other, id, :user, :body FROM doc WHERE id = :id [AND {VISIBLE}] RETURNING id",
    "remarks": f"SELECT author, count(*) FROM remark [WHERE {OF_VISIBLE}] GROUP BY author ORDER BY author",
    "retract": f"DELETE FROM remark WHERE id = :other [AND author = :user AND {OF_VISIBLE}] RETURNING body",
}


def parameters(text):
    return set(re.findall(r":(\w+)", text))


def test_calls_agree_with_row_policies(fleet, tmp_path):
    seed = int(os.environ.get("ORION_SEED", "1"))
    rng, claims = random.Random(seed), {"user": "sub", "team": "org.team"}
    fleet[0].orion("db", "create", "docs", "--group", "a")
    fleet[0].script("docs", TABLES)
    for procedure, text in PROCEDURES.items():
        bound = {key: claims[key] for key in parameters(text) & set(claims)}
        define(fleet[0], "docs", procedure, re.sub(r"[][]", "", text), exposed=True, claims=bound)
    users = [(f"user'{n}", n % 3) for n in range(12)]
    tokens = {user: token_of(fleet[0], "docs", user, org={"team": team}) for user, team in users}

    program = subprocess.check_output([pathlib.Path(__file__).parents[1] / "program", "postgres"], text=True)
    with (
        servers.postgres(pathlib.Path(program).parent, tmp_path) as port,
        psycopg.connect(f"postgresql://test@127.0.0.1:{port}/postgres", autocommit=True) as theirs,
    ):
        theirs.execute(TABLES + POLICIES)
        with_rows = dict.fromkeys(PROCEDURES, 0)
        for number in range(6000):
            (user, team), (procedure, text) = rng.choice(users), rng.choice(list(PROCEDURES.items()))
            args = {"id": rng.randrange(30), "other": rng.randrange(40), "flag": rng.randrange(2), "body": f"b{number}"}
            args = {key: args[key] for key in parameters(text) & set(args)}
            try:
                reply = rng.choice(fleet).json(f"POST /docs/procedures/{procedure}", {"args": args}, tokens[user])
                ours = reply["results"][0]["rows"]
            except Refused as error:
                assert "SQLITE_CONSTRAINT" in str(error)
                ours = None
            theirs.execute("SELECT set_config('app.user', %s, false), set_config('app.team', %s, false)", [user, str(team)])
            unfiltered = re.sub(r":(\w+)", r"%(\1)s", re.sub(r"\[.*?]", "", text))
            try:
                expected = list(map(list, theirs.execute(unfiltered, args | {"user": user, "team": team})))
            except psycopg.IntegrityError:
                expected = None
            assert ours == expected, f"ORION_SEED={seed}: call {number} of {procedure} by {user} with {args}"
            with_rows[procedure] += bool(ours)
        assert min(with_rows.values()) >= 5, with_rows

        theirs.execute("RESET ROLE")
        for table in "doc", "remark":
            query = f"SELECT * FROM {table} ORDER BY id"
            assert fleet[0].sql("docs", query) == [list(map(str, row)) for row in theirs.execute(query)]
