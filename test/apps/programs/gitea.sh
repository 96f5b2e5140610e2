#!/usr/bin/env bash
# Gitea (Go, xorm), a Git forge, on both nodes: issues in one repository, and comments on its first issue, by its API.
# shellcheck source=test/apps/lib.sh
. "$(dirname "$0")/../lib.sh"
ready=/api/v1/version

install() { conda_packages gitea=1.25.5; }

# It does not run as root.
gitea()
{
	local as=()
	[ "$(id -u)" -ne 0 ] || as=(setpriv --reuid nobody --regid nogroup --clear-groups env USER=nobody)
	mkdir -p "node$node" && chmod 777 . "node$node"
	cat >"node$node/app.ini" <<-INI
		WORK_PATH = $PWD/node$node
		[server]
		HTTP_ADDR = 127.0.0.1
		HTTP_PORT = $port
		DISABLE_SSH = true
		OFFLINE_MODE = true
		[database]
		DB_TYPE = postgres
		HOST = $PGHOST:$PGPORT
		NAME = $PGDATABASE
		USER = $PGUSER
		PASSWD = $PGPASSWORD
		[repository]
		ROOT = $PWD/repositories
		[security]
		INSTALL_LOCK = true
		INTERNAL_TOKEN = for-the-test
		PASSWORD_HASH_ALGO = pbkdf2\$1000\$50
		[indexer]
		ISSUE_INDEXER_TYPE = db
		[cron.update_checker]
		ENABLED = false
	INI
	chmod 666 "node$node/app.ini"
	HOME=$PWD "${as[@]}" "$home/bin/gitea" --config "$PWD/node$node/app.ini" "$@"
}

migrate()
{
	gitea migrate
	gitea admin user create --username ann --password a-long-secret --email ann@localhost --must-change-password=false
}

serve() { gitea web; }

post() { api POST "/api/v1/$1" --user ann:a-long-secret --json "$2"; }

add_issue() { post repos/ann/demo/issues "{\"title\": \"$1$2\"}" && post repos/ann/demo/issues/1/comments "{\"body\": \"$1$2\"}"; }

work()
{
	[ "$1" != a ] || post user/repos '{"name": "demo", "auto_init": true}'
	each_round add_issue "$1"
}

check()
{
	expect 'issues and their last number' "$total|$total" "$(sql -c 'SELECT count(*), max(index) FROM issue')"
	expect comments $total "$(sql -c 'SELECT count(*) FROM comment WHERE type = 0')"
}

main
