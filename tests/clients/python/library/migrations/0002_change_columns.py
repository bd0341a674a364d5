"""Django rebuilds the parent table for each of the first two operations."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("library", "0001_initial"),)
    operations = (
        migrations.AlterField("Author", "name", models.CharField(max_length=100, unique=True)),
        migrations.AddField("Author", "active", models.BooleanField(default=True)),
        migrations.RenameField("Book", "name", "title"),
    )
