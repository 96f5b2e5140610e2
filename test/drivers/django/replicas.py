"""Writes rows and reads each one back at once, with the settings in the file that the argument names."""

import runpy
import sys

import django
from django.conf import settings
from django.db import connection, models, transaction
from django.db.models.expressions import RawSQL

manual = runpy.run_path(sys.argv[1])
settings.configure(DATABASES=manual["DATABASES"], DATABASE_ROUTERS=manual["DATABASE_ROUTERS"])
django.setup()


class Note(models.Model):
    id = models.BigAutoField(primary_key=True)

    class Meta:
        app_label = "shop"
        db_table = "notes"


def read(note):
    return Note.objects.annotate(on_standby=RawSQL("pg_is_in_recovery()", [])).get(pk=note.pk)


for _ in range(200):
    assert read(Note.objects.create()).on_standby
with transaction.atomic():
    assert not read(Note.objects.create()).on_standby
connection.close()
