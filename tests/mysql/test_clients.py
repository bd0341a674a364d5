"""Real clients with TLS on and otherwise default settings. Each creates, writes, reads and rolls back."""

import datetime
import decimal
import os
import pathlib
import subprocess

import pymysql
import pytest
import sqlalchemy as sa
from sqlalchemy import orm

CLIENTS = pathlib.Path(__file__).parent / "clients"
WHEN = datetime.datetime.fromisoformat("2024-03-01 10:00:00")


def run(login, *command, **options):
    variables = {"PORT": str(login.port), "DATABASE": login.database, "MYSQL_PWD": login.token, "CA": login.ca}
    done = subprocess.run(command, env=os.environ | variables, cwd=CLIENTS, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def connect(login, **options):
    own = {"password": login.token, "database": login.database, "ssl_ca": login.ca} | options
    return pymysql.connect(host="127.0.0.1", port=login.port, user="me", **own)


def test_the_mariadb_shell(login):
    script = f"""USE {login.database}
        CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9)); INSERT INTO t (name) VALUES ('é');
        BEGIN; DELETE FROM t; ROLLBACK; SELECT * FROM t; SHOW TABLES; DESCRIBE t;"""
    shell = ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{login.port}", f"--ssl-ca={login.ca}", "--skip-column-names"]
    lines = ["1\té", "t", "id\tint\tNO\tPRI\tNULL\tauto_increment", "name\tvarchar(9)\tYES\t\tNULL\t"]
    assert run(login, *shell, input=script).splitlines() == lines


def test_pymysql(login):
    row = ("it's é", decimal.Decimal("1.50"), WHEN, bytes(range(256)))
    with connect(login) as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE t (id SERIAL, name TEXT, price DECIMAL(5,2), at DATETIME, data BLOB)")
        assert cursor.executemany("INSERT INTO t (name, price, at, data) VALUES (%s, %s, %s, %s)", [row, row]) == 2
        assert cursor.lastrowid == 1
        connection.commit()
        assert cursor.execute("DELETE FROM t") == 2
        connection.rollback()
        cursor.execute("SELECT * FROM t WHERE id = %s", [2])
        assert cursor.fetchall() == ((2, *row),)
        with pytest.raises(pymysql.IntegrityError):
            cursor.execute("INSERT INTO t (id) VALUES (2)")


@pytest.mark.parametrize(("options", "number"), [({"password": "wrong"}, 1045), ({"password": ""}, 1045), ({"ssl_disabled": True}, 3159)])
def test_a_login_needs_the_token_and_tls(login, options, number):
    with pytest.raises(pymysql.OperationalError) as caught:
        connect(login, **options)
    assert caught.value.args[0] == number


def test_sqlalchemy(login):
    class Base(orm.DeclarativeBase):
        pass

    class User(Base):
        __tablename__ = "users"
        id = sa.Column(sa.Integer, primary_key=True)
        name = sa.Column(sa.String(30), unique=True, nullable=False)
        is_admin = sa.Column(sa.Boolean, default=False)
        data = sa.Column(sa.JSON)
        made = sa.Column(sa.DateTime, server_default=sa.func.now())
        orders = orm.relationship("Order", cascade="all, delete-orphan")

    class Order(Base):
        __tablename__ = "orders"
        id = sa.Column(sa.Integer, primary_key=True)
        user_id = sa.Column(sa.ForeignKey("users.id"), index=True)
        total = sa.Column(sa.Numeric(8, 2))
        state = sa.Column(sa.Enum("new", "paid"), server_default="new")

    engine = sa.create_engine(f"mysql+pymysql://me:{login.token}@127.0.0.1:{login.port}/{login.database}?ssl_ca={login.ca}")
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add_all([User(name="Ann", data={"a": [1]}, orders=[Order(total=2), Order(total=3.5)]), User(name="Bob")])
        session.commit()
        session.delete(session.get(User, 1))
        session.flush()
        session.rollback()
        totals = sa.select(User.name, sa.func.sum(Order.total)).join(Order).where(User.data["a"][0].as_integer() == 1)
        assert session.execute(totals.group_by(User.id)).all() == [("Ann", decimal.Decimal("5.50"))]
        assert session.scalars(sa.select(User).where(User.name == "bob", ~User.is_admin)).one().made.year >= 2024
    reflected = sa.MetaData()
    reflected.reflect(engine)
    orders = reflected.tables["orders"]
    assert [str(it.type) for it in orders.columns] == ["INTEGER", "INTEGER", "DECIMAL(8, 2)", "ENUM"]
    assert [it.target_fullname for it in orders.foreign_keys] == ["users.id"]
    Base.metadata.drop_all(engine)
    assert sa.inspect(engine).get_table_names() == []


def test_mysql2(login):
    assert run(login, "node", "mysql2.mjs") == "done\n"


def test_gos_driver(login):
    assert run(login, "go", "run", ".") == "done\n"


@pytest.mark.parametrize("options", ["", "?useServerPrepStmts=true"])
def test_connector_j(login, options):
    assert run(login, os.environ["JAVA"], "-ea", "-cp", os.environ["CONNECTOR_J"], "Jdbc.java", options) == "done\n"
