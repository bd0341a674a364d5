"""Job queues and locks on the Redis protocol, at each member of a group."""

import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
import queue_jobs
import redis
import rq
from celery import chord


@contextmanager
def worker(url, *arguments):
    """Runs a Python module as a worker process."""
    environment = {**os.environ, "QUEUE_URL": url, "C_FORCE_ROOT": "1"}
    with subprocess.Popen([sys.executable, "-m", *arguments], cwd=Path(__file__).parent, env=environment) as process:
        try:
            yield process
        finally:
            process.kill()


def test_celery(redis_url):
    with (
        queue_jobs.celery_app(redis_url) as app,
        worker(redis_url, "celery", "--app", "queue_jobs", "worker", "--pool", "solo") as process,
    ):
        assert app.send_task("add", (2, 3)).get(timeout=120) == 5
        sums = chord([app.signature("add", (n, n)) for n in range(3)], app.signature("total"), app=app)
        assert sums.delay().get(timeout=120) == 6
        assert process.poll() is None


def test_rq(redis_url):
    with redis.from_url(redis_url) as client, worker(redis_url, "rq.cli", "worker", "--url", redis_url):
        queue = rq.Queue(connection=client)
        first = queue.enqueue("operator.add", 2, 3)
        second = queue.enqueue("operator.truediv", 1, 0, depends_on=first)
        assert first.latest_result(timeout=120).return_value == 5
        assert "ZeroDivisionError" in second.latest_result(timeout=120).exc_string


def test_lock(redis_url):
    with redis.from_url(redis_url) as client:
        with client.lock("report", timeout=60) as lock:
            assert not client.lock("report").acquire(blocking=False)
            assert lock.extend(60)
            assert client.ttl("report") > 60
        assert not client.exists("report")
        with pytest.raises(redis.exceptions.LockError):
            lock.release()
