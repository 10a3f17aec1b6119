# The targets of the simulation and of the end-to-end scenes. The Makefile at the top includes this file, so all paths
# begin there.

PYGRPC   := $(TOOLS)/grpcio-tools-1.86.1
KUBE     := $(TOOLS)/kubernetes-1.34.3
PROM     := $(TOOLS)/prometheus-2.34.0
MINIO    := $(TOOLS)/minio-2025.01.20
SEAWEED  := $(TOOLS)/seaweedfs-4.18

DURATION ?= 10m

comma := ,
# The items of a list with commas.
items = $(subst $(comma), ,$(1))
# The -run for a list of scenes. With tests, kill-all means TestKillAll; with subtests,Name it means TestName/kill-all.
tests    = $(call either,$(foreach s,$(call items,$(1)),$(if $(filter all,$(s)),.,(?i)^Test$(subst -,,$(s))$$)))
subtests = $(call either,$(foreach s,$(call items,$(2)),^Test$(1)$$$(if $(filter all,$(s)),,/^$(s)$$)))

# $(call play,SUITE,RUN,FLAGS,PREFIX) plays scenes of deploy/e2e/SUITE; PREFIX is put before go test. The scenes are
# listed first, which fails at once if a name matches none. With DRY=1 they are only listed.
suite = go test -C deploy/e2e/$(1) -vet=off -count=1 -timeout 0 -run '$(or $(strip $(2)),$(error SCENES is empty))' -bin $(BIN) $(3) $(TESTFLAGS)
play  = $(suite) -dry $(if $(filter 1,$(DRY)),,&& $(4) $(suite) -v)
# A PREFIX for scenes with small disks in memory, which others than root may mount only in a namespace of their own.
may-mount = $$([ $$(id -u) = 0 ] || ! unshare -Urm true 2>/dev/null || echo unshare -Urm)

##@ The simulation

REPLAY ?= 1
loads   = $(if $(FAULTS)$(OVERLOAD)$(CROWD)$(filter 0,$(REPLAY)),0,mixed)

# The same command resumes an interrupted run.
# Variables: SEEDS=1-20 LAYOUT=3,5,witness,mutual,sync,async,standby,5x3 FORM=broker,services DURATION=10m
#   FAULTS=kill,hang ORDINARY=1 DISTANCE=far OVERLOAD=1 CROWD=1 FORCED=1 TWICE=1 REPLAY=0
# OVERLOAD=1 plays only overload runs, and CROWD=1 only crowd runs. One run in five is of each kind, unless FAULTS,
# OVERLOAD or CROWD is set.
# The changed runtime has all packages compiled anew.
.PHONY: simulate
simulate: ## Run whole clusters under faults on a simulated network, disks and clock.
	@echo 'Building $(BIN)/sim.test; the first time takes about three minutes of CPU.'
	@overlay=$(if $(filter 0,$(REPLAY)),,$$(go run ./deploy/e2e/sim/replay/overlay $(BIN)/overlay)); \
	  go test -c -vet=off -ldflags=-w $$overlay -o $(BIN)/sim.test ./deploy/e2e/sim
	@go run ./deploy/e2e/sim/run -program $(BIN)/sim.test -out $(BIN)/simulate -seeds $(or $(SEEDS),1) -layout $(or $(LAYOUT),all) \
	  -form $(if $(filter file,$(origin FORM)),all,$(FORM)) -duration $(DURATION) -faults "$(FAULTS)" -forced $(or $(FORCED),0) $(if $(filter-out 0,$(TWICE)),-twice) \
	  $(if $(filter 1,$(ORDINARY)),-ordinary) -distance $(or $(DISTANCE),mixed) \
	  -overload $(or $(OVERLOAD),$(loads)) -crowd $(or $(CROWD),$(loads))

# It then adds a broker group, and takes 10 minutes in all.
# Variables: BROKERS=1,5,20 TOPICS=1000
.PHONY: simulate-growth
simulate-growth: ## Show what idle nodes and an operator's tasks cost with more broker groups.
	@go test -vet=off -count=1 -timeout 0 -v ./deploy/e2e/sim -run 'TestGrowth|BehindOneThinLink' -groups $(or $(BROKERS),1$(comma)5$(comma)20) -topics $(or $(TOPICS),1000)

# The rules are those of the archive, of disaster recovery, of confirmed changes, of safe defaults and of routine steps.
# Variables: RULE=7, RULE=disaster, RULE=change, RULE=default or RULE=routine
.PHONY: simulate-mutants
simulate-mutants: ## Leave out one rule at a time, and show which simulated check then fails.
	@go run ./deploy/e2e/sim/mutants -out $(BIN)/mutants -only "$(RULE)" $$(go run ./deploy/e2e/sim/replay/overlay $(BIN)/overlay)

##@ End-to-end scenes (DRY=1 only lists them; TESTFLAGS=-keep passes flags to go test)

# It plays both directions with each version, takes about 20 minutes, and needs Java 25 and Maven.
.PHONY: interop
interop: build ## Replicate between Tandem and the real RocketMQ 4.9.7 to 5.5.0.
	@$(call play,interop,$(call subtests,Scenario,$(SCENES)),-parallel 2)

# How nodes run: as separate services, as brokers, or mixed.
FORM ?= services

# It needs Java 25, Maven, pip, npm and Cargo, and for some layouts nginx with its stream module, and haproxy.
# Variables: CLIENTS=java ONLY=push,lite,priority LAYOUTS=one FORM=broker RIGHTS=1
.PHONY: clients
clients: build ## Run RocketMQ's gRPC and classic clients, Spring and mqadmin against the proxy.
	@$(call play,clients/run,$(call tests,protos)|$(call subtests,Layout,$(or $(LAYOUTS),all)),-form $(FORM) \
	  -clients='$(CLIENTS)' -only='$(ONLY)' $(if $(filter-out 0,$(RIGHTS)),-rights))

# It takes 10 to 15 minutes, and needs Java 25 and Maven.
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

# Each scene takes 2 to 6 minutes. It needs Java 25, Maven and haproxy.
# Variables: SCENES=rolling,crashes,storage-crash,quick-restart,frozen-slave,silent-slave,silent-master
#   SETUPS=broker,services,broker-balanced,services-balanced,rocketmq
.PHONY: pauses
pauses: build ## Measure failed sends and pauses of 36 clients in restarts and faults.
	@$(call play,pauses,$(call subtests,Pause,$(SCENES)),-parallel 2 $(if $(SETUPS),-setups $(SETUPS)))

# With OMIT=1, each procedure must fail without any one of its needed steps. It needs Java 25, Maven and iproute2.
# Variables: SCENES=upgrade,add-node RELEASE9=folder
.PHONY: procedures
procedures: build ## Run the commands of the manual's procedures on machines in namespaces.
	@$(call play,procedures,$(call subtests,$(if $(filter-out 0,$(OMIT)),Omit,Procedure),$(SCENES)), \
	  -parallel 3 -release9='$(RELEASE9)')

# Members are killed, frozen, cut off and wiped, and meet a full disk and nodes of another group.
# The scene replicas puts the example's key-value store on such a group, for a quarter of DURATION, up to 150 s.
# Variables: DURATION=10m SCENES=faults,replicas SEED=n
.PHONY: torture-ledger
torture-ledger: build ## Put ledgers under load and faults, and check their histories.
	@$(call play,ledgerfaults,$(call tests,$(SCENES:all=faults replicas)),-duration $(DURATION) -seed $(or $(SEED),0),$(may-mount))

# Variables: SCENES=upgrade,purge
.PHONY: ledger-scenes
ledger-scenes: build ## Upgrade a ledger under load, and append 20 million entries within 1 GiB.
	@$(call play,ledgerfaults,$(call tests,$(SCENES:all=upgrade purge)))

# LAYOUT=witness plays the scenes faults, rolling and rotation on a pair with a witness.
# Variables: DURATION=10m SCENES=faults,once,rolling,upgrade,secure,rotation,pairs,standin,slaveread FORM=broker SEED=n
.PHONY: torture-proxy
torture-proxy: build ## Account for every message while RocketMQ's clients work through faults.
	@$(call play,proxyfaults,$(call tests,$(SCENES)),-form $(FORM) -layout $(or $(LAYOUT),3) -duration $(DURATION) -seed $(or $(SEED),0))

# It needs root and 15 GiB of memory.
# Variables: DURATION=10m RATE=200
.PHONY: retention
retention: build ## Write 200 MB/s into a log of 4 GiB, with a consumer and a stopped slave.
	@$(call play,scale,$(call subtests,Scale,retention),-form services -duration $(DURATION) -rate $(or $(RATE),200))

# The scenes have 200,000 parked pulls, 100,000 idle receives, 1,000 frozen consumers, twice the load that nodes can
# carry, a full link, 100,000 lite topics, their expiry, an urgent message behind a million, and a log of 10 GiB in
# 128 MiB. It needs root, cgroups v1, Java 25 and Maven.
# Variables: SCENES=pulls,receives,crowd,clients,large,link,lite,waves,urgent,longlog FORM=broker DURATION=10m
#   ROCKETMQ=1 PROFILE=folder
.PHONY: scale
scale: build ## Test very many clients and lite topics, overload, and a long log.
	@$(call play,scale,$(call subtests,Scale,$(SCENES:all=pulls receives crowd clients large link lite waves urgent longlog)), \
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
# requests that fail. It takes 25 minutes, and needs Java 25, Maven and micromamba.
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

# It needs root, micromamba, Docker, Java 25, Maven and pip.
# Variables: FORM=services SCENES=brokers,pair,ledger,upgrade
.PHONY: kubernetes
kubernetes: build $(CHARTS) $(KUBE) ## Test the Helm chart on a single-node cluster, under RocketMQ's clients.
	@$(call play,kubernetes,$(call tests,$(SCENES:all=ledger brokers upgrade)),-form $(if $(filter file,$(origin FORM)),broker,$(FORM)), \
	  PATH="$(abspath $(CHARTS))/bin:$(abspath $(KUBE))/bin:$$PATH")

# The tools that only the scenes need.

$(PYGRPC):
	@python3 -m venv $@ && $@/bin/pip install -q grpcio{,-tools,-status}==1.86.1 protobuf==7.37.1 googleapis-common-protos==1.76.1 || { rm -rf $@; exit 1; }

$(KUBE):
	@$(CONDA) kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 coredns=1.8.4 cni=1.0.1 cni-plugins=1.3.0 || { rm -rf $@; exit 1; }

$(PROM):
	@$(CONDA) prometheus=2.34.0 || { rm -rf $@; exit 1; }

$(MINIO):
	@$(CONDA) minio-server=2025.01.20.14.49.07 || { rm -rf $@; exit 1; }

$(SEAWEED):
	@$(CONDA) seaweedfs=4.18 || { rm -rf $@; exit 1; }
