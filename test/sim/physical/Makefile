# The simulator of physical mode, around the code in src/physical/rules.  Output goes to build/physical/, or to BUILD.
#
#   make check                          a short run, the scenarios and the planted bugs; the unit layer of "make check" runs this
#   make run SEEDS=20000 SEED_BASE=0    more seeds
#   make write                          records in planted-bugs which seeds catch them now
#   make mutants                        replays the test of each condition in the rules; MUTANTS=PATTERN selects some
#   make write-mutants                  records in "conditions" which tests catch them now
#   make list-mutants                   describes the mutants
ROOT := ../../..
BUILD ?= $(ROOT)/build/physical
SEEDS ?= 20000
SEED_BASE ?= 0
CFLAGS ?= -O2 -g1
# Little of the core is needed, and the linker drops the rest.
override LDFLAGS += -Wl,--gc-sections
FLAGS := -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter -ffunction-sections -I$(ROOT)/src -I.

SOURCES := $(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/physical/rules/*.c)
SOURCES += $(ROOT)/src/paxos/config.c $(ROOT)/src/paxos/quorum.c $(ROOT)/src/libs/command/term_lease.c
OBJECTS := $(SOURCES:$(ROOT)/src/%.c=$(BUILD)/src/%.o) $(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c))
SCRIPT_ENV := BUILD='$(BUILD)' COMPILE='$(CC) $(FLAGS) $(CFLAGS) $(LDFLAGS)' OBJECTS='$(OBJECTS)'
RUN_BUGS := $(SCRIPT_ENV) ./run-bugs
RUN_MUTANTS := $(SCRIPT_ENV) ./run-mutants

$(BUILD)/sim: $(OBJECTS)
	@$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^

$(BUILD)/src/%.o: $(ROOT)/src/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) -Werror -MMD -MP $(CFLAGS) -c -o $@ $<

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) -Werror -MMD -MP $(CFLAGS) -c -o $@ $<

# The scenarios take no time to run, but some to optimize.
$(BUILD)/scenario%o: override CFLAGS += -O0

check: $(BUILD)/sim
	@$< 0 300
	@$< 100000 60
	@$< scenario all
	@$(RUN_MUTANTS) --entries
	@$(RUN_BUGS)

run: $(BUILD)/sim
	@$< $(SEED_BASE) $(SEEDS)

bugs: $(BUILD)/sim
	@$(RUN_BUGS) $(BUGS)

write: $(BUILD)/sim
	@$(RUN_BUGS) --write $(BUGS)

mutants: $(BUILD)/sim
	@$(RUN_MUTANTS) '$(MUTANTS)'

write-mutants: $(BUILD)/sim
	@$(RUN_MUTANTS) --write '$(MUTANTS)'

list-mutants:
	@$(RUN_MUTANTS) --list '$(MUTANTS)'

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d)

.PHONY: check run bugs write mutants write-mutants list-mutants clean
