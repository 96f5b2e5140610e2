# The extension itself, plain PGXS: make, make install, make installcheck, with PG_CONFIG=... for another server.
# WERROR=1 makes warnings errors.  Everything else (demo, check, lint, ...) is in GNUmakefile.

MODULE_big = paxoskv
EXTENSION = paxoskv
DATA = $(wildcard sql/*--*.sql)

WIRE = src/libs/transport/paxoskv.pb-c
SOURCES = $(filter-out $(WIRE).c $(PLUGIN).c src/bin/%,$(shell find src -name '*.c'))
OBJS = $(sort $(SOURCES:.c=.o)) $(WIRE).o
PLUGIN = src/physical/guard/paxoskv_login_guard

# A regression test is any file in sql/ that is not an install or upgrade script (those have -- in their names).
REGRESS = $(foreach file,$(sort $(wildcard sql/*.sql)),$(if $(findstring --,$(file)),,$(basename $(notdir $(file)))))
REGRESS_OPTS = --inputdir=. --temp-config=test/regress.conf --launcher=test/regress-launcher

PG_CPPFLAGS = -Isrc -I$(includedir)
# A server has the libraries of many extensions in one process: PostgreSQL finds in this one what is marked PGDLLEXPORT.
PG_CFLAGS = -fvisibility=hidden -Wall -Wextra -Wno-unused-parameter -Wno-declaration-after-statement -MMD -MP
ifdef WERROR
PG_CFLAGS += -Werror
endif
SHLIB_LINK = -lprotobuf-c -lssl -lcrypto -lpq
# These keep what each statement uses on a few pages: its functions, and the small variables.
PG_CFLAGS += -ffunction-sections -fdata-sections -fno-plt
SHLIB_LINK += -Wl,-T,$(srcdir)/src/statement_path.ld -Wl,--sort-section=alignment

DEPENDENCIES = $(OBJS:.o=.d) $(PLUGIN).d
EXTRA_CLEAN = $(DEPENDENCIES) $(PLUGIN).o $(PLUGIN).so $(WIRE).c $(WIRE).h build/paxoskv-log build/paxosctl

# Nothing here is worth inlining into a query, and bitcode would double the time of a build.
override with_llvm = no

PG_CONFIG ?= pg_config
PGXS := $(shell $(PG_CONFIG) --pgxs 2>/dev/null)
ifeq ($(wildcard $(PGXS)),)
$(error $(PG_CONFIG) names no PostgreSQL server with its development files: "make deps" installs what a build needs, \
	PG_CONFIG=/path/to/pg_config names another server)
endif
include $(PGXS)

# The programs in src/bin, installed beside the server's.  The client needs the library that psql's printer is in: where the
# packages of PostgreSQL leave it out, the extension is built all the same.
PROGRAMS = paxoskv-log
ifneq ($(and $(wildcard src/bin/paxosctl/Makefile),$(wildcard $(includedir)/libpq-fe.h),$(wildcard \
	$(pkglibdir)/libpgfeutils.a $(libdir)/libpgfeutils.a)),)
PROGRAMS += paxosctl
endif

# What else a build needs; without it make would end in the middle, with a compiler's words.
.PHONY: requirements
requirements:
	@missing() { echo "$$1 is missing: \"make deps\" installs what a build needs ($$2)" >&2; exit 1; }; \
	command -v $(firstword $(CC)) >/dev/null || missing "the compiler $(firstword $(CC))" "on Debian the package gcc"; \
	command -v protoc-c >/dev/null || missing protoc-c "on Debian the package protobuf-c-compiler"; \
	has() { echo "#include <$$1>" | $(CC) $(CPPFLAGS) -E - >/dev/null 2>&1 || missing "the header $$1" "on Debian the package $$2"; }; \
	has stdio.h libc6-dev; has protobuf-c/protobuf-c.h libprotobuf-c-dev; has openssl/ssl.h libssl-dev; \
	has lz4.h liblz4-dev; has zstd.h libzstd-dev; has libpq-fe.h libpq-dev; has postgres.h postgresql-server-dev-$(MAJORVERSION); \
	$(if $(filter paxosctl,$(PROGRAMS)),has microhttpd.h libmicrohttpd-dev; has jansson.h libjansson-dev)
$(OBJS) $(PLUGIN).o $(WIRE).h $(PROGRAMS:%=program-%): | requirements

# The generated header has to be there before anything is compiled; later the .d files know who needs it.
$(OBJS): | $(WIRE).h
$(WIRE).c: $(WIRE).h
	@test -f $@ && touch $@
$(WIRE).h: src/libs/transport/paxoskv.proto
	protoc-c --proto_path=src/libs/transport --c_out=src/libs/transport paxoskv.proto

# Generated code is not held to our warnings.
$(WIRE).o: override CFLAGS += -w

-include $(DEPENDENCIES)

# PostgreSQL looks for local_preload_libraries only in this directory.
all: $(PLUGIN).so
install: install-plugin
uninstall: uninstall-plugin
.PHONY: install-plugin uninstall-plugin
install-plugin: $(PLUGIN).so
	$(MKDIR_P) '$(DESTDIR)$(pkglibdir)/plugins'
	$(INSTALL_SHLIB) $< '$(DESTDIR)$(pkglibdir)/plugins/'
uninstall-plugin:
	rm -f '$(DESTDIR)$(pkglibdir)/plugins/$(notdir $(PLUGIN)).so'

# Debian has the server's programs in a directory that is on nobody's PATH, and links to its own from there: so do we, if
# this is an installation and not the making of a package.
LINKS = $(if $(DESTDIR),,$(if $(filter /usr/lib/postgresql/%/bin,$(bindir)),/usr/local/bin))
# The same goes for the manual page, whose directory man does not search.
MAN_LINKS = $(if $(LINKS),$(LINKS:%/bin=%)/share/man/man1)
all: $(PROGRAMS:%=program-%)
install: install-programs
uninstall: uninstall-programs
.PHONY: $(PROGRAMS:%=program-%) install-programs uninstall-programs
$(PROGRAMS:%=program-%): program-%:
	@$(MAKE) --no-print-directory -C src/bin/$* BUILD=../../../build/$* PG_CONFIG='$(PG_CONFIG)'
install-programs: $(PROGRAMS:%=program-%)
	$(MKDIR_P) '$(DESTDIR)$(bindir)' '$(DESTDIR)$(mandir)/man1'
	for program in $(PROGRAMS); do \
		$(INSTALL_PROGRAM) build/$$program/$$program '$(DESTDIR)$(bindir)/' || exit; \
		$(if $(LINKS),ln -sf "$(bindir)/$$program" '$(LINKS)/' || exit;) \
	done
	$(INSTALL_SCRIPT) src/bin/paxoskv-convert '$(DESTDIR)$(bindir)/'
	$(if $(LINKS),ln -sf '$(bindir)/paxoskv-convert' '$(LINKS)/')
ifneq ($(filter paxosctl,$(PROGRAMS)),)
	$(INSTALL_DATA) build/paxosctl/paxosctl.1 '$(DESTDIR)$(mandir)/man1/'
	$(if $(MAN_LINKS),$(MKDIR_P) '$(MAN_LINKS)' && ln -sf '$(mandir)/man1/paxosctl.1' '$(MAN_LINKS)/')
endif
uninstall-programs:
	rm -f $(PROGRAMS:%='$(DESTDIR)$(bindir)/%') '$(DESTDIR)$(bindir)/paxoskv-convert' '$(DESTDIR)$(mandir)/man1/paxosctl.1'
	$(if $(LINKS),for program in $(PROGRAMS) paxoskv-convert; do [ -e "$(LINKS)/$$program" ] || rm -f "$(LINKS)/$$program"; done)
	$(if $(MAN_LINKS),[ -e '$(MAN_LINKS)/paxosctl.1' ] || rm -f '$(MAN_LINKS)/paxosctl.1')

# What root has built on the way, in a clone of somebody else's, is that user's: his next make has to write it.
install: hand-over
.PHONY: hand-over
hand-over: all install-programs
	@[ "$$(id -u)" -ne 0 ] || { chown --reference=Makefile build && \
		find paxoskv.so src $(PROGRAMS:%=build/%) -user root -exec chown -h --reference=Makefile {} +; }
