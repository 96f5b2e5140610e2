# What this project adds to a plain PGXS Makefile: each target here is a script that can be run by itself.
# GNU make reads this file first; whatever it doesn't know (all, install, installcheck, clean, ...) goes on to Makefile.
# Nothing here needs PostgreSQL to be there already: the scripts install what is missing.

.NOTPARALLEL:
.SUFFIXES:
MAKEFLAGS += --no-print-directory

CHECKS = unit scenario sim regress tap tools named explore mutants fuzz drivers cost monitoring deploy console

default: all

help:
	@sed -n 's/^#: //p' GNUmakefile

#: make                the extension, by pg_config (as make install, make installcheck)
#: make deps           install the packages that a build needs
deps:
	@tools/install-deps build

#: make pgtree         a private copy of the server under build/pg with the extension in it
pgtree:
	@tools/install-deps build
	@tools/pgtree

#: make old-programs   a private copy of the server under build/old-programs with paxoskv 0.7.0, for paxoskv-convert
old-programs:
	@tools/install-deps build
	@rm -rf build/old-source && mkdir -p build/old-source
	@git archive $$(sed -n 's/^0\.7\.0 //p' test/upgrade/released) | tar -x -C build/old-source
	@build/old-source/tools/pgtree "$$PWD/build/old-programs"
	@rm -r build/old-source && chmod -R a+rX build/old-programs

#: make demo           show keys and then a whole server surviving a kill under load; the key store stays up afterwards
demo:
	@tools/demo

#: make check          run the tests; to run one layer: make check-unit, -scenario, -sim, -regress, -tap;
#:                     slower layers, or those with more dependencies: make check-tools, -named, -explore, -mutants, -fuzz,
#:                     -drivers, -cost, -monitoring, -deploy, -console
check:
	@tools/check

$(CHECKS:%=check-%): check-%:
	@tools/check $*

#: make check-majors   the extension and its servers' tests on PostgreSQL 15 to 18, each in a tree of its own (as root;
#:                     MAJORS="17 18" for some; tools/check-majors --quick for the core tests alone)
check-majors:
	@tools/check-majors $(MAJORS)

#: make gate           the tests that a release must pass on one commit (as root, about two hours); resumes if interrupted
gate:
	@tools/check-large --gate

#: make check-large    the nightly tests, with new seeds (as root, about a day);
#:                     PARTS="mutants fuzz" runs those rows of test/parts, each under an hour
check-large:
	@tools/check-large $(PARTS)

#: make coverage       lines and branches of core and log that unit tests, scenarios and 1,000 seeds reach (SEEDS=...)
coverage:
	@tools/coverage

#: make fuzz           each fuzz target for SECONDS=60 (test/fuzz/README.md); an input that breaks something is kept
fuzz:
	@tools/install-deps fuzz
	@$(MAKE) -s -j $$(nproc) -C test/fuzz run SECONDS_EACH=$(or $(SECONDS),60)

#: make sim            the simulator: kept seeds, then SEEDS=3000 fresh ones, others with each commit (SEED_BASE=...)
sim:
	@test/sim/run-batch

#: make sim-mutants    every planted bug must be caught within SEEDS=20000 (MUTANTS="..." for some of them)
sim-mutants:
	@test/sim/run-mutants --seeds $(or $(SEEDS),20000) $(MUTANTS)

#: make sim-mutate     mutate 150 random conditions of the core and the log, and list those that no test catches;
#:                     resumable (MUTATE="--budget 60" for the options of test/sim/mutate-conditions)
sim-mutate:
	@test/sim/mutate-conditions $(MUTATE)

#: make sim-determinism  trace hashes are equal between compilers, with and without optimization, and runs
sim-determinism:
	@test/sim/check-determinism

#: make lint           layers, format, function length, versions, META.json, shell and perl syntax
lint:
	@tools/lint

#: make format         format the C files with clang-format
format:
	@tools/format

#: make deb            Debian packages for the machine's major in build/deb (make check-deb tries them on a bare system)
deb:
	@tools/deb

check-deb:
	@tools/check-deb

#: make dist           the release's zip in build/, as PGXN takes it, and a build from it
dist:
	@tools/dist

#: make bench          bench/compare: all figures, beside other systems; an hour (bench/compare --quick: 3 minutes)
bench:
	@bench/compare

#: make compose        three nodes in containers; installs Docker and Compose if they are missing (docker/README.md)
compose:
	@tools/compose up

#: make compose-down   stop the containers and keep the data (tools/compose down --volumes deletes it)
compose-down:
	@tools/compose down

#: make compose-check  a cluster of containers of its own, driven as a client would; the README's demonstrations
compose-check:
	@tools/compose-check

#: make down           stop the servers of make demo or tools/cluster and remove their directory
down:
	@tools/cluster down

#: make tidy           make clean, and remove build/ (the servers have to be down)
tidy:
	@tools/tidy

.PHONY: default help deps pgtree old-programs demo check $(CHECKS:%=check-%) check-majors gate check-large coverage \
	fuzz sim sim-mutants sim-mutate sim-determinism lint format deb check-deb dist bench compose compose-down compose-check down tidy

# make itself asks whether these can be remade.
GNUmakefile Makefile: ;

%:
	@$(MAKE) -f Makefile $@
