# PostgreSQL with paxoskv in it: Debian's own server, the extension built in a first stage of which only what runs
# is kept.  Context: the repository's root.
#
#   docker build -f docker/Dockerfile -t paxoskv:17 .
#   docker build -f docker/Dockerfile -t paxoskv:15 --build-arg SUITE=bookworm --build-arg PG_MAJOR=15 .
#
# PG_MAJOR has to be one that the suite has: 15 in bookworm, 17 in trixie.  Ubuntu has the others, as BASE: 16 in ubuntu:24.04,
# 18 in ubuntu:26.04.

ARG SUITE=trixie
ARG BASE=debian:${SUITE}-slim

FROM ${BASE} AS build
ARG PG_MAJOR=17
ENV DEBIAN_FRONTEND=noninteractive LC_ALL=C

# postgresql-server-dev depends on all of clang and LLVM, for bitcode that is not built here (a gigabyte): its files
# are enough, with pg_config, which the client has.
RUN set -e; \
	apt-get -q -o APT::Update::Error-Mode=any update; \
	apt-cache show "postgresql-${PG_MAJOR}" >/dev/null 2>&1 || { \
		echo "this suite has no PostgreSQL ${PG_MAJOR}: choose SUITE and PG_MAJOR that belong together" >&2; exit 1; }; \
	apt-get -q -y install --no-install-recommends -o DPkg::Options::=--force-unsafe-io \
		gcc libc6-dev make libpq-dev libprotobuf-c-dev protobuf-c-compiler libssl-dev liblz4-dev libzstd-dev \
		libmicrohttpd-dev libjansson-dev; \
	cd /tmp; \
	apt-get -q download "postgresql-server-dev-${PG_MAJOR}" "postgresql-client-${PG_MAJOR}"; \
	for package in postgresql-*.deb; do dpkg -x "$package" /; done; \
	rm -rf postgresql-*.deb /var/lib/apt/lists/*

WORKDIR /paxoskv
COPY Makefile paxoskv.control ./
COPY sql sql
COPY src src
# The settings' names go with it, so that the entrypoint knows a PAXOSKV_... that is none.
RUN set -e; \
	make -s -j "$(nproc)" -f Makefile PG_CONFIG="/usr/lib/postgresql/${PG_MAJOR}/bin/pg_config" WERROR=1 all; \
	make -s -f Makefile PG_CONFIG="/usr/lib/postgresql/${PG_MAJOR}/bin/pg_config" DESTDIR=/out install; \
	strip --strip-unneeded /out/usr/lib/postgresql/*/lib/paxoskv.so /out/usr/lib/postgresql/*/bin/paxosctl \
		/out/usr/lib/postgresql/*/bin/paxoskv-log; \
	rm -r /out/usr/share/postgresql/*/man; \
	grep -hoE '"paxoskv\.[a-z_]+"' src/store/shared/settings.c | tr -d '"' | sort -u \
		>"/out/usr/share/postgresql/${PG_MAJOR}/extension/paxoskv.settings"

FROM ${BASE}
ARG PG_MAJOR=17

# JIT=yes keeps PostgreSQL's just-in-time compiler, as Debian 13's package has it.  From PostgreSQL 18 on Debian
# leaves it to a package of its own: LLVM is as large as all the rest, and a store of keys and values has no use for it.
# Without llvmjit.so the server plans without it and says nothing.
ARG JIT=no

# A fixed id, the one of the official image: volumes outlive images.  No cluster is made by installing, and
# documentation and translations stay out (as in Debian's own slim images; licences stay in, as there).
RUN set -e; \
	export DEBIAN_FRONTEND=noninteractive LC_ALL=C; \
	groupadd --system --gid 999 postgres; \
	useradd --system --uid 999 --gid 999 --no-create-home --home-dir /var/lib/postgresql --shell /bin/bash postgres; \
	printf 'path-exclude /usr/share/%s/*\n' doc man info locale lintian >/etc/dpkg/dpkg.cfg.d/paxoskv-slim; \
	echo 'path-include /usr/share/doc/*/copyright' >>/etc/dpkg/dpkg.cfg.d/paxoskv-slim; \
	[ "$JIT" = yes ] || printf 'path-exclude %s\n' '/usr/lib/*/libLLVM*' '/usr/lib/*/libz3.so*' \
		"/usr/lib/postgresql/*/lib/llvmjit*" "/usr/lib/postgresql/*/lib/bitcode/*" >>/etc/dpkg/dpkg.cfg.d/paxoskv-slim; \
	mkdir -p /etc/postgresql-common/createcluster.d; \
	echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/none.conf; \
	apt-get -q -o APT::Update::Error-Mode=any update; \
	apt-get -q -y install --no-install-recommends -o DPkg::Options::=--force-unsafe-io \
		"postgresql-${PG_MAJOR}" liblz4-1 libprotobuf-c1 libzstd1 libmicrohttpd12 libjansson4 \
		curl libnss-wrapper openssl tini xz-utils zstd; \
	apt-get clean; \
	rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old /var/log/* /tmp/*

COPY --from=build /out /
COPY LICENSE /usr/share/doc/paxoskv/copyright
COPY docker/entrypoint docker/health docker/members docker/replicas docker/machine-label docker/kubernetes-get /usr/local/bin/

# The directories that volumes are mounted on: a new volume takes owner and mode from them.  Whoever docker run --user names
# may make files in them, as in the official image; what the server makes there is for its user alone.
RUN set -e; \
	mkdir -p /docker-entrypoint-initdb.d; \
	install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data /var/lib/paxoskv /run/paxoskv; \
	install -d -o postgres -g postgres -m 3777 /run/postgresql

ENV PG_MAJOR=${PG_MAJOR} \
	PATH=/usr/lib/postgresql/${PG_MAJOR}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
	LANG=C.UTF-8 \
	PGDATA=/var/lib/postgresql/data

VOLUME ["/var/lib/postgresql/data", "/var/lib/paxoskv"]
USER postgres
EXPOSE 5432
# Fast shutdown: clients are disconnected, nothing is lost.  The default, SIGTERM, would wait for them.
STOPSIGNAL SIGINT
ENTRYPOINT ["entrypoint"]
CMD ["postgres"]
