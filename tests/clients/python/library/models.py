from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=100, unique=True)
    active = models.BooleanField(default=True)


class Book(models.Model):
    author = models.ForeignKey(Author, models.CASCADE)
    title = models.TextField()
