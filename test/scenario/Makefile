# Stories on real cores.  "make run" plays them and compares; "make write" writes down what happens.
TOP = ../..
BUILD = $(TOP)/build/scenario
CFLAGS ?= -g -O1
ALL_CFLAGS = -std=c11 -Wall -Wextra -Wno-unused-parameter -Werror -I$(TOP)/src $(CFLAGS)
STORIES = $(sort $(wildcard *.txt))
# CORE_ARCHIVE can name an archive that already has these files, compiled.
CORE = $(or $(CORE_ARCHIVE),$(wildcard $(TOP)/src/base/*.c $(TOP)/src/paxos/*.c $(TOP)/src/libs/command/*.c))

all: $(BUILD)/scenario

$(BUILD)/scenario: scenario.c $(wildcard $(TOP)/src/base/*.[ch] $(TOP)/src/paxos/*.[ch] $(TOP)/src/libs/command/*.[ch])
	@mkdir -p $(BUILD)
	$(CC) $(ALL_CFLAGS) $(LDFLAGS) scenario.c $(CORE) -o $@

run: all
	ASAN_OPTIONS=detect_leaks=0 $(BUILD)/scenario $(STORIES)

write: all
	ASAN_OPTIONS=detect_leaks=0 $(BUILD)/scenario --write $(STORIES)

.PHONY: all run write
