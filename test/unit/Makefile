# Unit tests of the code that needs no PostgreSQL.  Run from anywhere: make -C test/unit run
#
#   make run                                   builds and runs all
#   make run TESTS="test_command"              only these
#   make run CFLAGS="-g -O1 -fsanitize=address,undefined" BUILD=../../build/unit-asan

ROOT := ../..
BUILD ?= $(ROOT)/build/unit
# Optimizing a test's own file takes longer than it saves.  Full debug information adds a third to an optimized build.
CFLAGS ?= $(if $(filter test_%.o,$(@F)),-g -O0,-g1 -O2)
override CFLAGS += -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter -Werror
override CPPFLAGS += -I$(ROOT)/src -MMD -MP
LDLIBS += -lpthread -lm

SOURCES := $(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/paxos/*.c $(ROOT)/src/libs/command/*.c $(ROOT)/src/libs/log/*.c)
SOURCES += $(wildcard $(ROOT)/src/store/shards/rules/*.c)
OBJECTS := $(SOURCES:$(ROOT)/src/%.c=$(BUILD)/src/%.o)
HELPERS := $(filter-out test_%.c,$(wildcard *.c))
OBJECTS += $(HELPERS:%.c=$(BUILD)/%.o)
TESTS ?= $(basename $(wildcard test_*.c)) test_shard_model
PROGRAMS := $(TESTS:%=$(BUILD)/%)

# Only what speaks of the transport is linked with it, and with its libraries.
WIRE := $(ROOT)/src/libs/transport/paxoskv.pb-c
TRANSPORT_SOURCES := $(sort $(wildcard $(ROOT)/src/libs/transport/*.c) $(WIRE).c)
TRANSPORT_OBJECTS := $(TRANSPORT_SOURCES:$(ROOT)/src/%.c=$(BUILD)/src/%.o)
TRANSPORT_TESTS := $(basename $(shell grep -l 'include "libs/transport/' test_*.c))
TRANSPORT_PROGRAMS := $(filter $(TRANSPORT_TESTS:%=$(BUILD)/%),$(PROGRAMS))

all: $(PROGRAMS)
core: $(BUILD)/core.a

# An archive (of test helpers too), so that a program takes only the objects it needs.
$(BUILD)/core.a: $(OBJECTS)
	@rm -f $@
	$(AR) rcs $@ $^

$(BUILD)/transport.a: $(TRANSPORT_OBJECTS)
	@rm -f $@
	$(AR) rcs $@ $^

$(TRANSPORT_OBJECTS) $(TRANSPORT_PROGRAMS:=.o): | $(WIRE).h
$(BUILD)/src/libs/transport/paxoskv.pb-c.o: override CFLAGS += -w
$(WIRE).c: $(WIRE).h
	@test -f $@ && touch $@
$(WIRE).h: $(ROOT)/src/libs/transport/paxoskv.proto
	protoc-c --proto_path=$(@D) --c_out=$(@D) paxoskv.proto

$(TRANSPORT_PROGRAMS): LDLIBS += -lprotobuf-c -lssl -lcrypto
$(TRANSPORT_PROGRAMS): $(BUILD)/%: $(BUILD)/%.o $(BUILD)/transport.a $(BUILD)/core.a
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(filter-out $(TRANSPORT_PROGRAMS) %/test_shard_model,$(PROGRAMS)): $(BUILD)/%: $(BUILD)/%.o $(BUILD)/core.a
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# Without arguments, the model of test/sim/shards does its short run.
MODEL_OBJECTS := $(patsubst ../sim/shards/%.c,$(BUILD)/model/%.o,$(wildcard ../sim/shards/*.c))
$(BUILD)/test_shard_model: $(MODEL_OBJECTS) $(BUILD)/core.a
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

$(BUILD)/model/%.o: ../sim/shards/%.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

# It runs code that includes PostgreSQL's headers.
$(BUILD)/test_watch.o: override CPPFLAGS += -Iserver

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

$(BUILD)/src/%.o: $(ROOT)/src/%.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(CPPFLAGS) -c -o $@ $<

# The transport tests spend a minute waiting for timeouts, so with -j they run beside the others.  They take turns among
# themselves, because two of them could pick the same free port.
run: run-transport run-others
	@! grep -q FAILED $(BUILD)/run-transport.results $(BUILD)/run-others.results
run-transport: $(TRANSPORT_PROGRAMS)
run-others: $(filter-out $(TRANSPORT_PROGRAMS),$(PROGRAMS))

# A program's output is shown only if it failed.
run-transport run-others:
	@mkdir -p $(BUILD)
	@for test in $(notdir $^); do \
		if $(BUILD)/$$test > $(BUILD)/$$test.out 2>&1; then \
			printf '%-28s ok (%s checks)\n' $$test $$(grep -c '^ok ' $(BUILD)/$$test.out); \
			grep '^# skipped' $(BUILD)/$$test.out; \
		else \
			printf '%-28s FAILED, all of its output is in %s\n' $$test $(BUILD)/$$test.out; \
			grep -A2 -v '^ok ' $(BUILD)/$$test.out | tail -n 60; \
		fi; \
	done | tee $(BUILD)/$@.results

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d) $(TRANSPORT_OBJECTS:.o=.d) $(MODEL_OBJECTS:.o=.d) $(TESTS:%=$(BUILD)/%.d)

.PHONY: all core run run-transport run-others clean
.SECONDARY:
