"""Each application gets only its ordinary settings. The scripts beside this file do its work and check the results."""

import json
import shutil
import subprocess
import sys

import pytest
import servers
from conftest import HERE, USERS

SQLALCHEMY = {"postgres": "postgresql+psycopg2", "mysql": "mysql+pymysql"}


def jdbc_url(site):
    scheme = "postgresql" if site.dialect == "postgres" else "mysql"
    return f"jdbc:{scheme}://127.0.0.1:{site.port}/{site.name}?user={USERS[site.dialect]}"


def copy_package(source, folder, *ignored):
    """Debian's own copy takes its settings from /etc, and writes below /var."""
    # Relative links lead out of the package, so their targets are copied.
    subprocess.run(["tar", "--create", "--dereference", "--ignore-failed-read", "--warning=none", "--file",
                    folder / "package.tar", *(f"--exclude=./{name}" for name in ignored), "-C", source, "."], check=True)
    subprocess.run(["tar", "--extract", "--file", "package.tar"], cwd=folder, check=True)


def test_redmine(site, debian):
    debian("dbconfig-no-thanks", "redmine", "redmine-pgsql", "redmine-mysql")
    copy_package("/usr/share/redmine", site.folder, "instances", "Gemfile.lock", "config/database.yml")
    adapter, gem, encoding = {"postgres": ("postgresql", "pg", "utf8"), "mysql": ("mysql2", "mysql2", "utf8mb4")}[site.dialect]
    instance = site.folder / "instances/default"
    for name in ["config", "files", "log", "tmp"]:
        (instance / name).mkdir(parents=True)
    settings = {"adapter": adapter, "encoding": encoding, "url": site.url(postgres=adapter, mysql=adapter)}
    (instance / "config/database.yml").write_text(json.dumps({"production": settings}))
    (instance / "config/secret_key.txt").write_text("0123456789abcdef" * 4)
    (site.folder / "Gemfile.local").write_text(f"gem '{gem}' unless dependencies.any? {{ _1.name == '{gem}' }}")
    for task in ["db:migrate", "redmine:load_default_data"]:
        site.run("ruby", "bin/rake", task, REDMINE_LANG="en", RAILS_ENV="production")
    site.run("ruby", "bin/rails", "runner", HERE / "redmine.rb", RAILS_ENV="production")


def test_flyway(site, java):
    site.run(*java, HERE / "java/Migrations.java", jdbc_url(site), HERE / "java/migrations" / site.dialect)


def test_hibernate(site, java):
    site.run(*java, HERE / "java/Shop.java", jdbc_url(site))


def test_wagtail(site):
    site.run(sys.executable, "-m", "wagtail.bin.wagtail", "start", "demo", ".")
    shutil.copy(HERE / "wagtail_settings.py", site.folder / "demo/settings/local.py")
    manage = [sys.executable, "manage.py"]
    site.run(*manage, "migrate")
    site.run(*manage, "migrate", "--check")
    site.run(*manage, "shell", "--command", f"import runpy; runpy.run_path({str(HERE / 'wagtail_site.py')!r})")


def test_mlflow(site):
    site.run(sys.executable, HERE / "mlflow_runs.py", site.url(**SQLALCHEMY))


def test_optuna(site):
    site.run(sys.executable, HERE / "optuna_study.py", site.url(**SQLALCHEMY))


def test_typeorm(site):
    subprocess.run(["npm", "ci", "--loglevel=error"], cwd=HERE / "typeorm", check=True)
    site.run("node", HERE / "typeorm/blog.mjs", site.url(postgres="postgres", mysql="mysql"))


@pytest.mark.parametrize("site", ["mysql"], indirect=True)
def test_wordpress(site, debian):
    debian("wordpress", "wordpress-theme-twentytwentythree", "php-cli", "php-mysql", "php-xml")
    copy_package("/usr/share/wordpress", site.folder, ".htaccess", "wp-config.php")
    (port,) = servers.free_ports(1)
    url = f"http://127.0.0.1:{port}"
    settings = {
        "DB_HOST": f"127.0.0.1:{site.port}", "DB_NAME": site.name, "DB_USER": USERS["mysql"], "DB_PASSWORD": "",
        "DB_CHARSET": "utf8mb4", "DB_COLLATE": "", "WP_HOME": url, "WP_SITEURL": url,
        "WP_HTTP_BLOCK_EXTERNAL": True, "DISABLE_WP_CRON": True, "AUTOMATIC_UPDATER_DISABLED": True,
    }
    lines = [f"define('{name}', {json.dumps(value)});" for name, value in settings.items()]
    # WordPress only logs a failed statement, and continues.
    errors = site.folder / "errors.log"
    errors.touch()
    lines += [f"ini_set('error_log', '{errors}');", "$table_prefix = 'wp_';", "require_once ABSPATH . 'wp-settings.php';"]
    (site.folder / "wp-config.php").write_text("\n".join(["<?php", *lines]))
    with servers.running(["php", "-S", f"127.0.0.1:{port}", "-t", site.folder], site.folder / "server.log"):
        servers.eventually(lambda: servers.DIRECT.open(f"{url}/readme.html"))
        try:
            for step in ["install", "write", "browse"]:
                site.run("php", HERE / "wordpress.php", step)
        finally:
            assert [line for line in errors.read_text().splitlines() if "database error" in line] == []
