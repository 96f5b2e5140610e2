# Bounded exhaustive exploration of small worlds with the real core.  Output under build/explore/ (or BUILD=...).
#
#   make run       the short version, for CI: at most 20 s
#   make full      a few minutes
#   make mutants   planted bugs of ../mutants: which does it find?
TOP := ../../..
SOURCE ?= $(TOP)/src
BUILD ?= $(TOP)/build/explore
CFLAGS ?= -O2 -g
FLAGS := -std=c11 -D_POSIX_C_SOURCE=200809L -Wall -Wextra -Wno-unused-parameter -Werror -I$(SOURCE) -I. -MMD -MP

OBJECTS := $(patsubst $(SOURCE)/%.c,$(BUILD)/src/%.o,$(foreach folder,base paxos libs/command,$(wildcard $(SOURCE)/$(folder)/*.c))) \
	$(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c))

$(BUILD)/explore: $(OBJECTS)
	@$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $(OBJECTS)

$(BUILD)/src/%.o: $(SOURCE)/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

run: $(BUILD)/explore
	$(BUILD)/explore --twins 500
	$(BUILD)/explore --short

full: $(BUILD)/explore
	$(BUILD)/explore

mutants:
	./run-mutants

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d)

.PHONY: run full mutants clean
