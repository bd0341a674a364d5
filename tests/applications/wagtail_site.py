"""Edits, publishes and searches the pages of a Wagtail site. Django's shell runs this file."""

import io

import PIL.Image
from django.contrib.auth.models import User
from django.core.files.images import ImageFile
from django.core.management import call_command
from django.test import Client
from home.models import HomePage
from wagtail.images.models import Image
from wagtail.models import Page

browser = Client()
editor = User.objects.create_superuser("editor", "editor@example.com", "secret")
assert browser.login(username="editor", password="secret")
home = HomePage.objects.get()


def post(path, **form):
    response = browser.post(f"/admin/{path}", form)
    assert response.status_code == 302, (path, response.status_code)


def titles(results):
    return sorted(page.title for page in results)


PUBLISH = {"action-publish": "1"}
for slug, title in [("bread", "Baking rye bread"), ("cakes", "Baking cakes"), ("tea", "Green tea")]:
    post(f"pages/add/home/homepage/{home.id}/", title=title, slug=slug, **PUBLISH)
home.refresh_from_db()
bread, cakes, tea = home.get_children()
post(f"pages/{tea.id}/edit/", title="Black tea", slug="tea")
assert "Green tea" in browser.get("/tea/").text
post(f"pages/{tea.id}/edit/", title="Black tea", slug="tea", **{"action-submit": "1"})
task = tea.current_workflow_task
task.on_action(tea.current_workflow_task_state, editor, "approve")
assert "Black tea" in browser.get("/tea/").text
post(f"pages/{cakes.id}/move/{bread.id}/confirm/")
assert "Baking cakes" in browser.get("/bread/cakes/").text

picture = io.BytesIO()
PIL.Image.new("RGB", (40, 20)).save(picture, "PNG")
image = Image.objects.create(title="A brown loaf", file=ImageFile(picture, "loaf.png"))
image.tags.add("bakery")
assert image.get_rendition("width-10").height == 5

for _ in range(2):
    assert titles(Page.objects.live().search("baking")) == ["Baking cakes", "Baking rye bread"]
    assert titles(Page.objects.search("rye baking", operator="and")) == ["Baking rye bread"]
    assert titles(Page.objects.autocomplete("blac")) == ["Black tea"]
    assert titles(Image.objects.search("loaf")) == ["A brown loaf"]
    call_command("update_index")
assert "Baking rye bread" in browser.get("/search/?query=bread").text

reports = ["site-history", "aging-pages", "locked", "workflow", "workflow_tasks", "page-types-usage"]
paths = ["", f"pages/{home.id}/", "pages/search/?q=tea", "images/", "images/?q=loaf", "documents/", "users/", "redirects/"]
paths += [f"pages/{tea.id}/{view}/" for view in ["edit", "history"]] + [f"reports/{name}/" for name in reports]
for path in paths:
    assert browser.get(f"/admin/{path}").status_code == 200, path

post(f"pages/{bread.id}/delete/")
assert titles(home.get_descendants()) == ["Black tea"]
assert titles(Page.objects.search("baking")) == []
assert not any(Page.find_problems())
