# Tandem. `make help` lists the targets. The comment above a target names its variables, with examples.
# The end-to-end targets are in deploy/e2e/targets.mk.

SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
MAKEFLAGS   += --no-print-directory
.DEFAULT_GOAL := help

# With the same settings everywhere, the programs, the tests, the harnesses and the linter share one compilation.
# The linker drops the debugging information, so the compiler need not make it.
export CGO_ENABLED := 0
export GOFLAGS     := $(sort $(shell go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false)

BIN      := bin
TOOLS    := .bin
SERVICES := storage configsync ledger proxy broker tandemctl
RELEASE  := $(shell sed -n 's/^const Number = "\(.*\)".*$$/\1/p' pkg/version/version.go)
COMMIT   := $(shell git describe --always --abbrev=8 --exclude='*' --dirty=.dirty 2>/dev/null)
VERSION  ?= $(RELEASE)$(addprefix +,$(COMMIT))
LDFLAGS  := -s -w -X main.version=$(VERSION)
LICENSES := deploy/THIRD_PARTY_LICENSES

BUF      := $(TOOLS)/buf-1.76.0
LINT     := $(TOOLS)/golangci-lint-2.16.0
VULNS    := $(TOOLS)/govulncheck-1.11.0
GRPCURL  := $(TOOLS)/grpcurl-1.9.4
PROTODOC := $(TOOLS)/protoc-gen-doc-1.5.1
PYTOOLS  := $(TOOLS)/ruff-0.17.9-mypy-2.5.0
WEBTOOLS := $(TOOLS)/biome-2.6.13-typescript-7.1.2
CHARTS   := $(TOOLS)/helm-4.2.0-shellcheck-0.11.0
ACTIONS  := $(TOOLS)/actionlint-1.7.12
RELEASER := $(TOOLS)/goreleaser-2.11.2
# The tests of whole services take longest, so they start first.
PKGS     := ./services/*/app ./services/... ./pkg/...
# These packages start whole services. A PKGS on the command line replaces them.
SERVICE_PKGS := $(if $(filter file,$(origin PKGS)),./services/*/app ./services/tandemctl/internal/cli ./pkg/client/...,$(PKGS))

# Words as the alternatives of a regular expression.
either = $(subst $() ,|,$(strip $(1)))

##@ Every day

.PHONY: help
help: ## Show this list. A comment above each target names its variables.
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } \
	  /^[a-z][a-z-]*:.*## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build the static binaries into bin/.
	@mkdir -p $(BIN)
	@go build -ldflags '$(LDFLAGS)' -o $(BIN)/ $(addprefix ./services/,$(SERVICES))

.PHONY: demo
demo: build ## Replicate a RocketMQ store through kills, elect ledger leaders, and verify all.
	@go run ./deploy/e2e/demo -bin $(BIN)

# Lint has vet. Tests wait for much of their time, so more of them run at once than a small machine has cores.
# The compiler saves a fifth of its CPU with a larger heap; the tests keep the usual one.
GOTEST := go test -vet=off -shuffle=on -toolexec 'env GOGC=400'

# A regular expression that matches any word of a list.
any = ($(call either,$(1)))

# It takes a sample of each sweep, and builds no program.
# Tests mark themselves as heavy or as sequential with pkg/testkit/testmark.
.PHONY: test
test: ## Run the unit and service tests, except for the slowest.
	@TANDEM_TEST_SKIP=heavy $(GOTEST) -short -p 4 -parallel 4 -timeout 9m $(PKGS)

# It also checks that gen/, go.mod and the licenses are up to date.
.PHONY: lint
lint: $(BUF) $(LINT) $(PYTOOLS) $(WEBTOOLS) ## Lint all code, and check that the protos stay compatible with the last release.
	$(BUF) lint
	$(BUF) format --diff --exit-code
	$(BUF) breaking --against proto/release9.binpb
	@rm -rf .gen-check && $(BUF) generate -o .gen-check && diff -r gen .gen-check/gen >/dev/null || \
	  { rm -rf .gen-check; echo 'gen/ does not match proto/: run make generate and commit'; exit 1; }
	@$(MAKE) api-reference API_PAGES=.gen-check && diff -q --to-file $(API_PAGES) .gen-check/*.md || \
	  { rm -rf .gen-check; echo 'the API reference does not match proto/: run make generate and commit'; exit 1; }
	@rm -rf .gen-check
	TANDEM_TEST_PLATFORMS=1 go test -vet=off -count=1 -run TestPlatforms ./pkg/internal/archtest
	$(LINT) fmt --diff
	$(LINT) run ./...
	cd deploy/e2e/clients/programs/golang && $(abspath $(LINT)) run ./... && go mod tidy -diff
	cd deploy/e2e/clients/programs/classicgo && $(abspath $(LINT)) run ./... && go mod tidy -diff && go mod tidy -diff -modfile next.mod
	cd deploy/e2e/console && $(abspath $(LINT)) run ./... && go mod tidy -diff
	cd services/tandemctl/internal/console && $(abspath $(WEBTOOLS))/node_modules/.bin/biome ci --error-on-warnings static
	$(WEBTOOLS)/node_modules/.bin/tsc --noEmit --allowJs --checkJs --strict --target es2024 --moduleDetection force \
	  services/tandemctl/internal/console/static/console.js
	$(PYTOOLS)/bin/ruff check -q --no-cache --target-version py315 --line-length 120 --select E,F,W,B,I,UP deploy/e2e/clients/steady deploy/e2e/clients/programs/classic deploy/e2e/adminapi
	$(PYTOOLS)/bin/mypy --python-version 3.15 --strict --ignore-missing-imports --cache-dir /dev/null deploy/e2e/clients/steady/steady.py deploy/e2e/clients/programs/classic/cpp_client.py deploy/e2e/adminapi/*.py
	go mod tidy -diff
	@.ci/licenses | cmp -s - $(LICENSES) || { echo '$(LICENSES) is outdated: run make licenses and commit'; exit 1; }

.PHONY: generate
generate: $(BUF) ## Generate gen/ from proto/, and then the reference pages.
	$(BUF) generate
	@$(MAKE) api-reference reference

API_PAGES := deploy/docs/reference
api-page   = $(BUF) generate -o $(API_PAGES) --template \
  '{"version": "v2", "plugins": [{"local": "$(PROTODOC)", "out": ".", "strategy": "all", "opt": "proto/reference.tmpl,$(1)"}]}'

.PHONY: api-reference
api-reference: $(BUF) $(PROTODOC)
	@$(call api-page,admin-api.md) --path proto/tandem/admin
	@$(call api-page,node-api.md) --path proto/tandem

.PHONY: reference
reference: ## Generate the reference pages and the example configurations from the code.
	@go test -vet=off -count=1 ./services/tandemctl/internal/reference -update

.PHONY: clean
clean: ## Remove what was built.
	rm -rf $(BIN) $(TOOLS) dist .gen-check

##@ More tests, and benchmarks

.PHONY: test-long
test-long: ## Run what make test shortens or skips, such as whole sweeps and large files.
	@args=$$(.ci/long-tests); $(GOTEST) -timeout 15m $$args

# One goroutine runs each test of these packages, so the race detector would only make them ten times as long.
NO_RACE := archtest groups/inflight failover/epoch consensus(/.*)? tables/table(/.*)? archive archive/object \
  integrity/offline filter aclimport position reference rocketmq/record rocketmq/fastjson testkit/release

# By default the detector maps its own memory anew for each allocation above 64 KiB, which costs page faults.
RACE_OPTIONS := atexit_sleep_ms=0 clear_shadow_mmap_threshold=8388608

# It includes the heaviest tests and those that run bin/. It needs a C compiler.
.PHONY: race
race: build ## Run the tests with the race detector.
	@pkgs=$$(go list $(PKGS) | grep -Ev '/(internal|pkg)/$(call any,$(NO_RACE))$$'); \
	  CGO_ENABLED=1 GORACE='$(RACE_OPTIONS)' TANDEM_TEST_BIN=$(abspath $(BIN)) \
	  TANDEM_TEST_SKIP=sequential $(GOTEST) -race -short -p 3 -timeout 30m $$pkgs

# With LATE=derived/dispatch, that task wakes up late.
# Sweeps are left out, because pauses only make them long. So are counts of allocations, because the background tasks
# of the process allocate during each pause.
.PHONY: delays
delays: ## Run the service tests with added pauses, to find races.
	go run ./deploy/e2e/delays -late '$(LATE)' -- -short -count=1 -shuffle=on -parallel 5 -timeout 30m \
	  -skip 'CrashPoints|Allocations' $(SERVICE_PKGS)

# Each round is a make race or a make delays, beside a busy process for each core. The logs stay in bin/stress.
# Variables: MINUTES=60 PKGS=./services/proxy/app
.PHONY: stress
stress: build ## Repeat the service tests in shuffled order under load, and list those that failed.
	@.ci/stress $(or $(MINUTES),60) $(BIN)/stress $(MAKE) -o build PKGS='$(SERVICE_PKGS)'

# The tag selects the files for macOS wherever Linux can run them.
.PHONY: test-portable
test-portable: ## Test the broker and the storage with the code for macOS.
	@TANDEM_TEST_SKIP=heavy,linux $(GOTEST) -tags portable -short -p 4 -parallel 4 -timeout 9m \
	  ./services/broker/... ./services/storage/app ./services/storage/internal/replication/... ./pkg/vfs ./services/internal/mappedfile

.PHONY: soak
soak: ## Run the timing tests for minutes instead of milliseconds.
	TANDEM_SOAK=1 go test -count=1 -p 1 -timeout 60m ./services/storage/... ./services/configsync/... ./services/proxy/...

.PHONY: fuzz
fuzz: ## Run each fuzz target for 30 s.
	@for p in $$(go list $(PKGS)); do \
	  for f in $$(go test -list '^Fuzz' $$p | grep '^Fuzz' || true); do go test -run '^$$' -fuzz "^$$f$$" -fuzztime 30s $$p; done; done

# ROWS=features,durable,defaults compares each feature and both kinds of flush with RocketMQ.
# Variables: REF=commit ROWS=3,15 ROUNDS=5 LOADS=live SERVERS=broker WARM=2 SUSTAIN=1m SECURE=1 PROFILE=folder
.PHONY: bench
bench: ## Compare the speed with RocketMQ, NATS and hashicorp/raft, or with a revision.
	@go run ./deploy/e2e/bench -rows "$(ROWS)" -ref "$(REF)" -loads "$(LOADS)" -servers "$(SERVERS)" -profile "$(PROFILE)" \
	  $(if $(WARM),-warm $(WARM)) $(if $(SUSTAIN),-sustain $(SUSTAIN)) $(if $(ROUNDS),-rounds $(ROUNDS)) \
	  $(if $(filter-out 0,$(SECURE)),-secure)

# The programs check the configurations that the chart renders. It needs micromamba.
.PHONY: lint-deploy
lint-deploy: build $(CHARTS) $(ACTIONS) ## Check the Helm chart, the shell scripts and the workflows.
	$(CHARTS)/bin/shellcheck .ci/run .ci/stage .ci/stress .ci/long-tests .ci/licenses .ci/logs $$(find deploy -name '*.sh')
	$(ACTIONS)/bin/actionlint -shellcheck $(CHARTS)/bin/shellcheck .github/workflows/*.yaml
	go test -count=1 ./deploy/e2e/kubernetes -run Chart -helm $(abspath $(CHARTS))/bin/helm -bin $(abspath $(BIN))

include deploy/e2e/targets.mk

##@ Continuous integration

NIGHTLY := vulnerabilities test-portable stress fuzz monitoring dist nightly-simulate nightly-zones nightly-procedures \
  nightly-compose nightly-pauses nightly-relays

# A scene that lacks a tool fails here, where it would else be skipped.
ci-code ci-system ci-processes $(NIGHTLY): export TANDEM_TEST_STRICT := 1

# The stages run one after the other: on two cores, a busy neighbour makes a harness miss its bounds on time.
.PHONY: ci
ci: ## Run ci-code and then ci-system, and show the time of each stage.
	@.ci/stage ci-code $(MAKE) ci-code
	@.ci/stage ci-system $(MAKE) ci-system

# It needs a C compiler and micromamba.
.PHONY: ci-code
ci-code: ## Run lint-deploy, test, test-long and race.
	@for target in lint-deploy test test-long race; do .ci/stage $$target $(MAKE) $$target; done

# It needs Java 25, Maven, pip, npm, Chromium and micromamba.
.PHONY: ci-system
ci-system: build ## Run the demo, short end-to-end scenes, the simulation and lint.
	@$(MAKE) -j 2 ci-processes ci-background

# Neither simulated time nor a linter minds a wait for the CPU, so they take only what the other stages leave.
.PHONY: ci-background
ci-background:
	@nice -n 19 .ci/stage simulate $(MAKE) simulate SEEDS=8 DURATION=150s FORCED=1 OVERLOAD=0
	@nice -n 19 .ci/stage overload $(MAKE) simulate OVERLOAD=1 SEEDS=6 LAYOUT=3,sync DURATION=1s
	@nice -n 19 .ci/stage crowd $(MAKE) simulate CROWD=1 SEEDS=2,3 LAYOUT=sync DURATION=0s DISTANCE=near
	@nice -n 19 .ci/stage ordinary-day $(MAKE) simulate ORDINARY=1 SEEDS=1 LAYOUT=standby DURATION=6m FAULTS=swap,standby-off,master-crash,master-restart
	@nice -n 19 .ci/stage simulated-scenes $(BIN)/sim.test -test.timeout 30m
	@nice -n 19 .ci/stage lint $(MAKE) lint

.PHONY: ci-processes
ci-processes:
	@.ci/stage demo go run ./deploy/e2e/demo -bin $(BIN)
	@TANDEM_TEST_BIN=$(abspath $(BIN)) .ci/stage e2e go test -vet=off -count=1 -timeout 10m ./deploy/e2e/...
	@.ci/stage admin-api $(MAKE) -o build admin-api
	@.ci/stage console $(MAKE) -o build console
	@.ci/stage failover $(MAKE) -o build failover-scenes FORM=mixed TESTFLAGS='-short -slack 20s -parallel 5'
	@.ci/stage delivery $(MAKE) -o build delivery DURATION=15s TESTFLAGS='-short -slack 20s'
	@.ci/stage torture-ledger $(MAKE) -o build torture-ledger DURATION=60s
	@.ci/stage torture-proxy-witness $(MAKE) -o build torture-proxy FORM=mixed DURATION=60s SCENES=faults LAYOUT=witness \
	  TESTFLAGS='-slack 9s'
	@.ci/stage torture-proxy-once $(MAKE) -o build torture-proxy FORM=mixed DURATION=60s SCENES=once
	@.ci/stage torture-proxy $(MAKE) -o build torture-proxy FORM=mixed DURATION=60s SCENES=rolling,pairs \
	  TESTFLAGS='-slack 9s -steps sync-master-down,async-forced,reset-back'
	@.ci/stage procedures $(MAKE) -o build procedures \
	  SCENES=upgrade-standby,upgrade-old-settings,upgrade-services,force-last-node,install-pair,upgrade-ledger,recover-ledger
	@.ci/stage roll-back $(MAKE) -o build procedures SCENES=roll-back,roll-back-services,roll-back-ledger
	@.ci/stage archive $(MAKE) -o build archive SHORT=1 FORM=mixed FAILING=2
	@.ci/stage interop $(MAKE) -o build interop TESTFLAGS=-short
	@.ci/stage clients $(MAKE) -o build clients FORM=mixed RIGHTS=1 LAYOUTS=two \
	  CLIENTS=java-5.2.0,python,node,go,classic-5.3.3,classic-go-2.1.2,mqadmin \
	  ONLY=send-receive,push,sql-filter,fifo-retry,three-topics,recall,tx-check,err,request-reply,admin,priority-order,lite-push
	@.ci/stage parity $(MAKE) -o build parity FORM=broker SEED=2 COUNT=24 TESTFLAGS=-short

# Variables: NIGHTLY='stress fuzz'
.PHONY: nightly $(NIGHTLY)
nightly: ## Run test-portable, stress, fuzz, monitoring, dist and the targets below, even after one has failed.
	@code=0; for part in $(NIGHTLY); do .ci/stage $$part $(MAKE) $$part || code=1; done; exit $$code

# Variables: VULNDB=file:///folder
vulnerabilities: $(VULNS) ## Look for known vulnerabilities in the modules and in this version of Go.
	$(VULNS) $(addprefix -db=,$(VULNDB)) ./services/... ./pkg/...

# Variables: SEEDS=1-20
nightly-simulate: ## Run the simulation with three seeds that are made from today's date.
	@today=$$(date -u +%y%m%d); $(MAKE) simulate SEEDS=$(or $(SEEDS),$${today}1-$${today}3)

# Variables: LAYOUT=20x3 SEEDS=1
nightly-zones: ## Let five simulated broker groups lose one zone of three, in both forms.
	@$(MAKE) simulate ORDINARY=1 FAULTS=zone-loss DISTANCE=near DURATION=1s LAYOUT=$(or $(LAYOUT),5x3) SEEDS=$(or $(SEEDS),$$(date -u +%y%m%d))

nightly-procedures: procedures ## Run all procedures.

nightly-compose: images ## Build the images, and run the demo in their containers.
	@$(MAKE) compose-demo

nightly-pauses: pauses ## Run all scenes of pauses, with brokers and with separate services.

nightly-relays: ## Run jobs of minutes behind nginx and HAProxy.
	@$(MAKE) clients CLIENTS=java-5.2.2,node LAYOUTS=nginx-grpc,nginx-stream,haproxy-http,haproxy-tcp

##@ Releases, deployments and tools

# It needs git and micromamba.
# A snapshot needs no tag and publishes nothing.
.PHONY: dist
dist: $(RELEASER) ## Build the archives for Linux, macOS and Windows into dist/.
	@TANDEM_RELEASE=$(RELEASE) TANDEM_LDFLAGS='$(LDFLAGS)' \
	  $(RELEASER)/bin/goreleaser release --snapshot --clean --parallelism 1 --timeout 1h
	@rm -rf dist/*_{linux,darwin,windows}_* dist/*.json dist/config.yaml
	@ls dist/*

.PHONY: licenses
licenses: ## Collect the licenses of the linked modules, after a change of go.mod.
	@.ci/licenses >$(LICENSES)

.PHONY: images
images: ## Build the container images from bin/ (needs a Docker engine).
	@mkdir -p $(BIN)/data $(BIN)/licenses
	@install -m 644 LICENSE $(LICENSES) $(BIN)/licenses
	@for s in $(SERVICES); do case $$s in storage | ledger) stage=storage ;; broker) stage=$$s ;; *) stage=service ;; esac; \
	  docker build -q -f deploy/docker/Dockerfile --target $$stage --build-arg SERVICE=$$s -t tandem/$$s:latest $(BIN) >/dev/null; \
	  docker image inspect -f '{{index .RepoTags 0}} {{.Size}} bytes' tandem/$$s:latest; done
images: build

.PHONY: compose-demo
compose-demo: ## Run the demo across ten containers (needs make images and a Docker engine).
	@go run ./deploy/e2e/demo -compose deploy/compose.yaml -bin $(BIN)

.PHONY: tools
tools: $(BUF) $(LINT) $(GRPCURL) $(PROTODOC) ## Install the pinned tools into .bin/.

$(BUF):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/bufbuild/buf/cmd/buf@v1.76.0 && mv $(TOOLS)/buf $@

$(LINT):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0 && mv $(TOOLS)/golangci-lint $@

$(VULNS):
	@GOBIN=$(CURDIR)/$(TOOLS) go install golang.org/x/vuln/cmd/govulncheck@v1.11.0 && mv $(TOOLS)/govulncheck $@

$(PROTODOC):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/pseudomuto/protoc-gen-doc/cmd/protoc-gen-doc@v1.5.1 && mv $(TOOLS)/protoc-gen-doc $@

$(PYTOOLS):
	@python3 -m venv $@ && $@/bin/pip install -q ruff==0.17.9 mypy==2.5.0 || { rm -rf $@; exit 1; }

$(WEBTOOLS):
	@npm install --silent --no-audit --no-fund --ignore-scripts --prefix $@ @biomejs/biome@2.6.13 typescript@7.1.2 || { rm -rf $@; exit 1; }

# From conda-forge, which has them built: helm alone takes minutes to compile.
CONDA = micromamba create -q -y -p $(abspath $@) -c conda-forge

$(CHARTS):
	@$(CONDA) kubernetes-helm=4.2.0 shellcheck=0.11.0 || { rm -rf $@; exit 1; }

$(ACTIONS):
	@$(CONDA) actionlint=1.7.12 || { rm -rf $@; exit 1; }

$(RELEASER):
	@$(CONDA) goreleaser=2.11.2 || { rm -rf $@; exit 1; }

$(GRPCURL):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4 && mv $(TOOLS)/grpcurl $@
