# For people: `make demo` shows the main job, `make test` passes all tests.
# Each installs what it needs, or says precisely what it lacks.

export BKO_CACHE ?= $(HOME)/.cache/bko
HOST := $(shell rustc -vV | sed -n 's/^host: //p')
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
EXECUTABLE := $(TARGET_DIR)/release/bko-install
SBOM := $(TARGET_DIR)/bko-install.cdx.json
# Clusters need root; cargo and the compiler do not.
ifneq ($(shell id -u),0)
export CARGO_TARGET_$(shell echo $(HOST) | tr a-z- A-Z_)_RUNNER := sudo -n -E
endif

# The simulation is optimised, and shares dependencies and library with the executable.
STATIC := RUSTFLAGS="$$RUSTFLAGS -C target-feature=+crt-static" cargo
SIMULATED := test --release --locked --target $(HOST)
SIMULATE := $(STATIC) $(SIMULATED)

.PHONY: help tools build check test test-full simulation demo demo-cluster bench bench-gateway fuzz lint audit sbom format clean

help:
	@echo 'make demo       show the main job on this host'
	@echo 'make demo-cluster  the same on a real Kubernetes node'
	@echo 'make check      format, lints and unit tests: the quick verdict after an edit'
	@echo 'make test       run all tests; long repetitions run a tenth of their count'
	@echo 'make test-full  run all tests in full'
	@echo 'make simulation run the simulation; with SEED=n, print one history'
	@echo 'make build      make the static executable $(EXECUTABLE)'
	@echo 'make tools      install what tests need: Debian packages, Kubernetes, BuildKit'
	@echo 'make bench      measure control plane, one host, installer, delivery and apps, for docs/performance.md'
	@echo 'make bench-gateway  measure the gateway beside HAProxy and nginx, and write the tables; FLAGS=--quick only prints'
	@echo 'make fuzz       fuzz the gateway: three targets for FUZZ_SECONDS each, by default an hour'
	@echo 'make lint       check format, lints, licences and documentation'
	@echo 'make audit      check dependencies against the advisories of RustSec (fetches them)'
	@echo 'make sbom       write $(SBOM): what the executable is made of, as CycloneDX'

tools:
	@tests/tools/install.sh

# Static, so that it is also the whole of its own image.
build:
	$(STATIC) build --bin bko-install --release --locked --target $(HOST)
	@mkdir -p $(TARGET_DIR)/release
	@install -m 755 $(TARGET_DIR)/$(HOST)/release/bko-install $(EXECUTABLE)

# What is to be tested, what tests it, and what both need: three builds at once,
# each of which leaves a core idle for much of its time. The simulation is compiled
# later, in its lane, while the other tests wait.
.PHONY: compiled debug-tests
compiled:
	@$(MAKE) --no-print-directory --jobs=3 tools debug-tests build
debug-tests:
	cargo test --locked --no-run
	cargo test --locked --no-run --test demo

# Cargo compiles only the members that changed, and those above them.
check:
	cargo fmt --all --check
	cargo clippy --locked --lib -- -D warnings
	cargo test --locked --lib --quiet

test test-full: export BKO_EXECUTABLE ?= $(abspath $(EXECUTABLE))
test: export BKO_REPEAT ?= tenth
test-full: export BKO_REPEAT = full
test test-full: compiled
	@tests/run.sh $(TARGET_DIR)/logs \
	  RUSTFLAGS="$$RUSTFLAGS -C target-feature=+crt-static" cargo $(SIMULATED) --no-fail-fast --test simulation --test mutants

# With SEED, one history is printed: of the product, or of a broken variant of it.
simulation: export BKO_SEED = $(SEED)
simulation: export BKO_SEEDS = $(SEEDS)
simulation: export BKO_THEME = $(THEME)
simulation: export BKO_MUTANT = $(MUTANT)
simulation:
	@$(SIMULATE) --quiet --test $(if $(MUTANT),mutants,simulation)

# Unoptimised, since that compiles in a third of the time; BuildKit does most of the work.
.PHONY: demo-executable demo-tools
demo-executable:
	@echo 'demo: compiling bko-install (alone 4 minutes on two cores, once) …'
	cargo build --bin bko-install --locked --quiet
demo-tools:
	@echo 'demo: building BuildKit, buildx and rootlesskit with Go beside it (alone 4 minutes, once) …'
	@tests/tools/install.sh host

demo:
	@$(MAKE) --no-print-directory --jobs=2 demo-executable demo-tools
	@echo 'demo: running a farm, building three times (half a minute) …'
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/farm/demo/host.sh $(TARGET_DIR)/debug/bko-install

demo-cluster:
	@echo 'demo: compiling bko-install, and Kubernetes and BuildKit with Go beside it (alone 10 and 12 minutes on two cores, once) …'
	@$(MAKE) --no-print-directory --jobs=2 tools build
	@echo 'demo: starting a node, installing the farm, building three times (one minute) …'
	cargo test --locked --quiet --test demo

# The program that measures is not what is measured: any profile will do.
bench: tools build
	cargo bench --locked --profile dev --bench control_plane --bench one_host --bench installer
	cargo bench --locked --profile dev --bench packages --bench promotion --bench delivery --bench apps
	for part in 'zero 1000 5000 10000 --quiet 600' 'bare 1000' 'cold 1000' 'route 300'; do \
		cargo bench --locked --profile dev --bench scale -- $$part || exit; \
	done

# Needs root, for a network namespace. The driver is optimised: it must not be the limit.
bench-gateway: FLAGS = --write docs/performance.md
bench-gateway: tools build
	$(STATIC) run --quiet --bin bench-gateway --release --locked --target $(HOST) -- $(FLAGS) $(EXECUTABLE)

FUZZ_SECONDS = 3600
fuzz:
	@tests/fuzz/gateway/run.sh $(TARGET_DIR)/fuzz $(FUZZ_SECONDS)

lint:
	cargo fmt --all --check
	cargo clippy --locked --all-targets -- -D warnings
	cargo clippy --locked --test simulation --test mutants --test demo -- -D warnings
	@tests/tools/install.sh lint
	PATH="$(BKO_CACHE)/bin:$$PATH" cargo deny --log-level error check licenses bans sources
	RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps

# ADVISORY_DB names a mirror of the database, a git repository, where RustSec's own is out of reach.
audit:
	@tests/tools/install.sh lint
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/tools/audit.sh $(ADVISORY_DB)

sbom:
	@tests/tools/install.sh sbom
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/tools/sbom.sh $(HOST) $(SBOM)

format:
	cargo fmt --all

clean:
	cargo clean
