"""A small Django application for test_django.py."""
