# Instructions per operation.  Output under build/cost/.
#
#   make run       counts them and compares with the file "expected"
#   make write     stores what is counted now
#
# Compiler and flags are fixed: another choice gives other counts.
TOP := ../..
BUILD := $(TOP)/build/cost
CC := gcc
FLAGS := -std=c11 -D_GNU_SOURCE -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror -I$(TOP)/src -MMD -MP

SOURCES := $(foreach folder,base paxos libs/command libs/log,$(wildcard $(TOP)/src/$(folder)/*.c))
OBJECTS := $(SOURCES:$(TOP)/src/%.c=$(BUILD)/src/%.o) $(BUILD)/cost.o

$(BUILD)/cost: $(OBJECTS)
	@$(CC) -o $@ $(OBJECTS) -lpthread

$(BUILD)/src/%.o: $(TOP)/src/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) -c -o $@ $<

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) -c -o $@ $<

run: $(BUILD)/cost
	@./count

write: $(BUILD)/cost
	@./count --write

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d)

.PHONY: run write clean
