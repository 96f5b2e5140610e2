# Fuzz targets: clang's libFuzzer with the address and undefined-behaviour sanitizers.  README.md tells more.
#
#   make -C test/fuzz run SECONDS_EACH=30                 each target so long, as many at once as there are cores
#   make -C test/fuzz run TARGETS=fuzz_core
#   make -C test/fuzz replay                              the kept inputs, with $(CC): needs neither clang nor time
#   make -C test/fuzz seeds                               writes the inputs that fuzz_wire begins with
#   make -C test/fuzz coverage TARGETS=fuzz_log           what the inputs found so far reach, line by line

ROOT := ../..
BUILD ?= $(ROOT)/build/fuzz
SECONDS_EACH ?= 60
CLANG ?= clang
CFLAGS ?= -g -O1
override CFLAGS += -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter -Werror
override CPPFLAGS += -I$(ROOT)/src -iquote $(ROOT)/src/bin/paxosctl -MMD -MP
SANITIZE_FLAGS := -g -O1 -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=all
FUZZ_FLAGS := $(SANITIZE_FLAGS) -std=c11 -D_GNU_SOURCE -Wall -Wextra -Wno-unused-parameter -Werror
LDLIBS += -lprotobuf-c -lcrypto -lzstd

TARGETS ?= $(basename $(wildcard fuzz_*.c))
HELPERS := backend_model.c memory_disk.c core_node.c formation_world.c log_build.c log_damage.c
TRANSPORT := $(ROOT)/src/libs/transport
WIRE := $(TRANSPORT)/paxoskv.pb-c
SOURCES := $(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/paxos/*.c $(ROOT)/src/libs/command/*.c $(ROOT)/src/libs/log/*.c) \
	$(addprefix $(TRANSPORT)/,frame.c wire.c wire_formation.c wire_state.c wire_relay.c handshake.c secret.c) $(WIRE).c \
	$(patsubst %,$(ROOT)/src/bin/paxosctl/%.c,$(addprefix backup/,archive_directory backup_contents backup_file progress) memory say terminal wait)
SOURCES += $(wildcard $(ROOT)/src/store/shards/rules/*.c)
UNITS := $(SOURCES:$(ROOT)/src/%.c=src/%.o) $(HELPERS:.c=.o)

all: $(TARGETS:%=$(BUILD)/%)

# Archives, so that each target takes only the objects it needs: clang/ to fuzz, plain/ to replay, cover/ to measure.
$(BUILD)/%/code.a:
	@mkdir -p $(@D) && rm -f $@
	$(AR) rcs $@ $^
$(BUILD)/clang/code.a: $(UNITS:%=$(BUILD)/clang/%)
$(BUILD)/plain/code.a: $(UNITS:%=$(BUILD)/plain/%)
$(BUILD)/cover/code.a: $(UNITS:%=$(BUILD)/cover/%)

$(TARGETS:%=$(BUILD)/%): $(BUILD)/%: $(BUILD)/clang/%.o $(BUILD)/clang/options.o $(BUILD)/clang/code.a
	$(CLANG) $(FUZZ_FLAGS) -fsanitize=fuzzer -o $@ $^ $(LDLIBS)

# CORE_ARCHIVE can name an archive that already has these folders, compiled.
IN_CORE_ARCHIVE := src/base/% src/paxos/% src/libs/command/% src/libs/log/% src/store/shards/rules/%
$(BUILD)/rest/code.a: $(addprefix $(BUILD)/plain/,$(filter-out $(IN_CORE_ARCHIVE),$(UNITS)))
REPLAYED := $(if $(CORE_ARCHIVE),$(BUILD)/rest/code.a $(CORE_ARCHIVE),$(BUILD)/plain/code.a)

$(BUILD)/%-replay: $(BUILD)/plain/%.o $(BUILD)/plain/replay.o $(REPLAYED)
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

COVER_FLAGS := -g -O1 -fprofile-instr-generate -fcoverage-mapping
$(BUILD)/%-cover: $(BUILD)/cover/%.o $(BUILD)/cover/replay.o $(BUILD)/cover/code.a
	$(CLANG) $(COVER_FLAGS) -o $@ $^ $(LDLIBS)

# What compares numbers of its own making is not helped by their being traced, only slowed: the core and its world.
UNTRACED := backend_model fuzz_conversation core_node log_build log_damage fuzz_core memory_disk $(filter-out command entry formation,$(basename $(notdir $(wildcard $(ROOT)/src/base/*.c $(ROOT)/src/paxos/*.c $(ROOT)/src/libs/command/*.c))))
COMPILE_clang = $(CLANG) $(FUZZ_FLAGS) -fsanitize=fuzzer-no-link \
	$(if $(filter $(UNTRACED),$(basename $(notdir $<))),-fno-sanitize-coverage=trace-cmp)
COMPILE_plain = $(CC) $(CFLAGS)
COMPILE_cover = $(CLANG) $(COVER_FLAGS) -std=c11 -D_GNU_SOURCE

define compile
$$(BUILD)/$(1)/src/libs/transport/paxoskv.pb-c.o: $$(WIRE).c
	@mkdir -p $$(@D)
	$$(COMPILE_$(1)) -w $$(CPPFLAGS) -c -o $$@ $$<
$$(BUILD)/$(1)/src/%.o: $$(ROOT)/src/%.c | $$(WIRE).h
	@mkdir -p $$(@D)
	$$(COMPILE_$(1)) $$(CPPFLAGS) -c -o $$@ $$<
$$(BUILD)/$(1)/%.o: %.c | $$(WIRE).h
	@mkdir -p $$(@D)
	$$(COMPILE_$(1)) $$(CPPFLAGS) -c -o $$@ $$<
endef
$(foreach way,clang plain cover,$(eval $(call compile,$(way))))

$(WIRE).c: $(WIRE).h
	@test -f $@ && touch $@
$(WIRE).h: $(TRANSPORT)/paxoskv.proto
	protoc-c --proto_path=$(<D) --c_out=$(<D) $(<F)

# The first inputs of a target that can't guess them; they are in the repository.
seeds: $(BUILD)/seed_wire
	$(BUILD)/seed_wire corpus/fuzz_wire
$(BUILD)/seed_wire: $(BUILD)/plain/seed_wire.o $(BUILD)/plain/code.a
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

run: all
	@./run --build $(BUILD) --seconds $(SECONDS_EACH) $(TARGETS)

replay: $(TARGETS:%=$(BUILD)/%-replay)
	@failed=0; \
	for target in $(TARGETS); do \
		out=$(BUILD)/$$target-replay.out; \
		if $(BUILD)/$$target-replay corpus/$$target regressions/$$target > $$out 2>&1; then \
			printf '%-28s ok (%s)\n' $$target "$$(tail -n 1 $$out)"; \
		else \
			failed=1; \
			printf '%-28s FAILED, the input is the last one named in %s\n' $$target $$out; \
			tail -n 20 $$out; \
		fi; \
	done; \
	exit $$failed

coverage: $(TARGETS:%=$(BUILD)/%-cover)
	@for target in $(TARGETS); do \
		LLVM_PROFILE_FILE=$(BUILD)/$$target.profraw $(BUILD)/$$target-cover corpus/$$target regressions/$$target \
			$(BUILD)/$$target.corpus > /dev/null && \
		llvm-profdata merge -o $(BUILD)/$$target.profdata $(BUILD)/$$target.profraw && \
		llvm-cov show $(BUILD)/$$target-cover -instr-profile=$(BUILD)/$$target.profdata $(ROOT)/src \
			> $(BUILD)/$$target.lines && \
		echo "$$target (lines: $(BUILD)/$$target.lines)" && \
		llvm-cov report $(BUILD)/$$target-cover -instr-profile=$(BUILD)/$$target.profdata $(ROOT)/src \
			-show-region-summary=false -show-functions=false; \
	done

clean:
	rm -rf $(BUILD)

-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)

.PHONY: all run replay coverage clean
.SECONDARY:
