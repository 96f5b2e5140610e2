# The offline reader of a log directory: core and log, no PostgreSQL.  Run from anywhere: make -C src/bin/paxoskv-log

ROOT := ../../..
BUILD ?= $(ROOT)/build/paxoskv-log
CFLAGS ?= -g -O2
override CFLAGS += -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter $(if $(WERROR),-Werror)
override CPPFLAGS += -I$(ROOT)/src -MMD -MP

SOURCES := $(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/paxos/*.c $(ROOT)/src/libs/command/*.c $(ROOT)/src/libs/log/*.c)
OBJECTS := $(SOURCES:$(ROOT)/src/%.c=$(BUILD)/src/%.o) $(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c))

$(BUILD)/paxoskv-log: $(OBJECTS)
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

$(BUILD)/src/%.o: $(ROOT)/src/%.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

# The dependency files name their targets by relative paths, which are only valid for this file as it is.
$(OBJECTS): Makefile

-include $(OBJECTS:.o=.d)
