"""The jobs that the workers of test_queues.py run. QUEUE_URL names their Redis database."""

import os

from celery import Celery


def add(a, b):
    return a + b


def total(numbers):
    return sum(numbers)


def celery_app(url):
    app = Celery("queue_jobs", broker=url, backend=url)
    app.task(add, name="add")
    app.task(total, name="total")
    return app


app = celery_app(os.environ.get("QUEUE_URL"))
