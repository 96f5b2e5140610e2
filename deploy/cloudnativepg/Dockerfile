# paxoskv as an image volume for CloudNativePG: only the extension's files, and the one library that its images lack.
# Context: the repository's root.  BASE is the image that your Cluster runs (imageName), with PostgreSQL 18 or later.
#
#   docker build -f deploy/cloudnativepg/Dockerfile --build-arg BASE=IMAGE -t paxoskv-extension:18 .

ARG BASE
FROM ${BASE} AS build
ARG PG_MAJOR=18
USER root
ENV DEBIAN_FRONTEND=noninteractive LC_ALL=C
# postgresql-server-dev depends on all of clang and LLVM, for bitcode that is not built here: its files are enough.
RUN set -e; \
	apt-get -q -o APT::Update::Error-Mode=any update; \
	apt-get -q -y install --no-install-recommends -o DPkg::Options::=--force-unsafe-io \
		gcc libc6-dev make libpq-dev libprotobuf-c-dev protobuf-c-compiler libssl-dev liblz4-dev libzstd-dev \
		libmicrohttpd-dev libjansson-dev; \
	cd /tmp; \
	apt-get -q download "postgresql-server-dev-${PG_MAJOR}"; \
	dpkg -x postgresql-server-dev-*.deb /

WORKDIR /paxoskv
COPY Makefile paxoskv.control ./
COPY sql sql
COPY src src
RUN set -e; \
	make -s -j "$(nproc)" -f Makefile PG_CONFIG="/usr/lib/postgresql/${PG_MAJOR}/bin/pg_config" all; \
	make -s -f Makefile PG_CONFIG="/usr/lib/postgresql/${PG_MAJOR}/bin/pg_config" DESTDIR=/out install; \
	mkdir -p /image/lib /image/share/extension /image/system; \
	cp "/out/usr/lib/postgresql/${PG_MAJOR}/lib/paxoskv.so" /image/lib/; \
	strip --strip-unneeded /image/lib/paxoskv.so; \
	cp "/out/usr/share/postgresql/${PG_MAJOR}/extension"/paxoskv* /image/share/extension/; \
	cp -P /usr/lib/*-linux-gnu/libprotobuf-c.so.* /image/system/

FROM scratch
COPY --from=build /image /
COPY LICENSE /
