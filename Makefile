# For people: `make demo` shows the main job, `make test` proves it.
# Each installs what it needs, or says precisely what it lacks.

export BKO_CACHE ?= $(HOME)/.cache/bko
SHELL := bash
HOST := $(shell rustc -vV | sed -n 's/^host: //p')
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
EXECUTABLE := $(TARGET_DIR)/release/bko-install
# ARCH=amd64 or ARCH=arm64 chooses what `build`, `sbom` and `release` are for. The default is this machine's.
ARCH =
CPU_amd64 := x86_64
CPU_arm64 := aarch64
TARGET := $(if $(ARCH),$(or $(CPU_$(ARCH)),$(error ARCH is "$(ARCH)"; want amd64 or arm64))-unknown-linux-gnu,$(HOST))
# A cross build has a folder of its own: it changes how macros are compiled, so each build would undo the other.
CROSS_DIR := $(if $(filter-out $(HOST),$(TARGET)),$(TARGET_DIR)/cross)
BUILT := $(if $(CROSS_DIR),$(CROSS_DIR)/$(TARGET)/release/bko-install,$(EXECUTABLE))
SBOM := $(or $(CROSS_DIR),$(TARGET_DIR))/bko-install.cdx.json
NOTICES := $(or $(CROSS_DIR),$(TARGET_DIR))/notices.txt
DIST := $(TARGET_DIR)/dist
MAKEFLAGS += --no-print-directory
# A hook of Git sets these, and the git commands of tests would then change this repository.
unexport GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE
# Clusters need root; cargo and the compiler do not. sudo drops the search path, and cargo splits at spaces.
ifneq ($(shell id -u),0)
export CARGO_TARGET_$(shell echo $(HOST) | tr a-z- A-Z_)_RUNNER := sudo -n -E env PATH=$(subst $() ,_,$(PATH))
endif

# The optimised simulation shares dependencies and libraries with the executable.
STATIC := RUSTFLAGS="$$RUSTFLAGS -C target-feature=+crt-static" cargo
SIMULATE := $(STATIC) test --release --locked --target $(HOST)
TIMED = TIMEFORMAT='$(1): %0R s, CPU %0U + %0S s'; time
NODE_MODULES := $(BKO_CACHE)/dashboard/node_modules
NODE := NODE_PATH=$(NODE_MODULES) $(BKO_CACHE)/dashboard/node

PARTS := variants release simulation soak-node soak-host soak-cluster soak-delivery soak-apps soak-backups ordinary-apps stacks integrations nodes fuzz flux helm3 kubernetes upgrade k3s unattended kernel

.PHONY: help tools build release macos check test test-changed test-full stale simulation demo demo-cluster demo-apps screenshot bench fuzz lint audit sbom format clean

help:
	@echo 'make demo       show the main job on this host'
	@echo 'make demo-cluster  the same on a real Kubernetes node'
	@echo 'make demo-apps  deploy an app on such a node: an answer over HTTPS, a changed line, a rollback'
	@echo 'make screenshot  save the pages of a build and of an app as docs/dashboard.png and docs/app.png'
	@echo 'make check      format, lints and unit tests: the quick verdict after an edit'
	@echo 'make test       unit tests, loopback, and one story on a real node; TIER="node it" and FILTER=name choose'
	@echo 'make test-changed  run the other tiers whose inputs have changed; ALL=1 runs all'
	@echo 'make test-full  run all that is stale, the long parts too; PART= chooses from: $(PARTS)'
	@echo 'make stale      list the long parts that have not passed with the present inputs'
	@echo 'make simulation run 10,000 seeds of the farm; with SEED=n, print one history'
	@echo 'make build      make the static executable $(BUILT)'
	@echo 'make release    pack it with licences, man pages, completions and the SBOM into $(DIST); ARCH=arm64 cross-compiles'
	@echo 'make macos      compile and link the executable for macOS, which nothing here can run'
	@echo 'make tools      install what tests need: Debian packages, Kubernetes, BuildKit'
	@echo 'make bench      measure the static executable, and write the tables of docs/develop/benchmarks.md; BENCH=name runs one'
	@echo 'make fuzz       fuzz the gateway: three targets for FUZZ_SECONDS each, by default an hour'
	@echo 'make lint       check format, lints, licences and documentation'
	@echo 'make format     format the code'
	@echo 'make audit      check dependencies against the advisories of RustSec (fetches them)'
	@echo 'make sbom       write $(SBOM): what the executable is made of, as CycloneDX'

tools:
	@$(call TIMED,tools) tests/tools/install.sh
	@$(call TIMED,VictoriaLogs) tests/tools/victoria-logs.sh
	@tests/tools/git.sh
	@tests/tools/docker.sh

# Static, so that it runs on every Linux and is the whole of its own image.
build:
ifdef CROSS_DIR
	tests/tools/cross.sh $(TARGET) --bin bko-install --release --locked --target-dir $(CROSS_DIR)
else
	$(STATIC) build --bin bko-install --release --locked --target $(HOST)
	@mkdir -p $(TARGET_DIR)/release
	@install -m 755 $(TARGET_DIR)/$(HOST)/release/bko-install $(EXECUTABLE)
endif

release: build sbom
	@tests/tools/notices.sh $(TARGET) >$(NOTICES)
	@tests/tools/release.sh $(BUILT) $(NOTICES) $(SBOM) $(DIST)

macos:
	@tests/tools/macos.sh

# These test programs have `test = false`, so that plain `cargo test` does not build them.
OTHER_TIERS += story nodes sandbox api cluster node local apps apps_node apps_builder apps_registry
OTHER_TIERS += packages delivery delivery_node migrations simulation mutants apps_simulation
OTHER_TIERS += delivery_simulation migrations_simulation
PROGRAMS = --lib --example runner --test it $(OTHER_TIERS:%=--test %)

# Tools and tests are built at once: each leaves a core idle for some of its time.
.PHONY: compiled compiled-first tools-first test-programs
compiled:
	@$(MAKE) --jobs=2 tools test-programs
compiled-first:
	@$(MAKE) --jobs=2 tools-first test-programs PROGRAMS='--lib --example runner --test it --test story'
tools-first:
	@$(call TIMED,tools) tests/tools/install.sh test
	@$(call TIMED,VictoriaLogs) tests/tools/victoria-logs.sh
test-programs:
	@mkdir -p $(TARGET_DIR)/logs $(BKO_CACHE)/{passed,flaky}
	@$(call TIMED,compiling) { \
	  cargo test --locked --no-run $(PROGRAMS) --message-format=json-render-diagnostics >$(TARGET_DIR)/tests.json && \
	  cargo build --locked --example runner; }

# Cargo compiles only the members that changed, and those above them.
check:
	cargo fmt --all --check
	cargo clippy --locked --lib -- -D warnings
	cargo test --locked --lib --quiet

BEGUN := $(shell date +%s)
# It only reads, so it needs no root.
STALE = cargo build --locked --quiet --example runner && $(TARGET_DIR)/debug/examples/runner stale --cache $(BKO_CACHE) $(PART)
# Processor time is scarcer than memory, and much of it goes to programs written in Go.
RUN = GOGC=$${GOGC:-300} INSTA_WORKSPACE_ROOT=$(CURDIR) cargo run --locked --quiet --example runner -- run --begun $(BEGUN) \
  --artifacts $(TARGET_DIR)/tests.json --cache $(BKO_CACHE) $(if $(FILTER),--filter '$(FILTER)') \
  $(if $(DEADLINE),--deadline $(DEADLINE)) $(if $(filter-out 0,$(ALL)),--all) $(TIER)
RUN_PART = $(RUN) --logs $(TARGET_DIR)/logs/$(@:part-%=%) --part $(@:part-%=%)

test: $(if $(filter-out unit it story,$(TIER)),compiled,compiled-first)
	$(if $(TIER)$(FILTER),,@$(NODE) --test --test-reporter=dot tests/dashboard/scripts/*.test.js)
	@$(RUN) --logs $(TARGET_DIR)/logs/test

test-changed: compiled
	@$(RUN) --logs $(TARGET_DIR)/logs/test --changed

stale:
	@parts=$$($(STALE)) && echo "$${parts:-no part is stale}"

# What fails hides nothing else. A part that has passed is not even prepared.
test-full:
	$(if $(filter-out $(PARTS),$(PART)),$(error no part is called $(filter-out $(PARTS),$(PART)); there are $(PARTS)))
	$(if $(PART),,$(if $(TIER),$(error TIER names a tier of one part; add PART=NAME)))
	@stale=$$($(STALE)) || exit; goals=($(if $(PART),,test test-changed)); \
	for part in $(or $(PART),$(PARTS)); do \
	  if [ -n '$(filter-out 0,$(ALL))$(TIER)$(FILTER)' ] || grep -q "^$$part " <<<"$$stale"; then goals+=("part-$$part"); \
	  else echo "$$part: skipped, since it passed with the same inputs; ALL=1 runs it all the same"; fi; \
	done; \
	status=0; for goal in "$${goals[@]}"; do echo "== make $$goal"; $(MAKE) "$$goal" || status=1; done; exit $$status

.PHONY: $(PARTS:%=part-%) fuzz-briefly
part-variants part-simulation part-fuzz part-helm3 $(filter part-soak-%,$(PARTS:%=part-%)): compiled
	@$(RUN_PART)

OTHER_ARCH := $(if $(filter aarch64-%,$(HOST)),amd64,arm64)
.PHONY: other-release emulated
other-release:
	@$(MAKE) release ARCH=$(OTHER_ARCH)
# A step of the part `release`. Its archive is built before the part begins, since that fills the cores.
emulated:
	@tests/tools/emulated.sh $(DIST) $(EXECUTABLE)

part-release: compiled release $(if $(TIER),$(if $(filter emulated,$(TIER)),other-release),other-release)
	@$(RUN_PART) --set BKO_EXECUTABLE=$(abspath $(EXECUTABLE))

PART_FUZZ_SECONDS = 120
fuzz-briefly:
	@$(MAKE) fuzz FUZZ_SECONDS=$(PART_FUZZ_SECONDS)

part-ordinary-apps: compiled
	@$(RUN_PART)

.PHONY: base-images
part-ordinary-apps part-soak-apps: base-images
base-images:
	@$(call TIMED,base images) tests/tools/install.sh bases

part-stacks: compiled
	@$(call TIMED,images of stacks) tests/tools/stacks.sh
	@$(RUN_PART)

part-integrations: compiled
	@$(call TIMED,integrations) tests/tools/install.sh integrations
	@$(RUN_PART)

part-nodes: compiled
	@$(RUN_PART)

.PHONY: csi
part-nodes part-soak-backups: csi
csi:
	@$(call TIMED,CSI) tests/tools/install.sh csi

part-flux: compiled
	@$(call TIMED,Flux) tests/tools/install.sh flux
	@$(call TIMED,metrics-server) tests/tools/install.sh integrations metrics-server
	@$(RUN_PART)

part-kubernetes: compiled
	@$(call TIMED,Kubernetes) tests/tools/install.sh kubernetes
	@$(RUN_PART) --set KUBEBUILDER_ASSETS=$(BKO_CACHE)/kubernetes

part-k3s part-unattended: compiled
	@$(call TIMED,k3s) tests/tools/k3s.sh
	@$(RUN_PART)

part-kernel: compiled
	@$(RUN_PART)
.PHONY: virtual-machine
virtual-machine:
	@tests/kernel/run.sh $(or $(BKO_EXECUTABLE),$(TARGET_DIR)/debug/bko-install)

# RELEASE names an earlier one.
LAST_RELEASE = ad4338a
RELEASE = $(LAST_RELEASE)
part-upgrade: compiled
	@$(call TIMED,$(RELEASE)) previous=$$(tests/tools/released.sh $(RELEASE)) && $(RUN_PART) --set BKO_PREVIOUS=$$previous

.PHONY: sdk-example
sdk-example:
	@tests/tools/sdk-example.sh $(TARGET_DIR) $(or $(BKO_EXECUTABLE),$(TARGET_DIR)/debug/bko-install)

# With SEED, one history is printed: of the product, or of a broken variant of it.
simulation: export BKO_REPEAT = full
simulation: export BKO_SEED = $(SEED)
simulation: export BKO_SEEDS = $(SEEDS)
simulation: export BKO_THEME = $(THEME)
simulation: export BKO_MUTANT = $(MUTANT)
simulation:
	@$(if $(SEED),cargo test --locked,$(SIMULATE)) --quiet --test $(if $(MUTANT),mutants,simulation)

include tests/demo/demo.mk

bench: tools build
	@benches/run.sh $(abspath $(EXECUTABLE) $(TARGET_DIR)/bench) $(BENCH) -- $(BENCH_ARGS)

FUZZ_SECONDS = 3600
fuzz:
	@tests/fuzz/gateway/run.sh $(TARGET_DIR)/fuzz $(FUZZ_SECONDS)

# Ruff finds the Python files by itself. These older ones do not pass; add no new one.
RUFF_EXEMPT = benches/burst.py src/testkit/lineage.py tests/tools/chdb_front.py \
	tests/delivery/packages/forge/server.py tests/delivery/packages/promotion/server.py
RUFF_ARGS = --no-cache --config tests/released/ruff.toml --config 'src = ["tests/released"]' --config 'include = ["*.py"]' \
	$(addprefix --exclude=,$(TARGET_DIR) node_modules $(RUFF_EXEMPT)) .

lint:
	cargo fmt --all --check
	cargo clippy --locked --all-targets -- -D warnings
	cargo clippy --locked --test '*' --bench '*' -- -D warnings
	@tests/tools/install.sh lint
	.ci/lint-shell
	$(BKO_CACHE)/bin/actionlint .github/workflows/*.yaml examples/ci/github.yaml
	perl -Mwarnings=FATAL,all -c src/verify/probe.pl
	$(BKO_CACHE)/bin/ruff format $(RUFF_ARGS) --check
	$(BKO_CACHE)/bin/ruff check $(RUFF_ARGS)
	$(BKO_CACHE)/bin/mypy --strict --cache-dir $(TARGET_DIR)/mypy tests/released
	$(NODE) $(NODE_MODULES)/.bin/eslint --config tests/dashboard/eslint.config.js --max-warnings 0 src/dashboard/assets tests/dashboard \
		.github/actions/*/*.mjs
	$(NODE) $(NODE_MODULES)/.bin/tsc --noEmit --project tests/dashboard
	$(NODE) $(NODE_MODULES)/.bin/tsc --noEmit --allowJs --checkJs --strict --target es2022 --module nodenext \
		--types node --typeRoots $(NODE_MODULES)/@types .github/actions/*/*.mjs
	PATH="$(BKO_CACHE)/bin:$$PATH" cargo deny --log-level error check licenses bans sources
	RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps

# ADVISORY_DB names a mirror of the database, a git repository, where RustSec's own is out of reach.
audit:
	@tests/tools/install.sh lint
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/tools/audit.sh $(ADVISORY_DB)

sbom:
	@tests/tools/install.sh sbom
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/tools/sbom.sh $(TARGET) $(SBOM)

format:
	cargo fmt --all
	@tests/tools/install.sh lint
	$(BKO_CACHE)/bin/ruff format $(RUFF_ARGS)

clean:
	cargo clean
