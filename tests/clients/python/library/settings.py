import os

DATABASES = {"default": {"ENGINE": os.environ["DATABASE_ENGINE"], "NAME": os.environ["DATABASE_URL"]}}
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions", "library"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
SECRET_KEY = "only for tests"
