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

PARTS := variants simulation soak backups apps integrations machines release

.PHONY: help tools build release macos test test-full simulation bench fuzz lint lint-full audit sbom format clean

help:
	@echo 'make demo       show the main job: install on a node, build twice, deploy an app and roll it back'
	@echo 'make demo-host  show the build farm on this host, without Kubernetes'
	@echo 'make test       unit tests, loopback, and the main job on a real node; FILTER=word chooses by name'
	@echo 'make test PART=ci  the same with one case of each feature, as CI runs it'
	@echo 'make test-full  that, and the long parts; PART= chooses from: ci $(PARTS)'
	@echo 'make screenshot  save the pages of a build and of an app as docs/dashboard.png and docs/app.png'
	@echo 'make build      make the static executable $(BUILT)'
	@echo 'make release    pack it with licences, man pages, completions and the SBOM into $(DIST); ARCH=arm64 cross-compiles'
	@echo '                it also writes install.sh, which downloads from BKO_RELEASES_URL=URL'
	@echo '                with BKO_RELEASE_KEY=FILE it adds the release to releases.json, and signs that'
	@echo 'make macos      compile and link the executable for macOS, which nothing here can run'
	@echo 'make tools      install what tests need: Debian packages, Kubernetes, BuildKit'
	@echo 'make bench      measure the static executable, and write the tables of docs/develop/benchmarks.md; BENCH=name runs one'
	@echo 'make fuzz       fuzz the gateway: three targets for FUZZ_SECONDS each, by default an hour'
	@echo 'make lint       check format, lints and licences'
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

# The executable is built with the address of the list of releases and with its public keys.
release:
	@keys=$$(tests/tools/release-list.sh public-keys) && $(MAKE) build sbom BKO_RELEASE_PUBLIC_KEYS="$$keys" \
	  BKO_RELEASE_LIST_URL="$${BKO_RELEASE_LIST_URL:-$$BKO_RELEASES_URL}"
	@tests/tools/notices.sh $(TARGET) >$(NOTICES)
	@tests/tools/release.sh $(BUILT) $(NOTICES) $(SBOM) $(DIST)

macos:
	@tests/tools/macos.sh

NEXTEST := $(BKO_CACHE)/bin/cargo-nextest nextest
# The test programs but `it` have `test = false`, so that plain `cargo test` does not build them.
PROGRAMS = --lib --test it --test node --test cluster --test host --test servers --test simulation
RUN = tests/run.sh $(TARGET_DIR) $(1) $(FILTER)
# Steps that are no tests of nextest's have no name that FILTER could choose.
STEPS = $(if $(FILTER),true,$(MAKE) --keep-going $(1))

# Tools and tests are built at once: each leaves a core idle for some of its time.
.PHONY: compiled tools-quick programs
TOOLS = tools
compiled:
	@$(MAKE) --jobs=2 $(TOOLS) programs PROGRAMS='$(PROGRAMS)'
	@$(NEXTEST) list --locked --cargo-quiet --list-type binaries-only --message-format json $(PROGRAMS) >$(TARGET_DIR)/tests.json
	@cargo metadata --locked --no-deps --format-version 1 >$(TARGET_DIR)/workspace.json
tools-quick:
	@$(call TIMED,tools) tests/tools/install.sh test
	@$(call TIMED,VictoriaLogs) tests/tools/victoria-logs.sh
programs:
	@$(call TIMED,compiling) cargo test --locked --no-run $(PROGRAMS) 2> >(grep --line-buffered -v '^  Executable ' >&2)

CHECK_PART = $(foreach name,$(filter-out quick ci $(PARTS),$(PART)),$(error no part is called $(name); there are quick ci $(PARTS)))
test:
	@$(CHECK_PART) $(MAKE) $(addprefix part-,$(or $(PART),quick))

# Each part has a make of its own, so that it compiles what it needs. What fails hides nothing else.
test-full:
	@$(CHECK_PART) status=0; for part in $(or $(PART),ci $(PARTS)); do $(MAKE) part-$$part || status=1; done; exit $$status

.PHONY: part-quick part-ci $(PARTS:%=part-%) scripts mutants fuzz-briefly virtual-machine emulated sdk-example
part-quick: TOOLS = tools-quick
part-quick: PROGRAMS = --lib --test it --test node
part-quick part-ci: compiled
	@status=0; $(call STEPS,scripts) || status=1; $(call RUN,$(@:part-%=%)) && exit $$status
scripts:
	@$(NODE) --test --test-reporter=dot tests/dashboard/scripts/*.test.js

part-variants: PROGRAMS += --test sandbox
part-variants: compiled
	@$(call RUN,variants)

part-simulation: compiled
	@status=0; $(call STEPS,fuzz-briefly mutants) || status=1; $(MAKE) simulation && exit $$status
# Optimised, since it plays 10,000 seeds of the farm.
simulation:
	@BKO_PART=simulation $(SIMULATE) --quiet --test simulation -- $(FILTER)
mutants:
	@tests/simulation/mutants.sh
fuzz-briefly:
	@$(MAKE) fuzz FUZZ_SECONDS=120

part-soak: compiled
	@$(call TIMED,base images) tests/tools/install.sh bases
	@$(call RUN,soak)

part-backups: compiled
	@$(call TIMED,CSI) tests/tools/install.sh csi
	@$(call RUN,backups)

part-apps: compiled
	@$(call TIMED,base images) tests/tools/install.sh bases
	@$(call TIMED,images of stacks) tests/tools/stacks.sh
	@$(call TIMED,MCP client) tests/tools/install.sh integrations mcp
	@$(call RUN,apps)

part-integrations: compiled
	@$(call TIMED,integrations) tests/tools/install.sh integrations
	@$(call TIMED,Flux) tests/tools/install.sh flux
	@status=0; $(call RUN,integrations) || status=1; $(call STEPS,newest-kubernetes) && exit $$status
.PHONY: newest-kubernetes
newest-kubernetes: compiled
	@$(call TIMED,Kubernetes) tests/tools/install.sh kubernetes
	@KUBEBUILDER_ASSETS=$(BKO_CACHE)/kubernetes $(call RUN,kubernetes)

part-machines: compiled
	@$(call TIMED,k3s) tests/tools/k3s.sh
	@$(call TIMED,base images) tests/tools/install.sh bases
	@$(call TIMED,CSI) tests/tools/install.sh csi
	@status=0; $(call RUN,machines) || status=1; $(call STEPS,virtual-machine) && exit $$status
virtual-machine:
	@tests/kernel/run.sh $(or $(BKO_EXECUTABLE),$(TARGET_DIR)/debug/bko-install)

part-release: compiled release
	@status=0; BKO_EXECUTABLE=$(abspath $(EXECUTABLE)) $(call RUN,release) || status=1; \
	  $(call STEPS,lint-full demo-node demo-host sdk-example upgrade emulated macos) </dev/null && exit $$status
emulated: release
	@$(MAKE) release ARCH=$(if $(filter aarch64-%,$(HOST)),amd64,arm64)
	@tests/tools/emulated.sh $(DIST) $(EXECUTABLE)
# The last release; RELEASE=COMMIT names an earlier one.
RELEASE = ad4338a
.PHONY: upgrade
upgrade: compiled
	@$(call TIMED,$(RELEASE)) previous=$$(tests/tools/released.sh $(RELEASE)) && BKO_PREVIOUS=$$previous $(call RUN,upgrade)
sdk-example:
	@tests/tools/sdk-example.sh $(TARGET_DIR) $(or $(BKO_EXECUTABLE),$(TARGET_DIR)/debug/bko-install)


include tests/demo/demo.mk

bench: tools build
	@benches/run.sh $(abspath $(EXECUTABLE) $(TARGET_DIR)/bench) $(BENCH) -- $(BENCH_ARGS)

FUZZ_SECONDS = 3600
fuzz:
	@tests/fuzz/gateway/run.sh $(TARGET_DIR)/fuzz $(FUZZ_SECONDS)

# Ruff finds the Python files by itself. These older ones do not pass; add no new one.
RUFF_EXEMPT = benches/burst.py tests/kit/lineage.py tests/tools/chdb_front.py \
	tests/servers/packages/forge/server.py tests/servers/packages/promotion/server.py
RUFF_ARGS = --no-cache --config tests/released/ruff.toml --config 'src = ["tests/released"]' --config 'include = ["*.py"]' \
	$(addprefix --exclude=,$(TARGET_DIR) node_modules $(RUFF_EXEMPT)) .

lint:
	cargo fmt --all --check
	$(call TIMED,Clippy) cargo clippy --locked --profile test --lib --bins --examples --test '*' -- -D warnings
	@tests/tools/install.sh lint
	.ci/lint-shell
	$(BKO_CACHE)/bin/actionlint .github/workflows/*.yaml examples/ci/github.yaml
	perl -Mwarnings=FATAL,all -c src/installer/verify/probe.pl
	$(BKO_CACHE)/bin/ruff format $(RUFF_ARGS) --check
	$(BKO_CACHE)/bin/ruff check $(RUFF_ARGS)
	$(BKO_CACHE)/bin/mypy --strict --cache-dir $(TARGET_DIR)/mypy tests/released
	$(NODE) $(NODE_MODULES)/.bin/eslint --config tests/dashboard/eslint.config.js --max-warnings 0 src/console/dashboard/assets tests/dashboard \
		.github/actions/*/*.mjs
	$(NODE) $(NODE_MODULES)/.bin/tsc --noEmit --project tests/dashboard
	$(NODE) $(NODE_MODULES)/.bin/tsc --noEmit --allowJs --checkJs --strict --target es2022 --module nodenext \
		--types node --typeRoots $(NODE_MODULES)/@types .github/actions/*/*.mjs
	PATH="$(BKO_CACHE)/bin:$$PATH" cargo deny --log-level error check licenses bans sources

lint-full:
	cargo clippy --locked --bench '*' -- -D warnings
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
