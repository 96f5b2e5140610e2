# The simulator: the real core and log over a simulated world.  Output under build/sim/ (or BUILD=...).
TOP := ../..
SOURCE ?= $(TOP)/src
# The dependency files name their targets by this path, so every caller must spell it the same way.
BUILD ?= $(abspath $(TOP))/build/sim
CFLAGS ?= -O2 -g1
FLAGS := -std=c11 -D_POSIX_C_SOURCE=200809L -Wall -Wextra -Wno-unused-parameter -Werror \
	-I../unit/server -I$(SOURCE) -I. -MMD -MP

# CORE_ARCHIVE can name an archive that already has these files, compiled.
SOURCES := $(if $(CORE_ARCHIVE),,$(foreach folder,base paxos libs/command libs/log,$(wildcard $(SOURCE)/$(folder)/*.c)))
OBJECTS := $(patsubst $(SOURCE)/%.c,$(BUILD)/src/%.o,$(SOURCES)) \
	$(BUILD)/shared/watch.o $(BUILD)/shared/watch_answer.o $(BUILD)/shared/watch_digest.o \
	$(patsubst %.c,$(BUILD)/%.o,$(wildcard *.c))

$(BUILD)/sim: $(OBJECTS) $(CORE_ARCHIVE)
	@$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^

$(BUILD)/src/%.o: $(SOURCE)/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

# These include PostgreSQL's headers, for which ../unit/server stands in.
$(BUILD)/shared/%.o: $(SOURCE)/store/shared/%.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(CC) $(FLAGS) $(CFLAGS) -c -o $@ $<

clean:
	rm -rf $(BUILD)

-include $(OBJECTS:.o=.d)

.PHONY: clean
