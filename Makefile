# Tandem. `make help` lists the targets. The comment above a target names its variables, with examples.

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

BUF      := $(TOOLS)/buf-1.75.0
LINT     := $(TOOLS)/golangci-lint-2.15.0
APIDIFF  := $(TOOLS)/apidiff-2c960c75c82f
VULNS    := $(TOOLS)/govulncheck-1.9.0
GRPCURL  := $(TOOLS)/grpcurl-1.9.3
PROTODOC := $(TOOLS)/protoc-gen-doc-1.5.1
PYGRPC   := $(TOOLS)/grpcio-tools-1.86.1
PYTOOLS  := $(TOOLS)/ruff-0.17.8-mypy-2.5.0
WEBTOOLS := $(TOOLS)/biome-2.6.11-typescript-7.1.2
CHARTS   := $(TOOLS)/helm-4.2.0-shellcheck-0.11.0
KUBE     := $(TOOLS)/kubernetes-1.34.3
PROM     := $(TOOLS)/prometheus-2.34.0
MINIO    := $(TOOLS)/minio-2025.01.20
SEAWEED  := $(TOOLS)/seaweedfs-4.18
ACTIONS  := $(TOOLS)/actionlint-1.7.12
RELEASER := $(TOOLS)/goreleaser-2.11.2
# The tests of whole services take longest, so they start first.
PKGS     := ./services/*/app ./services/... ./pkg/...

comma := ,
# The items of a list with commas.
items = $(subst $(comma), ,$(1))
# Words as the alternatives of a regular expression.
either = $(subst $() ,|,$(strip $(1)))
# The -run for a list of scenes. With tests, kill-all means TestKillAll; with subtests,Name it means TestName/kill-all.
tests    = $(call either,$(foreach s,$(call items,$(1)),$(if $(filter all,$(s)),.,(?i)^Test$(subst -,,$(s))$$)))
subtests = $(call either,$(foreach s,$(call items,$(2)),^Test$(1)$$$(if $(filter all,$(s)),,/^$(s)$$)))

# $(call play,SUITE,RUN,FLAGS,PREFIX) plays scenes of deploy/e2e/SUITE; PREFIX is put before go test. The scenes are
# listed first, which fails at once if a name matches none. With DRY=1 they are only listed.
suite = go test -C deploy/e2e/$(1) -vet=off -count=1 -timeout 0 -run '$(or $(strip $(2)),$(error SCENES is empty))' -bin $(BIN) $(3) $(TESTFLAGS)
play  = $(suite) -dry $(if $(filter 1,$(DRY)),,&& $(4) $(suite) -v)
# A PREFIX for scenes with small disks in memory, which others than root may mount only in a namespace of their own.
may-mount = $$([ $$(id -u) = 0 ] || ! unshare -Urm true 2>/dev/null || echo unshare -Urm)

##@ Every day

.PHONY: help
help: ## Show this list. The Makefile names the variables above each target.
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
lint: $(BUF) $(LINT) $(APIDIFF) $(PYTOOLS) $(WEBTOOLS) ## Lint all code, and check that the APIs keep what earlier versions had.
	$(BUF) lint
	$(BUF) format --diff --exit-code
	for image in proto/release*.binpb; do $(BUF) breaking --against $$image; done
	.ci/exports $(APIDIFF)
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
	$(PYTOOLS)/bin/ruff check -q --no-cache --line-length 120 --select E,F,W,B,I .ci/exports deploy/e2e/clients/steady deploy/e2e/clients/programs/classic deploy/e2e/adminapi
	$(PYTOOLS)/bin/mypy --strict --ignore-missing-imports --cache-dir /dev/null .ci/exports deploy/e2e/clients/steady/steady.py deploy/e2e/clients/programs/classic/cpp_client.py deploy/e2e/adminapi/*.py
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
# Sweeps are left out: pauses only make them long.
.PHONY: delays
delays: ## Run the service tests with added pauses, to find races.
	go run ./deploy/e2e/delays -late '$(LATE)' -- -short -count=1 -shuffle=on -parallel 5 -timeout 20m -skip CrashPoints \
	  $(if $(filter file,$(origin PKGS)),./services/*/app ./services/tandemctl/internal/cli ./pkg/client/...,$(PKGS))

# The tag selects the files for macOS wherever Linux can run them.
.PHONY: test-portable
test-portable: ## Test the broker and the storage with the code for macOS.
	@TANDEM_TEST_SKIP=heavy,linux $(GOTEST) -tags portable -short -p 4 -parallel 4 -timeout 9m \
	  ./services/broker/... ./services/storage/app ./services/storage/internal/replication/... ./pkg/vfs ./pkg/mappedfile

.PHONY: soak
soak: ## Run the timing tests for minutes instead of milliseconds.
	TANDEM_SOAK=1 go test -count=1 -p 1 -timeout 60m ./services/storage/... ./services/configsync/... ./services/proxy/...

.PHONY: fuzz
fuzz: ## Run each fuzz target for 30 s.
	@for p in $$(go list $(PKGS)); do \
	  for f in $$(go test -list '^Fuzz' $$p | grep '^Fuzz' || true); do go test -run '^$$' -fuzz "^$$f$$" -fuzztime 30s $$p; done; done

# Variables: REF=commit ROWS=3,15 ROUNDS=5 LOADS=live SERVERS=broker WARM=2 SUSTAIN=1m SECURE=1 PROFILE=folder
.PHONY: bench
bench: ## Compare the speed with RocketMQ, NATS and hashicorp/raft, or with a revision.
	@go run ./deploy/e2e/bench -rows "$(ROWS)" -ref "$(REF)" -loads "$(LOADS)" -servers "$(SERVERS)" -profile "$(PROFILE)" \
	  $(if $(WARM),-warm $(WARM)) $(if $(SUSTAIN),-sustain $(SUSTAIN)) $(if $(ROUNDS),-rounds $(ROUNDS)) \
	  $(if $(filter-out 0,$(SECURE)),-secure)

# The programs check the configurations that the chart renders. It needs micromamba.
.PHONY: lint-deploy
lint-deploy: build $(CHARTS) $(ACTIONS) ## Check the Helm chart, the shell scripts and the workflows.
	$(CHARTS)/bin/shellcheck .ci/run .ci/stage .ci/long-tests .ci/licenses .ci/logs $$(find deploy -name '*.sh')
	$(ACTIONS)/bin/actionlint -shellcheck $(CHARTS)/bin/shellcheck .github/workflows/*.yaml
	go test -count=1 ./deploy/e2e/kubernetes -run Chart -helm $(abspath $(CHARTS))/bin/helm -bin $(abspath $(BIN))

DURATION ?= 10m

REPLAY ?= 1

# The same command resumes an interrupted run.
# Variables: SEEDS=1-20 LAYOUT=3,5,witness,mutual,sync,async,standby,5x3 FORM=broker,services DURATION=10m
#   FAULTS=kill,hang ORDINARY=1 DISTANCE=far OVERLOAD=1 FORCED=1 TWICE=1 REPLAY=0
# OVERLOAD=1 plays only overload runs, and OVERLOAD=0 none. Otherwise one run in five is one, unless FAULTS is set.
# The changed runtime has all packages compiled anew.
.PHONY: simulate
simulate: ## Run whole clusters under faults on a simulated network, disks and clock.
	@echo 'Building $(BIN)/sim.test; the first time takes about three minutes of CPU.'
	@overlay=$(if $(filter 0,$(REPLAY)),,$$(go run ./deploy/e2e/sim/replay/overlay $(BIN)/overlay)); \
	  go test -c -vet=off -ldflags=-w $$overlay -o $(BIN)/sim.test ./deploy/e2e/sim
	@go run ./deploy/e2e/sim/run -program $(BIN)/sim.test -out $(BIN)/simulate -seeds $(or $(SEEDS),1) -layout $(or $(LAYOUT),all) \
	  -form $(if $(filter file,$(origin FORM)),all,$(FORM)) -duration $(DURATION) -faults "$(FAULTS)" -forced $(or $(FORCED),0) $(if $(filter-out 0,$(TWICE)),-twice) \
	  $(if $(filter 1,$(ORDINARY)),-ordinary) -distance $(or $(DISTANCE),mixed) \
	  -overload $(or $(OVERLOAD),$(if $(FAULTS)$(filter 0,$(REPLAY)),0,mixed))

# It then adds a broker group, and takes 10 minutes in all.
# Variables: BROKERS=1,5,20 TOPICS=1000
.PHONY: simulate-growth
simulate-growth: ## Show what idle nodes and an operator's tasks cost with more broker groups.
	@go test -vet=off -count=1 -timeout 0 -v ./deploy/e2e/sim -run 'TestGrowth|BehindOneThinLink' -groups $(or $(BROKERS),1$(comma)5$(comma)20) -topics $(or $(TOPICS),1000)

# The rules are those of the archive, of disaster recovery and of confirmed changes.
# Variables: RULE=7, RULE=disaster or RULE=change
.PHONY: simulate-mutants
simulate-mutants: ## Leave out one rule at a time, and show which simulated check then fails.
	@go run ./deploy/e2e/sim/mutants -out $(BIN)/mutants -only "$(RULE)" $$(go run ./deploy/e2e/sim/replay/overlay $(BIN)/overlay)

##@ End-to-end scenes (DRY=1 only lists them; TESTFLAGS=-keep passes flags to go test)

# It plays both directions with each version, takes about 20 minutes, and needs Java 17 and Maven.
.PHONY: interop
interop: build ## Replicate between Tandem and the real RocketMQ 4.9.7 to 5.5.0.
	@$(call play,interop,$(call subtests,Scenario,$(SCENES)),-parallel 2)

# How nodes run: as separate services, as brokers, or mixed.
FORM ?= services

# It needs Java 17, Maven, pip, npm and Cargo, and for some layouts nginx with its stream module, and haproxy.
# Variables: CLIENTS=java ONLY=push,lite,priority LAYOUTS=one FORM=broker RIGHTS=1
.PHONY: clients
clients: build ## Run RocketMQ's gRPC and classic clients, Spring and mqadmin against the proxy.
	@$(call play,clients/run,$(call tests,protos)|$(call subtests,Layout,$(or $(LAYOUTS),all)),-form $(FORM) \
	  -clients='$(CLIENTS)' -only='$(ONLY)' $(if $(filter-out 0,$(RIGHTS)),-rights))

# It takes 10 to 15 minutes, and needs Java 17 and Maven.
# Variables: COUNT=1000 SEED=n ONLY=17,40 FORM=broker REF=commit TRACES=1
.PHONY: parity
parity: build ## Compare what generated applications see on RocketMQ 5.5 and on Tandem.
	@$(if $(ONLY),$(if $(filter-out 0,$(SEED)),,$(error ONLY needs the SEED of the run that has printed those numbers)))
	@$(call play,parity,$(call tests,parity),-form $(FORM) -seed $(or $(SEED),0) -scenarios $(or $(COUNT),1000) \
	  -only='$(ONLY)' -ref='$(REF)' $(if $(filter-out 0,$(TRACES)),-traces))

# One account sends ten times its quota, and the other's p99 must stay within 1.5 times. It takes 3 minutes, and needs a
# quiet machine.
# Variables: FORM=broker
.PHONY: quotas
quotas: build ## Check that an account far above its quota does not slow another account.
	@$(call play,scale,$(call subtests,Scale,quotas),-form $(FORM))

# It plays both forms and a failover, and needs pip and openssl.
.PHONY: admin-api
admin-api: build $(PYGRPC) $(GRPCURL) ## Call every method of the admin API from Python, and run the guide's examples.
	@TANDEM_TEST_BIN=$(abspath $(BIN)) TANDEM_TEST_PYTHON=$(abspath $(PYGRPC))/bin/python TANDEM_TEST_GRPCURL=$(abspath $(GRPCURL)) \
	  go test -vet=off -count=1 -v -timeout 6m -run 'TestPythonCallsEveryMethod|TestAdminAPIPages' ./deploy/e2e/adminapi ./deploy/e2e/pages

CHROMIUM ?= chromium

# It plays each page, a failover, a resend, a login and 10,000 topics, and saves bin/screenshots.
# Variables: CHROMIUM=path
.PHONY: console
console: build ## Test the web console in headless Chromium.
	go test -C deploy/e2e/console -count=1 -v -timeout 10m -chromium $(CHROMIUM) -bin $(abspath $(BIN)) -shots $(abspath $(BIN))/screenshots

SCENES ?= all

# All scenes take 9 minutes.
# Variables: SCENES=kill,pause/5 FORM=broker LAYOUT=3,5,witness,mutual
# In pause/5, the layout is the third level of the test's name, after the form.
.PHONY: failover-scenes
failover-scenes: build ## Test the automatic failover of broker groups, one kind of fault at a time.
	@$(call play,failover,$(subst /,$$//^,$(call tests,$(SCENES))),-parallel 8 -form $(FORM) $(addprefix -layout=,$(filter-out all,$(LAYOUT))), \
	  $(may-mount))

# Each scene takes 2 to 6 minutes. It needs Java 17, Maven and haproxy.
# Variables: SCENES=rolling,crashes,storage-crash,quick-restart,frozen-slave,silent-slave,silent-master
#   SETUPS=broker,services,broker-balanced,services-balanced,release5,rocketmq
.PHONY: pauses
pauses: build ## Measure failed sends and pauses of 36 clients in restarts and faults.
	@$(call play,pauses,$(call subtests,Pause,$(SCENES)),-parallel 2 $(if $(SETUPS),-setups $(SETUPS)))

# With OMIT=1, each procedure must fail without any one of its needed steps. It needs Java 17, Maven and iproute2.
# Variables: SCENES=upgrade,add-node RELEASE5=folder RELEASE7=folder RELEASE8=folder
.PHONY: procedures
procedures: build ## Run the commands of the manual's procedures on machines in namespaces.
	@$(call play,procedures,$(call subtests,$(if $(filter-out 0,$(OMIT)),Omit,Procedure),$(SCENES)), \
	  -parallel 3 -release5='$(RELEASE5)' -release7='$(RELEASE7)' -release8='$(RELEASE8)')

# Members are killed, frozen, cut off and wiped, and meet a full disk and nodes of another group.
# The scene replicas puts the example's key-value store on such a group, for a quarter of DURATION, up to 150 s.
# Variables: DURATION=10m SCENES=faults,replicas SEED=n
.PHONY: torture-ledger
torture-ledger: build ## Put ledgers under load and faults, and check their histories.
	@$(call play,ledgerfaults,$(call tests,$(SCENES:all=faults replicas)),-duration $(DURATION) -seed $(or $(SEED),0),$(may-mount))

# Variables: SCENES=upgrade1,upgrade2,upgrade3,upgrade4,upgrade5,upgrade6,upgrade7,purge
.PHONY: ledger-scenes
ledger-scenes: build ## Upgrade a ledger under load, and append 20 million entries within 1 GiB.
	@$(call play,ledgerfaults,$(call tests,$(SCENES:all=upgrade1 upgrade2 upgrade3 upgrade4 upgrade5 upgrade6 upgrade7 purge)))

# LAYOUT=witness plays the scenes faults and rolling on a pair with a witness.
# Variables: DURATION=10m SCENES=faults,once,rolling,upgrade,secure,pairs,standin,slaveread FORM=broker SEED=n
.PHONY: torture-proxy
torture-proxy: build ## Account for every message while RocketMQ's clients work through faults.
	@$(call play,proxyfaults,$(call tests,$(SCENES)),-form $(FORM) -layout $(or $(LAYOUT),3) -duration $(DURATION) -seed $(or $(SEED),0))

# It needs root and 15 GiB of memory.
# Variables: DURATION=10m RATE=200
.PHONY: retention
retention: build ## Write 200 MB/s into a log of 4 GiB, with a consumer and a stopped slave.
	@$(call play,scale,$(call subtests,Scale,retention),-form services -duration $(DURATION) -rate $(or $(RATE),200))

# The scenes have 200,000 parked pulls, 100,000 idle receives, twice the load that nodes can carry, a full link, 100,000
# lite topics, their expiry, an urgent message behind a million, and a log of 10 GiB in 128 MiB. It needs root,
# cgroups v1, Java 17 and Maven.
# Variables: SCENES=pulls,receives,clients,large,link,lite,waves,urgent,longlog FORM=broker DURATION=10m ROCKETMQ=1
#   PROFILE=folder
.PHONY: scale
scale: build ## Test very many clients and lite topics, overload, and a long log.
	@$(call play,scale,$(call subtests,Scale,$(SCENES:all=pulls receives clients large link lite waves urgent longlog)), \
	  -form $(FORM) -duration $(DURATION) -profile='$(PROFILE)' $(if $(filter-out 0,$(ROCKETMQ)),-rocketmq))

# The scenes have 1 million delayed messages, 10 million waiting ones, and 100,000 transactions.
# Variables: SCENES=delayed,waiting,transactions
.PHONY: delivery
delivery: build ## Deliver many delayed messages and transactions through changes of the master.
	@$(call play,scale,$(call subtests,Scale,$(SCENES:all=delayed waiting transactions)), \
	  -form services -duration $(DURATION))

# No alert may fire while all is well or in a rolling restart, and each must fire for its fault. It needs micromamba.
# Variables: SCENES=healthy,outage
.PHONY: monitoring
monitoring: build $(PROM) ## Test the alerts and dashboards in a real Prometheus.
	@$(call play,monitoring,$(call subtests,Scene,$(SCENES)),-parallel 20 -prometheus $(PROM)/bin/prometheus, \
	  $(may-mount))

S3 ?= minio
S3_minio     := $(MINIO)/bin/minio
S3_seaweedfs := $(SEAWEED)/bin/weed
short        := $(if $(filter-out 0,$(SHORT)),-short)

# It also reads 5 GB of old messages, and measures the archive's cost for sends and starts. FAILING is the percentage of
# requests that fail. It takes 25 minutes, and needs Java 17, Maven and micromamba.
# Variables: FORM=broker SCENES=refused,loss,history,cost,year SHORT=1 S3=seaweedfs FAILING=2
.PHONY: archive
archive: build $(if $(filter seaweedfs,$(S3)),$(SEAWEED),$(MINIO)) ## Destroy all nodes under load, and restore them from MinIO or SeaweedFS.
	@$(call play,archive,$(call tests,$(if $(short),$(SCENES:all=refused loss),$(SCENES))),-form $(FORM) $(short) \
	  -server $(abspath $(or $(S3_$(S3)),$(error S3 must be minio or seaweedfs))) -failing $(or $(FAILING),0))

KILLS ?= 100

# It also tests the return of a follower that was cut off.
# Variables: KILLS=100
.PHONY: failover
failover: build ## Measure how soon a ledger has a new leader after kill -9.
	@$(call play,ledgerfaults,$(call tests,kill-leader isolate-follower),-kills $(KILLS) -duration 1m)

##@ Continuous integration

NIGHTLY := vulnerabilities test-portable nightly-simulate nightly-zones nightly-procedures nightly-compose nightly-pauses \
  nightly-relays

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

# It needs Java 17, Maven, pip, npm, Chromium and micromamba.
.PHONY: ci-system
ci-system: build ## Run the demo, short end-to-end scenes, the simulation and lint.
	@$(MAKE) -j 2 ci-processes ci-background

# Neither simulated time nor a linter minds a wait for the CPU, so they take only what the other stages leave.
.PHONY: ci-background
ci-background:
	@nice -n 19 .ci/stage simulate $(MAKE) simulate SEEDS=8 DURATION=150s FORCED=1 OVERLOAD=0
	@nice -n 19 .ci/stage overload $(MAKE) simulate OVERLOAD=1 SEEDS=6 LAYOUT=3,sync DURATION=1s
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
	@.ci/stage archive $(MAKE) -o build archive SHORT=1 FORM=mixed FAILING=2
	@.ci/stage interop $(MAKE) -o build interop TESTFLAGS=-short
	@.ci/stage clients $(MAKE) -o build clients FORM=mixed RIGHTS=1 LAYOUTS=two \
	  CLIENTS=java-5.2.0,python,node,go,classic-5.3.3,classic-go-2.1.2,mqadmin \
	  ONLY=send-receive,push,sql-filter,fifo-retry,three-topics,recall,tx-check,err,request-reply,admin,priority-order,lite-push
	@.ci/stage parity $(MAKE) -o build parity FORM=broker SEED=2 COUNT=24 TESTFLAGS=-short

.PHONY: nightly $(NIGHTLY)
nightly: ## Run test-portable and the targets below, even after one has failed.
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

# It needs root, micromamba, Docker, Java 17, Maven and pip.
# Variables: FORM=services SCENES=brokers,pair,ledger
.PHONY: kubernetes
kubernetes: build $(CHARTS) $(KUBE) ## Test the Helm chart on a single-node cluster, under RocketMQ's clients.
	@$(call play,kubernetes,$(call tests,$(SCENES:all=ledger brokers)),-form $(if $(filter file,$(origin FORM)),broker,$(FORM)), \
	  PATH="$(abspath $(CHARTS))/bin:$(abspath $(KUBE))/bin:$$PATH")

.PHONY: tools
tools: $(BUF) $(LINT) $(APIDIFF) $(GRPCURL) $(PROTODOC) ## Install the pinned tools into .bin/.

$(BUF):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/bufbuild/buf/cmd/buf@v1.75.0 && mv $(TOOLS)/buf $@

$(LINT):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 && mv $(TOOLS)/golangci-lint $@

$(APIDIFF):
	@GOBIN=$(CURDIR)/$(TOOLS) go install golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f && mv $(TOOLS)/apidiff $@

$(VULNS):
	@GOBIN=$(CURDIR)/$(TOOLS) go install golang.org/x/vuln/cmd/govulncheck@v1.9.0 && mv $(TOOLS)/govulncheck $@

$(PROTODOC):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/pseudomuto/protoc-gen-doc/cmd/protoc-gen-doc@v1.5.1 && mv $(TOOLS)/protoc-gen-doc $@

$(PYGRPC):
	@python3 -m venv $@ && $@/bin/pip install -q grpcio{,-tools,-status}==1.86.1 protobuf==7.37.1 googleapis-common-protos==1.76.0 || { rm -rf $@; exit 1; }

$(PYTOOLS):
	@python3 -m venv $@ && $@/bin/pip install -q ruff==0.17.8 mypy==2.5.0 || { rm -rf $@; exit 1; }

$(WEBTOOLS):
	@npm install --silent --no-audit --no-fund --ignore-scripts --prefix $@ @biomejs/biome@2.6.11 typescript@7.1.2 || { rm -rf $@; exit 1; }

# From conda-forge, which has them built: helm alone takes minutes to compile.
CONDA = micromamba create -q -y -p $(abspath $@) -c conda-forge

$(CHARTS):
	@$(CONDA) kubernetes-helm=4.2.0 shellcheck=0.11.0 || { rm -rf $@; exit 1; }

$(KUBE):
	@$(CONDA) kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 coredns=1.8.4 cni=1.0.1 cni-plugins=1.3.0 || { rm -rf $@; exit 1; }

$(PROM):
	@$(CONDA) prometheus=2.34.0 || { rm -rf $@; exit 1; }

$(MINIO):
	@$(CONDA) minio-server=2025.01.20.14.49.07 || { rm -rf $@; exit 1; }

$(SEAWEED):
	@$(CONDA) seaweedfs=4.18 || { rm -rf $@; exit 1; }

$(ACTIONS):
	@$(CONDA) actionlint=1.7.12 || { rm -rf $@; exit 1; }

$(RELEASER):
	@$(CONDA) goreleaser=2.11.2 || { rm -rf $@; exit 1; }

$(GRPCURL):
	@GOBIN=$(CURDIR)/$(TOOLS) go install github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.3 && mv $(TOOLS)/grpcurl $@
