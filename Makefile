# `make run` and `make test` need Rust and a C compiler.
# `make check` is what CI runs and never writes; `make fix` writes.

CARGO ?= cargo
DATA ?= orion-data
# More wings for `make run` and `make package`, as in `make run WINGS=all`.
WINGS ?= default
SEED ?= 1
SEEDS ?= 1
# The registry and path of the images, as in `make push REGISTRY=example.com/team`.
REGISTRY ?=
VERSION := $(shell sed -n 's/^version = "\(.*\)"$$/\1/p' Cargo.toml)
IMAGES := orion orion-operator
image = $(if $(REGISTRY),$(REGISTRY:/=)/)$(1):$(VERSION)
# The program that builds and pushes the images: the first of these that is installed.
BUILDER ?= $(firstword $(foreach name,docker podman buildah,$(if $(shell command -v $(name)),$(name))) docker)
# More options for the build, as in `make images BUILD_FLAGS='--build-arg PROFILE=release'`.
BUILD_FLAGS ?=
# Without --layers, buildah would repeat the build stage for the second image.
build = $(BUILDER) build $(if $(filter buildah,$(notdir $(BUILDER))),--layers) $(BUILD_FLAGS)
# The oldest Kubernetes that the chart allows.
OLDEST_KUBERNETES := 1.30.3
TOOLS := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/orion/tools
export PATH := $(TOOLS)/languages/bin:$(PATH)

CARGO_TEST = $(CARGO) test --workspace --features orion/failpoints,orion/all
TEST_BINARY = ORION_BIN=$${CARGO_TARGET_DIR:-$(CURDIR)/target}/debug/orion
CLIENT_TESTS = $(TEST_BINARY) tests/clients/run
# Tests that are ignored for a reason other than "long": measurements, a child process of another test, the
# tests that tests/stores/run starts with their emulators, and the TCK, which is in no package registry.
NOT_LONG := sql::tests::speed:: many::a_takeover many::a_group_of_three large::scale::a_cold_scan branches::scale:: pairs::scale:: templates::from_a_create cost_of_statement_statistics fifty_groups_and_5000 heap_limit_in_a_child_process clouds:: the_tck_passes

.PHONY: run tools test-build test compare test-long soak simulate e2e-short e2e check fix generate docs manifests lint lint-text clippy lint-features deny images push package chart bench clean-data

run: ## Build and start a server; data in $(DATA)
	$(CARGO) run --release --package orion --features $(WINGS) -- server --data-dir $(DATA)

tools: ## Go, Node.js, Python and curl, where the machine lacks one
	tests/tools $(TOOLS)

test-build: ## Compile the tests without running them
	$(CARGO_TEST) --no-run

test: tools ## The short tier, which CI runs; installs what it needs from the package registries
	$(CARGO_TEST)
	$(CLIENT_TESTS)
	$(TEST_BINARY) tests/console/run
	$(TEST_BINARY) tests/limits/run test_guards.py test_calls.py test_concurrent.py
	$(TEST_BINARY) tests/packaging/run

compare: tools test-build ## The SQL dialects against a real PostgreSQL and a real MySQL, in short form
	$(TEST_BINARY) tests/postgres/run --short
	$(TEST_BINARY) tests/mysql/run --short

# The parts of the long tier. `make long-<part>` runs one.
LONG_PARTS := features crates node cluster operator failover pairs mixed-1 mixed-2 mixed-3 \
	seeds-cluster seeds-1 seeds-2 faults bugs clients limits small-build dialects applications functions \
	wings stores install upgrade soak e2e-clouds e2e-platform e2e-group e2e-upgrade
# $(call long,<pattern of tests/only>,<filters>)
long = ORION_TEST_LONG=1 $(CARGO_TEST) --no-fail-fast --config "target.'cfg(all())'.runner = ['$(CURDIR)/tests/only', '$(1)']" \
	-- --include-ignored $(addprefix --skip ,$(NOT_LONG)) $(2)

test-long: ## All parts of the long tier; after a failure or an interruption, it goes on with those that have not passed
	tests/parts long $(addprefix long-,$(LONG_PARTS))

long-parts:
	@echo $(LONG_PARTS)

long-features: lint-features

long-crates: tools
	$(call long,!orion/(node|crash|cluster|failover)|orion-operator/.*)

long-node: tools
	$(call long,orion/(node|crash))

long-cluster: tools
	$(call long,orion/cluster,--skip simulated::)

long-operator: tools
	$(call long,orion-operator/.*)
	ORION_TEST_KUBERNETES=$(OLDEST_KUBERNETES) $(CARGO_TEST) --test admission
	tests/gitops/run

long-failover:
	$(call long,orion/failover,--skip pairs:: --skip packs:: --skip mixed:: --skip simulated::)

long-pairs:
	$(call long,orion/failover,pairs:: packs::)

long-mixed-%:
	ORION_SEED=$$((20261118 + 3 * $*)) ORION_ROUNDS=3 $(call long,orion/failover,mixed::)

long-seeds-cluster:
	$(call long,orion/cluster,simulated_seeds_pass)

long-seeds-%:
	ORION_SEED=$$((20261116 + 5 * $*)) ORION_ROUNDS=5 $(call long,orion/failover,simulated_seeds_pass)

long-faults:
	$(call long,orion/failover,have_found_faults)

long-bugs:
	$(call long,orion/(failover|cluster),simulated:: --skip simulated_seeds_pass --skip have_found_faults)

long-clients: tools test-build
	$(CLIENT_TESTS)
	ORION_TEST_LONG=1 $(TEST_BINARY) tests/console/run
	$(TEST_BINARY) tests/openapi/run

long-limits: tools test-build
	$(TEST_BINARY) tests/limits/run

long-small-build: tools test-build
	tests/limits/small-build

long-dialects: tools test-build
	$(TEST_BINARY) tests/postgres/run
	$(TEST_BINARY) tests/mysql/run

long-applications long-functions: long-%: tools test-build
	$(TEST_BINARY) tests/$*/run

long-wings: tools test-build
	$(TEST_BINARY) tests/graph/run
	$(TEST_BINARY) tests/cql/run
	$(TEST_BINARY) tests/aql/run

long-stores: tools
	tests/stores/run

long-install: tools test-build
	$(TEST_BINARY) tests/packaging/run
	tests/packaging/cargo-install

long-upgrade: tools test-build
	$(TEST_BINARY) tests/endurance/run upgrade

long-soak: tools test-build
	$(TEST_BINARY) tests/endurance/run soak --databases 2000 --minutes 20

long-e2e-%:
	e2e/run --part $*

soak: tools ## Three groups of three with 20,000 databases under load for an hour, with a release build
	$(CARGO) build --locked --release --package orion --features all
	ORION_BIN=$(RELEASE) tests/endurance/run soak

simulate: ## Simulate SEED and print its trace, or SEEDS seeds from there on; ROUND names the kinds of round
	ORION_TEST_LONG=1 ORION_SEED=$(SEED) ORION_ROUNDS=$(SEEDS) ORION_ROUND=$(ROUND) $(if $(filter 1,$(SEEDS)),ORION_TRACE=1) \
		$(CARGO_TEST) --test failover --test cluster --no-fail-fast simulated_seeds_pass -- --nocapture

e2e-short: ## The scenarios that CI runs: SHORT in e2e/scenarios/src/main.rs
	e2e/run --short

e2e: ## Scenarios on a Kubernetes cluster of three nodes: by kind where Docker runs, else without it (root, Debian's packages)
	e2e/run

check: lint deny manifests test compare e2e-short ## What CI runs

lint: lint-text clippy

lint-text: tools ## The linters that compile no Rust
	tests/lint
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --workspace --all-targets --features orion/failpoints,orion/all -- -D warnings

lint-features: ## Clippy on the builds without failpoints and without wings
	$(CARGO) clippy --workspace -- -D warnings
	$(CARGO) clippy --package orion --package orion-testkit --no-default-features -- -D warnings

# Advisories are not among the checks: their database is no package of a registry.
deny: ## Licenses, sources and crates of the dependencies, as deny.toml wants them
	deny=$$(tests/program cargo-deny) && "$$deny" check licenses bans sources

generate: ## The CRDs, config/rbac, config/manager, config/argocd, openapi.json and docs/reference, from the source and the chart
	$(CARGO) build --workspace --features orion/failpoints,orion/all --bin orion-crds
	$${CARGO_TARGET_DIR:-target}/debug/orion-crds config/crd charts/orion/crds
	config/generate
	ORION_UPDATE_GOLDEN=1 $(CARGO_TEST) -- reference_is_current the_checked_in_document

docs: tools ## The manual as a site in target/docs/site, with its links checked; DOCS_SOURCE_URL links it to the repository
	docs/site/build.py $(TOOLS) $${CARGO_TARGET_DIR:-target}/docs

manifests: ## The chart, and that kustomize installs what it does
	config/generate --check

images: ## The images of the server and the operator, with Docker, Podman or Buildah
	$(foreach name,$(IMAGES),$(build) --target $(name) --tag $(call image,$(name)) . &&) true

push: ## Build the images and push them to $(REGISTRY)
	@test -n "$(REGISTRY)" || { echo "Name the registry: make push REGISTRY=example.com/team" >&2; exit 1; }
	$(MAKE) images
	$(foreach name,$(IMAGES),$(BUILDER) push $(call image,$(name)) &&) true

package: ## An archive of the server for this platform in target/package, which install.sh installs
	$(CARGO) build --locked --release --package orion --features $(WINGS)
	dataplane/package $${CARGO_TARGET_DIR:-target}/release/orion target/package

chart: ## The Helm chart in target/package; it takes its images from $(REGISTRY)
	charts/package target/package $(REGISTRY)

fix: generate ## Format, generate, and mend what clippy can
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --features orion/failpoints,orion/all --fix --allow-dirty --allow-staged

RELEASE = $(abspath $(or $(CARGO_TARGET_DIR),target))/release/orion

bench: tools ## All figures of docs/operate/benchmarks.md from one release build; after an interruption, it goes on
	$(CARGO) build --locked --release --package orion --features all
	tests/parts bench $(addprefix bench-,suite moves protocols mysql graph cql features transactions searches fleet)

SUITE_PARTS := speed,databases,start,memory,nodes,idle-nodes,new-member,neighbours
# $(call suite,<options>). The suite goes on after a part that it cannot measure, and only says so.
suite = $(RELEASE) bench suite --dir /var/tmp --duration 5 --warm-up 1 $(1) 2>&1 | \
	awk '{ print } /^\| work / { ended = 1 } /not measured/ { failed = 1 } END { exit failed || !ended }'

bench-suite:
	$(call suite,--only $(SUITE_PARTS))

bench-moves:
	$(call suite,--only cold --only moves --s3-server tests/functions/memory_bucket.py)

bench-protocols bench-mysql bench-features: bench-%:
	dataplane/tools/bench/$* $(RELEASE)

bench-graph bench-cql: bench-%:
	ORION_BIN=$(RELEASE) tests/$*/run --figures

bench-transactions:
	ORION_BIN=$(RELEASE) tests/functions/run transaction_figures.py -s

bench-searches:
	ORION_BIN=$(RELEASE) tests/functions/run figures.py -s

bench-fleet:
	ORION_BIN=$(RELEASE) python3 -B tests/functions/fleet_figures.py group 100000
