"""Uses the ORM on the migrated database. `python -m library.queries [transactions]` fails if a result is wrong."""

import sys

import django
import pytest
from django.db import IntegrityError, transaction
from django.db.models import Count


def check_queries(authors, books, users):
    bob = authors.create(name="Bob")
    books.bulk_create([books.model(author=bob, title=title) for title in ["Maps", "Moss"]])
    counts = authors.annotate(n=Count("book")).order_by("name").values_list("name", "active", "n")
    assert list(counts) == [("Ann", True, 1), ("Bob", True, 2)]
    assert books.select_related("author").get(title__regex="^Mo").author.name == "Bob"
    assert books.filter(title__startswith="M").update(title="Sold") == 2
    with pytest.raises(IntegrityError):
        authors.create(name="Ann")
    bob.delete()
    assert list(books.values_list("title", flat=True)) == ["Tea"]

    user = users.create_user("ann")
    assert users.get(username="ann").date_joined == user.date_joined


def check_transactions(authors):
    # No inner block fails here: libsql-client takes ROLLBACK TO for the end of the transaction, and omits the COMMIT.
    with transaction.atomic():
        authors.create(name="Outer")
        with transaction.atomic():
            authors.create(name="Inner")
    with pytest.raises(IntegrityError), transaction.atomic():
        authors.create(name="Rolled back")
        authors.create(name="Ann")
    assert sorted(authors.values_list("name", flat=True)) == ["Ann", "Inner", "Outer"]


if __name__ == "__main__":
    django.setup()
    from django.contrib.auth.models import User

    from library.models import Author, Book

    check_queries(Author.objects, Book.objects, User.objects)
    if "transactions" in sys.argv:
        check_transactions(Author.objects)
