#!/usr/bin/env bash
# Django's own tests of its database layer, from its source distribution.  They run once, through a secondary.
# shellcheck source=test/apps/lib.sh
. "$(dirname "$0")/../lib.sh"

version=5.2.7
APPS_STEPS="install configure alone ${APPS_REPLACE:+restore}"

install()
{
	python3 -m pip download --quiet --disable-pip-version-check --no-deps --no-binary Django "Django==$version"
	python_packages "Django==$version" 'psycopg[binary]==3.2.10'
	tar -C "$home" -xf ./[Dd]jango-$version.tar.gz --strip-components=1 --wildcards '*/tests'
}

# The tests also need a second database, which is not what is tested here.
configure()
{
	cat >apps_settings.py <<-'PYTHON'
		import os
		name = os.environ["PGDATABASE"]
		DATABASES = {
		    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": name, "TEST": {"NAME": name}},
		    "other": {"ENGINE": "django.db.backends.sqlite3"},
		}
		SECRET_KEY, USE_TZ = "tests", False
		DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
		PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
	PYTHON
}

work()
{
	local status=0
	PYTHONPATH=$PWD python "$home/tests/runtests.py" --settings apps_settings --keepdb --noinput --parallel 1 \
		migrations schema transactions select_for_update postgres_tests >suite.log 2>&1 || status=1
	[ $status -eq 0 ] || tail -n 250 suite.log
	grep -E '^(ERROR|FAIL): |^Ran |^OK|^FAILED' suite.log | tee /dev/fd/3
	return $status
}

main
