#!/usr/bin/env python3
"""Builds the manual as a site with mdBook, and checks its links: build.py <folder for tools> <output folder>

The site has only the pages of docs/. A link to another file of the repository leads below DOCS_SOURCE_URL, such as
https://example.com/team/orion/blob/main. Without that variable it becomes plain text. Links to other sites are not checked.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
DOCS = HERE.parent
ROOT = DOCS.parent
PACKAGES = {"mdbook": "0.5.2", "mdbook-mermaid": "0.17.0", "lychee": "0.23.0"}


def run(*command):
    status = subprocess.run(command, check=False).returncode
    if status != 0:
        sys.exit(f"docs: {command[0]} failed with status {status}")


def install(tools):
    folder = tools / "-".join(["docs", *PACKAGES.values()])
    run(ROOT / "tests/install", folder, *(f"{name}={version}" for name, version in PACKAGES.items()))
    os.environ["PATH"] = f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}"


def check_links(*paths):
    run("lychee", "--offline", "--include-fragments", "--no-progress", *paths)


def summary(index):
    """The site's navigation, from the headings and the rows of the manual's index."""
    lines = ["[The Orion manual](README.md)"]
    for line in index.splitlines():
        if line.startswith("## "):
            lines.append(f"\n# {line.removeprefix('## ')}\n")
        elif row := re.match(r"\| (\[.+?\]\(.+?\))", line):
            lines.append(f"- {row[1]}")
    return "\n".join(lines) + "\n"


def link_to_repository(link):
    url = os.environ.get("DOCS_SOURCE_URL")
    return f"[{link['text']}]({url.rstrip('/')}/{link['path']})" if url else link["text"]


def stage(book):
    source = book / "src"
    shutil.rmtree(source, ignore_errors=True)
    shutil.copytree(DOCS, source, ignore=shutil.ignore_patterns(HERE.name))
    shutil.copy(HERE / "book.toml", book)
    for page in source.glob("*/*.md"):
        text = page.read_text(encoding="utf-8")
        text = re.sub(r"\[(?P<text>[^][]+)\]\(\.\./\.\./(?P<path>[^)]+)\)", link_to_repository, text)
        page.write_text(text, encoding="utf-8")
    (source / "SUMMARY.md").write_text(summary((DOCS / "README.md").read_text(encoding="utf-8")), encoding="utf-8")


def main():
    tools, book = (Path(argument).resolve() for argument in sys.argv[1:])
    install(tools)
    check_links(ROOT / "README.md", DOCS)
    stage(book)
    run("mdbook-mermaid", "install", book)
    shutil.copy(HERE / "mermaid-init.js", book)
    run("mdbook", "build", book)
    # mdBook's page for a missing address links to the root of the web server.
    check_links("--exclude-path", r"404\.html", book / "site")
    print(f"The manual is in {book / 'site/index.html'}")


if __name__ == "__main__":
    main()
