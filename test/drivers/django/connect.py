"""Connects with the URL in the first argument, and runs the statement in the second."""
import sys

import dj_database_url
from django.conf import settings
from django.db import connection

settings.configure(DATABASES={"default": dj_database_url.parse(sys.argv[1])})
with connection.cursor() as cursor:
    cursor.execute(sys.argv[2])
