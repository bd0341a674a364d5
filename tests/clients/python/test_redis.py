"""redis-py, in both protocol versions. ORION_REDIS has the server's host and port."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis


@pytest.fixture(params=["", "?protocol=2", "?protocol=3"])
def client(request, url):
    """A client of a new, empty database."""
    database = url.rstrip("/").rsplit("/", 1)[1]
    address = f"redis://{database}:unused@{os.environ['ORION_REDIS']}/0{request.param}"
    with redis.from_url(address, decode_responses=True, client_name="test", socket_timeout=60) as client:
        yield client


def test_every_type(client, connection):
    assert client.set("greeting", "grüß dich", ex=1000)
    assert 900 < client.ttl("greeting") <= 1000
    assert client.hset("user", mapping={"name": "Ada", "visits": 1}) == 2
    assert client.hgetall("user") == {"name": "Ada", "visits": "1"}
    assert client.rpush("jobs", "a", "b") == 2
    assert list(client.blpop("jobs", timeout=1)) == ["jobs", "a"]
    assert client.sadd("tags", "x", "y") == 2
    assert client.smembers("tags") == {"x", "y"}
    assert client.zadd("scores", {"a": 1.5, "b": 1}) == 2
    assert dict(client.zrange("scores", 0, 0, withscores=True)) == {"b": 1.0}
    assert sorted(client.scan_iter(count=2)) == ["greeting", "jobs", "scores", "tags", "user"]
    rows = connection.execute("SELECT value FROM redis_keys WHERE key = 'greeting'").fetchall()
    assert rows == [("grüß dich",)]


def test_pipelines_and_errors(client):
    for transaction in (True, False):
        pipeline = client.pipeline(transaction).set("n", 1).lpush("n", "x").incr("n")
        done, error, count = pipeline.execute(raise_on_error=False)
        assert (done, count) == (True, 2)
        assert "WRONGTYPE" in str(error)
    with pytest.raises(redis.ResponseError, match="unknown command 'DUMP'"):
        client.dump("n")


def test_scripts_and_streams(client):
    add = client.register_script("return redis.call('xadd', KEYS[1], '*', 'n', ARGV[1])")
    assert client.xgroup_create("events", "readers", mkstream=True)
    entry = add(["events"], [1])
    assert client.xreadgroup("readers", "me", {"events": ">"}, block=1000)
    assert client.xpending("events", "readers")["consumers"] == [{"name": "me", "pending": 1}]
    assert client.xinfo_stream("events")["last-entry"] == (entry, {"n": "1"})
    assert client.xinfo_stream("events", full=True)["groups"][0]["pel-count"] == 1
    assert client.xinfo_consumers("events", "readers")[0]["pending"] == 1
    assert client.xack("events", "readers", entry) == 1


def test_optimistic_transactions(client):
    def add_one(pipeline):
        count = int(pipeline.get("n") or 0)
        pipeline.multi()
        pipeline.set("n", count + 1)

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda _: client.transaction(add_one, "n"), range(12)))
    assert client.get("n") == "12"


def test_publish_and_subscribe(client):
    with client.pubsub() as subscriber:
        subscriber.psubscribe("news.*")
        assert subscriber.get_message(timeout=60)["type"] == "psubscribe"
        assert client.publish("news.today", "hello") == 1
        message = subscriber.get_message(timeout=60)
        assert (message["channel"], message["data"]) == ("news.today", "hello")


def test_server_information(client):
    assert client.ping()
    assert client.client_getname() == "test"
    assert client.info()["role"] == "master"
    assert client.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
    assert client.command()["get"]["arity"] == 2
