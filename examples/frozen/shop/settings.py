"""The connection comes from PGHOST, PGPORT and the other libpq variables."""

import os

SECRET_KEY = "for an example"
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "orders"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {
    "default": {
        "ENGINE": "replicated",
        "NAME": os.environ.get("PGDATABASE", "postgres"),
        "OPTIONS": {"options": "-c search_path=replicated,public -c paxoskv.replicate_definitions=on"},
    }
}
