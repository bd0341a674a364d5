"""The local settings of the project that `wagtail start` makes."""

import os

import pymysql
from demo.settings.base import INSTALLED_APPS

if os.environ["DIALECT"] == "postgres":
    INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres"]))
    ENGINE = "postgresql"
else:
    pymysql.install_as_MySQLdb()
    ENGINE = "mysql"

ADDRESS = {"HOST": "127.0.0.1"} | {key: os.environ[f"DB_{key}"] for key in ["PORT", "NAME", "USER"]}
DATABASES = {"default": {"ENGINE": f"django.db.backends.{ENGINE}", **ADDRESS}}
WAGTAIL_ENABLE_UPDATE_CHECK = False
WAGTAIL_GRAVATAR_PROVIDER_URL = None
