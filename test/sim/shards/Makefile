# A random model of a sharded store, around the code in src/store/shards/rules.  Output goes to build/shards/, or to BUILD.
#
#   make check                          the short run and all planted bugs; the unit layer of "make check" runs this too
#   make run SEEDS=50000 SEED_BASE=0    more seeds
#   make write                          records in bugs.def which seeds catch the planted bugs now
ROOT := ../../..
BUILD ?= $(ROOT)/build/shards
SEEDS ?= 50000
SEED_BASE ?= 0
CFLAGS ?= -O2 -g
FLAGS := -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter -Werror -I$(ROOT)/src -MMD -MP

SOURCES := $(foreach folder,base paxos libs/command store/shards/rules,$(wildcard $(ROOT)/src/$(folder)/*.c))
OBJECTS := $(SOURCES:$(ROOT)/src/%.c=$(BUILD)/src/%.o) $(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c))

$(BUILD)/model: $(OBJECTS)
	@$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^

$(BUILD)/src/%.o: $(ROOT)/src/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

check: $(BUILD)/model
	@$<

run: $(BUILD)/model
	@$< seeds $(SEED_BASE) $(SEEDS)

# With room for one operation in a decision, the home prepares its other keys as a participant (N5).
run-small-home:
	@$(MAKE) run BUILD=$(BUILD)/small-home CFLAGS="$(CFLAGS) -DHOME_OPERATIONS_MAX=1"

write: $(BUILD)/model
	@$< bugs | sed -n 's|^ok - [^ ]* \([a-z_]*\) is caught by seed \([0-9]*\):.*|s/\\(, \1, [A-Z_]*,\\) [0-9]*/\\1 \2/|p' >$(BUILD)/seeds.sed
	@sed -i -f $(BUILD)/seeds.sed bugs.def

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d)

.PHONY: check run run-small-home write clean
