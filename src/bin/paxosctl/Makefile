# The command-line client, over libpq and the printer that psql is made of.  Run from anywhere:
#   make -C src/bin/paxosctl PG_CONFIG=...

ROOT := ../../..
BUILD ?= $(ROOT)/build/paxosctl
PG_CONFIG ?= pg_config
VERSION := $(shell sed -n "s/^default_version *= *'\(.*\)'/\1/p" $(ROOT)/paxoskv.control)
INCLUDES := $(foreach kind,includedir includedir-server pkgincludedir,$(shell $(PG_CONFIG) --$(kind)))
CFLAGS ?= -g -O2
override CFLAGS += -std=gnu11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter $(if $(WERROR),-Werror)
override CPPFLAGS += -I$(BUILD) -iquote . -iquote $(ROOT)/src -DVERSION='"$(VERSION)"' -MMD -MP
override CPPFLAGS += -DSERVER_BINDIR='"$(shell $(PG_CONFIG) --bindir)"'
override CPPFLAGS += $(patsubst %,-I%,$(sort $(INCLUDES) $(addsuffix /internal,$(INCLUDES))))
LIBRARIES := -L$(shell $(PG_CONFIG) --pkglibdir) -L$(shell $(PG_CONFIG) --libdir) -lpgfeutils -lpgcommon -lpgport -lpq -lzstd \
	-lmicrohttpd -ljansson -lcrypto -lm -ldl -pthread

# The pure code, of which the linker takes what reads the formats of backups and logs.
SHARED := $(patsubst $(ROOT)/src/%.c,%,$(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/paxos/*.c $(ROOT)/src/libs/command/*.c \
	$(ROOT)/src/store/shards/rules/*.c $(ROOT)/src/libs/log/format.c))
SHARED_OBJECTS := $(SHARED:%=$(BUILD)/src/%.o)
OBJECTS := $(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c backup/*.c clone/*.c setup/*.c ui/*.c))
TEXTS := $(patsubst %,$(BUILD)/%.h,manual.1 completion.bash completion.zsh page_files setup/upgrade_steps.sh)
PAGE := $(sort $(wildcard $(addprefix ui/page/*.,html css js svg)))

all: $(BUILD)/paxosctl $(BUILD)/paxosctl.1

$(BUILD)/paxosctl: $(OBJECTS) $(BUILD)/shared.a
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LIBRARIES) $(LDLIBS)

$(BUILD)/shared.a: $(SHARED_OBJECTS)
	rm -f $@
	$(AR) rcs $@ $^

$(BUILD)/paxosctl.1: $(BUILD)/paxosctl
	$< manual-page >$@

# PostgreSQL's prefix may have the iconv.h of GNU libiconv, which would hide that of the C library.
$(BUILD)/backup/json_file.o: private INCLUDES :=

$(BUILD)/%.o: %.c $(ROOT)/paxoskv.control
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

$(BUILD)/src/%.o: $(ROOT)/src/%.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

# A text as C strings.
texts: $(TEXTS)
$(BUILD)/help.o $(BUILD)/ui/server.o $(BUILD)/setup/upgrade_steps.o: $(TEXTS)
$(BUILD)/%.h: %
	@mkdir -p $(@D)
	sed -e 's/[\\"]/\\&/g' -e 's/@VERSION@/$(VERSION)/' -e 's/.*/"&\\n"/' $< >$@

# The console's files, as the rows of a C array.
$(BUILD)/page_files.h: $(PAGE) ui/page
	@mkdir -p $(@D)
	for file in $(PAGE); do \
		echo "{\"$${file##*/}\", $$(wc -c <$$file), (const unsigned char[]){"; \
		od -A n -v -t u1 $$file | sed 's/[0-9][0-9]*/&,/g'; \
		echo '}},'; \
	done >$@.new && mv $@.new $@

.PHONY: all texts
-include $(OBJECTS:.o=.d) $(SHARED_OBJECTS:.o=.d)
