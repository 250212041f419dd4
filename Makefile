# SPDX-License-Identifier: Apache-2.0

GO ?= go
.DEFAULT_GOAL := help

# Without the directory's name in what is compiled, all clones and worktrees share Go's build cache.
export GOFLAGS := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath

# The compiler needs a seventh less time when it collects garbage less often.
ifeq ($(findstring -toolexec,$(GOFLAGS)),)
GOFLAGS += '-toolexec=env GOGC=400'
endif

# What `make bench` measures; see CONTRIBUTING.md.
BENCH ?= .
COUNT ?= 1
BENCHTIME ?= 0.5s
PKG ?= ./...
FUZZTIME ?= 10s

# Of one package's tests: they must not be cut short on a busy machine.
TIMEOUT ?= 30m

# Flags for the `volley run` of `make demo`.
DEMO ?=

# Flags for `make bench-peers`, for instance PEERS='-rounds 5 -only "volley|make"'.
PEERS ?=

# Flags for `make bench-warm`, for instance WARM='--rounds 5 --only volley pool'.
WARM ?=

# Flags for `make bench-checkpoints`, for instance CHECKPOINTS='-size 256MiB -rounds 3'.
CHECKPOINTS ?=

# Flags for `make bench-gpu`.
GPU ?=

PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# Tools are built once per version: the folder's name is a checksum of the
# pinned versions and the compiler. A time stamp would rebuild them after every
# clone and miss a switch of branches.
TOOLS_KEY := $(shell { cat internal/tools/go.mod internal/tools/lint/go.mod; $(GO) env GOVERSION GOOS GOARCH; } | cksum | cut -d' ' -f1)
TOOLS := $(CURDIR)/.bin/$(TOOLS_KEY)
BUF := $(TOOLS)/buf
GOFUMPT := $(TOOLS)/gofumpt
BENCHSTAT := $(TOOLS)/benchstat
GOLANGCI_LINT := $(TOOLS)/golangci-lint
GOTESTSUM := $(TOOLS)/gotestsum

GENERATED := proto/volley

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  make %-20s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# NVIDIA's devices are read through C, by a driver that is looked for when the
# program runs; without a compiler bin/volley says that it reads none.
CGO ?= $(shell [ "$$(uname)" = Linux ] && { command -v gcc || command -v clang; } >/dev/null 2>&1 && echo 1 || echo 0)

# go-nvml binds calls that NVIDIA calls deprecated: a page of warnings about code that
# is not ours, on every fresh machine.
export CGO_CFLAGS ?= -O2 -g -Wno-deprecated-declarations

.PHONY: build
build: ## Build bin/volley
	CGO_ENABLED=$(CGO) $(GO) build -ldflags '-s -w' -o bin/volley ./cmd/volley

# Without the commit in them, they change only with their source, and their results stay done.
.PHONY: examples
examples: ## Build the programs that the examples run
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/digits/train ./examples/digits
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/images/classify ./examples/images
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/allreduce/allreduce ./examples/allreduce
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/crawler/crawler ./examples/crawler
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/heat/heat ./examples/heat
	CGO_ENABLED=0 $(GO) build -buildvcs=false -o examples/oracle/oracle ./examples/oracle

.PHONY: demo
demo: build examples ## Run the digits sweep, embedded, and rank its result
	@set -e; dir=$$(mktemp -d); \
	trap 'rm -rf "$$dir"' EXIT; trap 'exit 130' INT; trap 'exit 143' TERM; \
	cd "$$dir"; \
	echo '$$ volley run examples/digits/sweep.yaml'; \
	'$(CURDIR)/bin/volley' run '$(CURDIR)/examples/digits/sweep.yaml' $(DEMO)

.PHONY: deps
deps: ## Install system packages that the tests need
	@missing=; PATH=$$PATH:/usr/sbin; for c in systemd-analyze:systemd systemctl:systemd unshare:util-linux nsenter:util-linux strace:strace runuser:util-linux useradd:passwd pgrep:procps mpirun:openmpi-bin \
		sshd:openssh-server slurmctld:slurmctld slurmd:slurmd sbatch:slurm-client munged:munge chromium:chromium curl:curl; do \
		command -v "$${c%:*}" >/dev/null || case " $$missing " in *" $${c#*:} "*) ;; *) missing="$$missing $${c#*:}" ;; esac; \
	done; \
	for m in mpi4py torch sklearn; do \
		/usr/bin/python3 -c "import importlib.util, sys; sys.exit(importlib.util.find_spec('$$m') is None)" 2>/dev/null || missing="$$missing python3-$$m"; \
	done; \
	if [ "$$(uname)" != Linux ]; then echo 'nothing to install: tests of Linux alone say that they are left out'; \
	elif [ -z "$$missing" ]; then echo 'all that the tests need is there'; \
	elif [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then echo "installing with apt-get, for the tests:$$missing"; \
		case $$missing in *openssh-server*) mkdir -p /etc/ssh; touch /etc/ssh/sshd_not_to_be_run; echo '/etc/ssh/sshd_not_to_be_run keeps the new sshd from serving port 22' ;; esac; \
		apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing; \
	else echo "missing, and the tests that need them say so:$$missing"; fi

# Tests run in four groups, and each test is in one of them. Only the race
# detector and NVML need cgo. All else is built without it, tests and linter alike, so that it is compiled once.
#
# These start a program many times, which is built without the race detector, and mostly wait for it.
PROCESS_TESTS := ./test/e2e/... ./cmd/volley ./worker/sandbox ./coordinator/internal/provider/ec2 ./test/nemesis/survive ./test/compat $(addprefix ./bench/,. bare checkpoints gpu peers)

# These have no race to find: simulations, code without goroutines, checks of the sources.
SERIAL_TESTS := ./coordinator/sim/... ./test/treetest ./sharding ./examples ./examples/digits ./examples/images \
	$(addprefix ./coordinator/,internal/flows internal/jobresults internal/planner internal/provider internal/reuse state scheduler starttime permit rpccode imageshare) \
	$(addprefix ./worker/,core multinode proctree script selfreport spool taskfile) \
	$(addprefix ./internal/,aws/awsid aws/awspolicy aws/awsstack aws/cloudformation aws/eventbridge cluster/idempotency cluster/spotpolicy data/destination data/export data/filelist data/metrichistory data/results data/rows data/table data/tablefolder image/imagespec job/binding job/calendar job/definition job/flow job/holidayfile job/jobfile job/outputpaths job/project job/provenance job/stoprule job/tags sys/clock sys/systemd sys/usage text text/jsonscan text/render text/why) \
	./cmd/internal/doctor ./cmd/internal/pools ./internal/text/failure ./internal/text/plot ./cmd/internal/query ./cmd/internal/ratespec ./coordinator/internal/spacing ./worker/internal/robots

# All others, the longest first so that none of them runs alone at the end.
CONCURRENT_TESTS = ./coordinator ./worker ./test/nemesis ./worker/checkpoint ./coordinator/journal ./coordinator/dispatch \
	./worker/spot ./worker/runner ./internal/data/objstore/s3store ./internal/data/objstore/rpcstore ./internal/data/dataset/remote \
	$$($(GO) list ./... | grep -vxF "$$($(GO) list $(PROCESS_TESTS) $(SERIAL_TESTS))")

# Tests of concurrent packages that count allocations, or repeat with much data what others do
# with little. The race detector would take ten times as long, so they run without it.
BULK_TESTS := TestKilledWhileMoving TestAllMoved TestLargeMessages TestNoAllocationPerTask TestBadPeers TestBitFlips \
	TestReportCodecAllocs TestLargeSpecs TestResultsInBoundedBatches TestReuseAgainstOracle TestPackOutputs \
	TestAnswersAreBounded TestLossIsNoDeath TestMassRestart TestScale TestScalePaced TestFake TestLimitsKept \
	TestHundredBegin TestNobodyGives TestManySmall TestMomentOfMany TestSubmitRefuses TestInBrowser
BULK_PATTERN = ^($(subst $() ,|,$(BULK_TESTS)))$$
BULK_PACKAGES = $$(grep -rlE '^func ($(subst $() ,|,$(BULK_TESTS)))\(' --include='*_test.go' . | xargs -n 1 dirname | sort -u)

# The race detector needs a C compiler. RACE=0 leaves it out.
RACE ?= $(shell { command -v gcc || command -v clang; } >/dev/null 2>&1 && echo 1 || echo 0)
RACE_FLAG = $(if $(filter 1,$(RACE)),-race)

# One file for each group, with the tests that failed and ran again.
RERUNS := $(CURDIR)/.bin/reruns

# Cases of each property test.
export RAPID_CHECKS ?= 40

# Otherwise each process with the race detector sleeps for a second before it exits, and has the kernel
# map new pages for the shadow of every allocation above 64 KiB.
export GORACE ?= atexit_sleep_ms=0 clear_shadow_mmap_threshold=134217728

# go-test runs the tests of packages ($1) with flags ($2), after a prefix of the command ($3).
# A test that fails runs once more by itself, since machines are busy; not after a data race.
# Vetting is left to `make lint`.
go-test = mkdir -p '$(RERUNS)' && rm -f '$(RERUNS)/$@' && MAKEFLAGS= $(3) $(GOTESTSUM) --format standard-quiet \
	--rerun-fails=1 --rerun-fails-max-failures=8 --rerun-fails-run-root-test --rerun-fails-abort-on-data-race \
	--rerun-fails-report='$(RERUNS)/$@' --packages "$(1)" -- -vet=off -timeout $(TIMEOUT) $(2)

# How many groups run at once: two, or one for every two cores. The first has a low priority, and takes the CPU
# time that the next leaves. More would stretch every wait, and clusters and polls use CPU for as long as they wait.
TEST_GROUPS ?= $(shell cores=$$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN); echo $$((cores > 4 ? cores / 2 : 2)))

.PHONY: test
test: ## Run all tests once, those of concurrent code under the race detector
	@rm -rf '$(RERUNS)'; code=0; \
	$(MAKE) --no-print-directory -k -j $(TEST_GROUPS) test-serial test-processes test-concurrent test-bulk test-python || code=$$?; \
	$(MAKE) --no-print-directory flaky; exit $$code

.PHONY: test-processes
test-processes: test-programs aws-clients uv ## Run only the tests that start the program
	@$(call go-test,$(PROCESS_TESTS),,CGO_ENABLED=0)

.PHONY: test-concurrent
test-concurrent: test-programs ## Run only the tests of concurrent code, in random order
	@$(call go-test,$(CONCURRENT_TESTS),$(RACE_FLAG) -shuffle=on -skip '$(BULK_PATTERN)',$(if $(RACE_FLAG),CGO_ENABLED=1))

# With nice, they use the CPU time that tests with leases and elections leave.
.PHONY: test-serial
test-serial: test-programs ## Run only the simulations and the tests of pure code
	@$(call go-test,$(SERIAL_TESTS),,CGO_ENABLED=0 nice)

.PHONY: test-bulk
test-bulk: test-programs playwright ## Run only the tests with much data that test-concurrent leaves out
	@$(call go-test,$(BULK_PACKAGES),-run '$(BULK_PATTERN)',CGO_ENABLED=0)

.PHONY: race
race: test-programs ## Run the tests of concurrent code, bulk tests, the sandbox and the commands' scripts too, under the race detector
	@$(call go-test,./cmd/volley ./worker/sandbox $(CONCURRENT_TESTS),-race -shuffle=on,CGO_ENABLED=1)

LONG_TEST = CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout $(TIMEOUT)

.PHONY: test-long
test-long: test-programs ## Run the tests with all their seeds and at full size
	VOLLEY_TEST_LONG=1 GOFLAGS="$$GOFLAGS -count=1" $(MAKE) --no-print-directory test RAPID_CHECKS=100 TIMEOUT=60m
	$(MAKE) --no-print-directory test-python-long
	$(LONG_TEST) ./test/e2e -run 'TestManyTasks|TestReuseEqualsFresh|TestGrow' -args -crawl-pages 5000 -many-tasks 10000 -reuse-seeds 20
	$(LONG_TEST) ./test/e2e -run TestSchedulesAndFlowsSurviveKills -v -args -schedules 1000 -schedules-for 2m
	$(LONG_TEST) ./coordinator/sim -run 'TestSimulation$$|TestOnlyCoordinatorsFail|TestMultiNodePairs$$|TestNobodyStarves' -args -sim.seeds 200 -pairs 200
	$(LONG_TEST) ./coordinator/sim -run TestFaults -args -sim.seeds 10
	$(LONG_TEST) ./coordinator/sim/sharesim -run TestTable -v -args -full
	$(LONG_TEST) ./examples/digits -run TestStopRulesSaveCompute -v -args -networks 120
	$(LONG_TEST) ./coordinator/starttime -run TestCoverage -v -args -days 4 -seeds 3
	$(LONG_TEST) ./coordinator/scheduler -run TestPreemptionKeepsItsRules -args -preemption-seeds 1000
	$(LONG_TEST) ./coordinator/scheduler -run TestPoolsKeepTheirRules -args -pool-seeds 1000
	$(LONG_TEST) ./coordinator/awsbatch -run TestStackGoesOnAfterAnyFailure -args -stack-stride 1
	$(LONG_TEST) ./coordinator/permit ./worker/checkpoint ./worker/output -args -seeds 300
	$(LONG_TEST) ./internal/data/objstore ./internal/data/objstore/s3store -args -objstore.full
	$(LONG_TEST) ./test/nemesis -run 'TestNemesis$$'

.PHONY: flaky
flaky: ## List the tests that failed and ran again in the last make test
	@list=$$(cat '$(RERUNS)'/* 2>/dev/null); \
	if [ -n "$$list" ]; then echo 'These tests failed and ran again; those that passed then are FLAKY:'; echo "$$list"; \
	else echo 'No test had to run again.'; fi

# What several packages of tests build: once before them, and they find it in Go's cache.
.PHONY: test-programs
test-programs: deps $(GOTESTSUM)
	CGO_ENABLED=0 $(GO) run -exec=true ./cmd/volley
	CGO_ENABLED=0 $(GO) tool -modfile=internal/tools/s3/go.mod -n versitygw >/dev/null

# install-python makes a virtual environment ($1) with the packages of a file ($2), unless it has them.
# $3 is empty or $(WITHOUT_PIP).
install-python = cmp -s $(2) $(1)/installed || { python3 -m venv --clear $(3) $(1) && \
	$(if $(3),python3 -m pip --python $(1)/bin/python,$(1)/bin/pip) install --quiet --no-compile -r $(2) && cp $(2) $(1)/installed; }

# To give an environment its own pip takes longer than most installs. From version 22.3 on, that of python3 can do them.
WITHOUT_PIP = $(shell python3 -m pip --help 2>/dev/null | grep -q -e '--python <' && echo --without-pip)

# An interpreter that was installed with test.test_concurrent_futures.
CPYTHON ?= python3

.PHONY: test-python-futures
test-python-futures: .bin/python/volley ## Run CPython's tests of concurrent.futures on volley.Executor (CPYTHON=python3.13)
	@$(CPYTHON) -m venv --clear .bin/python-futures && .bin/python-futures/bin/pip install --quiet cloudpickle==3.1.3
	PYTHONPATH='$(CURDIR)/python/src' VOLLEY_BINARY='$(CURDIR)/.bin/python/volley' .bin/python-futures/bin/python python/tests/cpython_futures.py

.PHONY: aws-clients
aws-clients: ## Install the AWS CLI and boto3 for the tests, into .bin
	@$(call install-python,.bin/aws-clients,examples/aws-batch/requirements.txt,$(WITHOUT_PIP)) || echo 'the tests of the AWS CLI and boto3 are left out'

.PHONY: uv
uv: ## Install uv for the tests, into .bin
	@$(call install-python,.bin/uv,cmd/volley/testdata/uv-requirements.txt,$(WITHOUT_PIP)) || echo 'the test of uv is left out'

.PHONY: playwright
playwright: ## Install Playwright for the console's tests, into .bin
	@$(call install-python,.bin/browser,test/browser/requirements.txt,$(WITHOUT_PIP)) || echo 'the test in a browser is left out'

.PHONY: screenshots
screenshots: build examples playwright ## Take screenshots of the console into .bin/screenshots, and docs/console.png (Debian)
	@$(call install-debian,chromium fonts-inter fonts-noto-cjk)
	test/browser/with-jobs '$(CURDIR)/.bin/browser/bin/python' -B '$(CURDIR)/test/browser/screenshots.py' --styles window,light,dark,narrow,ja \
		'$(CURDIR)/.bin/screenshots' . jobs jobs/1/sweep jobs/1/tasks/0 jobs/2/rows jobs/3 jobs/4/flow flows schedules 'schedules/show?name=nightly' nodes pools queues users limits notifications
	cp .bin/screenshots/jobs-1-sweep-window.png docs/console.png

# Flags for pytest, for instance PYTEST='-k hydra'.
PYTEST ?=

# pytest runs the tests of python/ in a virtual environment ($1), with flags ($2).
# Without bytecode, each task would compile all its modules again.
pytest = cd python && CGO_ENABLED=0 PYTHONDONTWRITEBYTECODE= PYTHONPATH='$(CURDIR)/python/src' VOLLEY_BINARY='$(CURDIR)/.bin/python/volley' \
	'$(CURDIR)/$(1)/bin/python' -m pytest -q $(2) $(PYTEST)

.PHONY: .bin/python/volley
.bin/python/volley: test-programs
	$(call build-tool,go.mod,./cmd/volley)

.PHONY: test-python
test-python: .bin/python/volley ## Run only the tests of the Python package
	@$(call install-python,.bin/python-tests,python/tests/requirements.txt,$(WITHOUT_PIP))
	$(call pytest,.bin/python-tests)

.PHONY: test-python-long
test-python-long: .bin/python/volley ## Run its slow tests: installs, a notebook, clusters, DataFrames
	@cat python/tests/requirements.txt python/tests/requirements-long.txt >.bin/python/requirements.txt
	@$(call install-python,.bin/python-tests-long,.bin/python/requirements.txt)
	$(call pytest,.bin/python-tests-long,-m long)

# termtosvg stops at the end of its input, so it reads a pipe that stays open and empty.
.PHONY: recording
recording: build examples ## Record the README's run again, as docs/recording/sweep.svg
	@$(call install-python,.bin/recording,docs/recording/requirements.txt)
	@rm -f .bin/recording/input && mkfifo .bin/recording/input
	TERM=xterm-256color NO_COLOR= .bin/recording/bin/termtosvg docs/recording/sweep.svg --command 'sh docs/recording/session.sh' \
		--screen-geometry 90x22 --template window_frame --min-frame-duration 1000 --loop-delay 5000 <>.bin/recording/input

.PHONY: aws-pipelines
aws-pipelines: test-programs ## Run pipelines of Airflow, Metaflow and Snakemake through the AWS Batch endpoint
	@set -e; for p in airflow metaflow snakemake; do $(call install-python,.bin/aws-pipelines/$$p,examples/aws-batch/with-$$p/requirements.txt); done
	CGO_ENABLED=0 $(GO) test -vet=off ./test/e2e -run '^TestAWSPipelines$$' -count 1 -v -aws-pipelines '$(CURDIR)/.bin/aws-pipelines'

# The folders whose Python is checked. Add each new one.
CHECKED_PYTHON := bench/functions bench/pools bench/tables examples/paper test/browser

.PHONY: lint-python
lint-python: ## Lint and type-check Python
	@$(call install-python,.bin/python-lint,internal/tools/lint/requirements.txt,$(WITHOUT_PIP))
	.bin/python-lint/bin/ruff check --no-cache $(CHECKED_PYTHON) python
	.bin/python-lint/bin/mypy --cache-dir /dev/null --config-file python/pyproject.toml python/src
	.bin/python-lint/bin/mypy --cache-dir /dev/null --disallow-untyped-defs --ignore-missing-imports $(CHECKED_PYTHON)

.PHONY: lint
lint: lint-python $(GOLANGCI_LINT) $(BUF) $(GOFUMPT) ## Vet and lint Go, protobuf and Python
	CGO_ENABLED=0 GOGC=300 $(GOLANGCI_LINT) run ./...
	@# With -trimpath, what cgo has generated in another checkout is reused, and names files that may be gone.
	if [ $(CGO) = 1 ]; then CGO_ENABLED=1 GOFLAGS="$$GOFLAGS -trimpath=false" $(GOLANGCI_LINT) run ./worker/gpu ./bench/gpu; fi
	cd bench/limits && CGO_ENABLED=0 $(GO) vet .
	$(BUF) lint
	@set -e; out=$$($(GOFUMPT) -l .); \
	if [ -n "$$out" ]; then echo "not formatted (make fmt):"; echo "$$out"; exit 1; fi

.PHONY: fmt
fmt: $(GOLANGCI_LINT) ## Format all Go files
	$(GOLANGCI_LINT) fmt ./...

.PHONY: generate
generate: $(BUF) ## Generate the Go code of the protobuf files
	$(BUF) generate

.PHONY: generate-check
generate-check: generate ## Fail when committed generated code is stale
	git diff --exit-code -- $(GENERATED)
	@set -e; new=$$(git ls-files --others --exclude-standard -- $(GENERATED)); \
	if [ -n "$$new" ]; then echo "generated, not committed:"; echo "$$new"; exit 1; fi

.PHONY: compat-check
compat-check: $(BUF) ## Fail when the protobuf files break those of a release
	@set -e; for image in test/compat/testdata/*/proto.binpb.gz; do \
		echo "$$image"; $(BUF) breaking --against "$$image"; \
	done

.PHONY: tidy-check
tidy-check: ## Fail when a go.mod is not tidy
	@set -e; for mod in go.mod internal/tools/go.mod internal/tools/lint/go.mod internal/tools/metadatamock/go.mod internal/tools/s3/go.mod internal/tools/s5cmd/go.mod bench/limits/go.mod bench/limits/gubernator/go.mod; do \
		echo "$$mod"; (cd "$$(dirname "$$mod")" && $(GO) mod tidy -diff); \
	done

.PHONY: cross
cross: ## Build every package for all platforms, without cgo (types are checked by a test)
	@set -e; for p in $(PLATFORMS); do \
		echo "$$p"; \
		CGO_ENABLED=0 GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build ./...; \
	done

# All of them take less than ten minutes on two cores. Packages run one after
# the other: two that measure at once measure each other.
BENCHMARKS = $(GO) test -p 1 -run '^$$' -bench '$(BENCH)' -benchmem -benchtime $(BENCHTIME) -count $(COUNT) -timeout 60m $(PKG)

.PHONY: bench
bench: ## Run benchmarks (BENCH=regexp PKG=./... COUNT=1 BENCHTIME=0.5s)
	$(BENCHMARKS)

.PHONY: bench-baseline
bench-baseline: ## Record bench/baseline.txt, on a quiet machine (COUNT=6)
	@set -e; out=$$(mktemp); trap 'rm -f "$$out"' EXIT; \
	{ echo "# $$(date -u +%Y-%m-%d), $$(git rev-parse --short HEAD), $$(uname -sr), $$(getconf _NPROCESSORS_ONLN) CPUs, $$($(GO) env GOVERSION)"; \
	$(BENCHMARKS); } >"$$out"; \
	grep -v -e '^ok ' -e '^?' -e '^PASS' "$$out" >bench/baseline.txt; \
	echo "bench/baseline.txt: $$(grep -c ^Benchmark bench/baseline.txt) results"

.PHONY: bench-compare
bench-compare: $(BENCHSTAT) ## Run benchmarks and compare with bench/baseline.txt
	@test -f bench/baseline.txt || { echo 'there is no bench/baseline.txt: make bench-baseline records it'; exit 1; }
	@set -e; out=$$(mktemp); trap 'rm -f "$$out"' EXIT; \
	$(BENCHMARKS) >"$$out" || { cat "$$out"; exit 1; }; \
	$(BENCHSTAT) bench/baseline.txt "$$out"

BENCH_ONCE = $(GO) test -short -vet=off -run '^$$' -bench . -benchtime 1x -timeout 15m

.PHONY: bench-once
bench-once: ## Run every benchmark once with small inputs, so that none rots
	@# Of the packages that have some: to link the tests of all others takes a minute.
	CGO_ENABLED=0 $(BENCH_ONCE) $$(grep -rl '^func Benchmark' --include='*_test.go' . | grep -v '^./bench/limits/' | xargs -n 1 dirname | sort -u)
	CGO_ENABLED=$(CGO) $(BENCH_ONCE) ./worker/gpu

.PHONY: bench-peers
bench-peers: build ## Compare with xargs, make, parallel, Slurm, Dask, Ray, HyperQueue, podman, Apptainer, runc (Linux, root)
	@mkdir -p .bench
	CGO_ENABLED=0 $(GO) build -o .bench/peers ./bench/peers
	.bench/peers $(PEERS)

.PHONY: bench-warm
bench-warm: build ## Compare warm programs with multiprocessing.Pool and Dask, in records a second
	@[ -x .bench/venv/bin/pip ] || python3 -m venv .bench/venv
	@.bench/venv/bin/python -c 'import distributed' 2>/dev/null || .bench/venv/bin/pip install --quiet 'dask[distributed]==2026.8.0'
	.bench/venv/bin/python -B bench/warm/compare.py $(WARM)

.PHONY: bench-functions
bench-functions: build ## Time volley.map with a slow model beside Pool, joblib, Dask and Ray (FUNCTIONS='--items 1000 --rounds 1')
	@[ -x .bench/venv/bin/pip ] || python3 -m venv .bench/venv
	@.bench/venv/bin/pip install --quiet 'dask[distributed]==2026.8.0' joblib==1.6.0 ray==2.61.0
	@.bench/venv/bin/python -m compileall -q python/src
	PYTHONPATH='$(CURDIR)/python/src' VOLLEY_BINARY='$(CURDIR)/bin/volley' .bench/venv/bin/python -B bench/functions/map_times.py $(FUNCTIONS)

.PHONY: bench-pools
bench-pools: build deps ## Time to the first result from an empty pool by SSH and Slurm, beside Dask-jobqueue (root; POOLS='--rounds 3')
	@[ -x .bench/venv/bin/pip ] || python3 -m venv .bench/venv
	@.bench/venv/bin/pip install --quiet 'dask[distributed]==2026.8.0' dask-jobqueue==0.9.0
	.bench/venv/bin/python -B bench/pools/first_result.py $(POOLS)

.PHONY: bench-tables
bench-tables: build ## Write embeddings to Parquet on a local S3 server while a map runs, beside Dask (TABLES='--layers 0')
	@[ -x .bench/venv/bin/pip ] || python3 -m venv .bench/venv
	@.bench/venv/bin/pip install --quiet 'dask[distributed]==2026.8.0' numpy==2.4.6 pyarrow==27.0.0
	.bench/venv/bin/python -B bench/tables/embeddings.py $(TABLES)

.PHONY: bench-limits
bench-limits: ## Compare how limits are kept with Redis, gubernator and others; writes docs/performance.md (LIMITS='-rounds 1')
	@command -v redis-server >/dev/null || { [ "$$(id -u)" = 0 ] && apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends redis-server; }
	@mkdir -p .bench
	cd bench/limits/gubernator && CGO_ENABLED=0 $(GO) build -o $(CURDIR)/.bench/gubernator github.com/mailgun/gubernator/v2/cmd/gubernator
	cd bench/limits && CGO_ENABLED=0 $(GO) build -o $(CURDIR)/.bench/limits .
	PATH="$(CURDIR)/.bench:$$PATH" .bench/limits -write docs/performance.md $(LIMITS)

.PHONY: bench-checkpoints
bench-checkpoints: ## Compare checkpoints with s5cmd and rclone; writes docs/performance.md (CHECKPOINTS='-rounds 3')
	@command -v rclone >/dev/null || { [ "$$(id -u)" = 0 ] && apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends rclone; }
	@mkdir -p .bench
	CGO_ENABLED=0 $(GO) build -modfile=internal/tools/s5cmd/go.mod -o .bench/s5cmd github.com/peak/s5cmd/v2
	VOLLEY_TEST_LONG=1 CGO_ENABLED=0 $(GO) test -count=1 -timeout 60m -v -run '^TestSpeed$$' ./bench/checkpoints -args -size 2GiB -rounds 5 -files 100000 -task 30 \
		-s5cmd $(CURDIR)/.bench/s5cmd -rclone "$$(command -v rclone)" -write $(CURDIR)/docs/performance.md -results $(CURDIR)/bench/results $(CHECKPOINTS)

.PHONY: bench-gpu
bench-gpu: ## Measure a real NVIDIA GPU: figures, attribution, packing; status 3 without one (GPU='-tasks 64')
	@mkdir -p .bench
	CGO_ENABLED=1 $(GO) build -o .bench/volley ./cmd/volley
	CGO_ENABLED=1 $(GO) build -o .bench/gpu ./bench/gpu
	.bench/gpu -volley .bench/volley $(GPU)

.PHONY: nemesis
nemesis: ## Faults on a cluster in network namespaces (NEMESIS='-seed 7 -duration 1m -tasks 10000')
	@mkdir -p .nemesis
	$(GO) test -count=1 -timeout 60m -v -run '^TestNemesis$$' ./test/nemesis -args -duration 5m -result $(CURDIR)/.nemesis/everything.json $(NEMESIS)
	$(GO) test -count=1 -timeout 60m -v -run '^TestNemesis$$' ./test/nemesis -args -duration 5m -result $(CURDIR)/.nemesis/coordinators.json $(NEMESIS) -mode coordinators

.PHONY: nemesis-limits
nemesis-limits: ## Limits of a cluster while leaders and workers die (NEMESIS='-duration 20m -amount 60000')
	@mkdir -p .nemesis
	$(GO) test -count=1 -timeout 60m -v -run '^TestLimitsKept$$' ./test/nemesis -args -duration 5m -result $(CURDIR)/.nemesis/limits.json $(NEMESIS)

.PHONY: nemesis-checkpoints
nemesis-checkpoints: ## Machines that go, crashes at every point, no store (NEMESIS='-notices 1000 -points 2000 -away 10m')
	VOLLEY_TEST_LONG=1 $(GO) test -count=1 -timeout 120m -v -run '^TestSurvive$$' ./test/nemesis/survive -args -notices 200 -points 400 -away 1m -guard 90s $(NEMESIS)

# The upgrade from a release is tested too if its volley and volley-worker.service are in .bench/systemd-vm/release.
.PHONY: systemd-vm
systemd-vm: ## Kill the worker under systemd and cgroup v2, in QEMU (Debian, root; SCENARIOS='kills user' SUITE=trixie)
	@{ command -v qemu-system-x86_64 && command -v mmdebstrap && command -v mke2fs; } >/dev/null || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends qemu-system-x86 mmdebstrap e2fsprogs; }
	CGO_ENABLED=0 $(GO) build -o .bench/systemd-vm/volley ./cmd/volley
	CGO_ENABLED=0 $(GO) test -c -vet=off -o .bench/systemd-vm/runner.test ./worker/runner
	packaging/systemd/vmtest/run .bench/systemd-vm $(SCENARIOS)

.PHONY: project-sklearn
project-sklearn: ## Run a project with scikit-learn by hand, with volley run, and on workers that never saw it
	$(GO) test ./test/e2e -run 'TestProject$$' -count 1 -v -packages 'scikit-learn==1.7.2'

# install-conda installs packages of conda-forge ($1) into the target's folder.
install-conda = command -v micromamba >/dev/null || { echo 'micromamba is missing: see https://mamba.readthedocs.io'; exit 1; }; \
	rm -rf '$(@D)' && micromamba create -q -y -p '$(@D)' --override-channels -c conda-forge $(1)

# Debian's Open MPI, which `make test` uses, is version 4.
OPENMPI5 := $(CURDIR)/.bin/openmpi-5.0.11

.PHONY: openmpi5
openmpi5: $(OPENMPI5)/installed ## Run the MPI test with Open MPI 5 of conda-forge (Linux; needs micromamba)
	CGO_ENABLED=0 $(GO) test -vet=off ./test/e2e -run '^TestMPI$$' -count 1 -v -mpi '$(OPENMPI5)'

$(OPENMPI5)/installed:
	$(call install-conda,openmpi=5.0.11 mpi4py=4.1.1 python=3.14.8)
	touch '$@'

# Of what `make dist` builds: a semantic version, and the name in the image's archive.
VERSION ?= 0.0.0-dev
override VERSION := $(VERSION:v%=%)
IMAGE ?= localhost/volley:$(VERSION)

# install-debian installs packages ($1) unless they are there.
install-debian = dpkg -s $(1) >/dev/null 2>&1 || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-remove --no-install-recommends $(1); } || \
	{ echo 'this needs Debian or Ubuntu with: $(1)'; exit 1; }

DIST_TARGETS := $(addprefix dist-,$(subst /,-,$(PLATFORMS)))

.PHONY: dist
dist: ## Build all that is distributed, into an empty dist (Debian or Ubuntu; needs micromamba; VERSION=1.2.3)
	rm -rf dist
	@$(MAKE) --no-print-directory $(DIST_TARGETS) dist-image dist-chart
	cd dist && sha256sum volley* >SHA256SUMS

# Compilers that link against glibc 2.17, as manylinux2014 wants.
GCC_VERSION := 15.2.0
GCC := $(CURDIR)/.bin/gcc-$(GCC_VERSION)

$(GCC)/installed:
	$(call install-conda,$(foreach arch,64 aarch64,gcc_impl_linux-$(arch)=$(GCC_VERSION) sysroot_linux-$(arch)=2.17))
	@# Otherwise programs look for their libraries in this folder, on every machine.
	sed -i 's|-rpath $(GCC)/lib||' '$(GCC)'/lib/gcc/*/*/specs
	touch '$@'

NFPM_VERSION := 2.45.2
NFPM := $(CURDIR)/.bin/nfpm-$(NFPM_VERSION)/nfpm

$(NFPM):
	CGO_ENABLED=0 GOBIN='$(@D)' $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(NFPM_VERSION)

# The program as the tests build it. It writes the shell completions for all platforms.
.PHONY: .bin/host/volley
.bin/host/volley:
	$(call build-tool,go.mod,./cmd/volley)

PACKAGE = GO='$(GO)' NFPM='$(NFPM)' HOST_VOLLEY=.bin/host/volley VERSION='$(VERSION)' packaging/build

# A compiler is named without its folder, so that clones share Go's cache.
dist-linux-amd64: DIST_ENV = GOOS=linux GOARCH=amd64 CGO_ENABLED=1 CC=x86_64-conda-linux-gnu-gcc
dist-linux-arm64: DIST_ENV = GOOS=linux GOARCH=arm64 CGO_ENABLED=1 CC=aarch64-conda-linux-gnu-gcc
dist-darwin-amd64: DIST_ENV = GOOS=darwin GOARCH=amd64 CGO_ENABLED=0
dist-darwin-arm64: DIST_ENV = GOOS=darwin GOARCH=arm64 CGO_ENABLED=0
dist-linux-amd64 dist-linux-arm64: $(GCC)/installed $(NFPM)

# NVML's functions must be bound lazily: its library is loaded after the start, if there is one.
.PHONY: $(DIST_TARGETS)
$(DIST_TARGETS): dist-%: .bin/host/volley
	PATH="$(GCC)/bin:$$PATH" $(DIST_ENV) $(GO) build -ldflags '-s -w -X main.release=v$(VERSION) -extldflags=-Wl,-z,lazy' -o .bin/$*/volley ./cmd/volley
	$(PACKAGE) .bin/$*/volley $* dist wheel archive $(if $(filter linux-%,$*),deb rpm)

.PHONY: test-packages
test-packages: .bin/host/volley $(NFPM) ## Install a wheel and a .deb of the tests' program, and run jobs with them (Linux)
	rm -rf .bin/packages
	$(PACKAGE) $< "linux-$$($(GO) env GOARCH)" .bin/packages wheel deb
	packaging/test/install .bin/packages/*

.PHONY: test-dist
test-dist: $(GCC)/installed ## Check, install and run what make dist has built (Debian or Ubuntu, root)
	@$(call install-debian,qemu-user rpm unzip)
	@$(call install-python,.bin/dist-tests,packaging/test/requirements.txt)
	PATH="$(CURDIR)/.bin/dist-tests/bin:$(GCC)/bin:$$PATH" packaging/test/dist dist

# Without cgo, since pods copy the program into any image.
.PHONY: dist-image
dist-image: ## Build the container image as an archive (Debian or Ubuntu; IMAGE=NAME:TAG)
	@$(call install-debian,busybox-static ca-certificates)
	CGO_ENABLED=0 $(GO) build -ldflags '-s -w -X main.release=v$(VERSION)' -o .bin/image/volley ./cmd/volley
	mkdir -p dist && packaging/image/build .bin/image/volley '$(IMAGE)' >dist/volley-image.tar

.PHONY: dist-chart
dist-chart: ## Build the Helm chart
	rm -rf .bin/helm && mkdir -p .bin dist && cp -R packaging/helm .bin/helm
	sed 's/^version: .*/version: $(VERSION)/' packaging/helm/volley/Chart.yaml >.bin/helm/volley/Chart.yaml
	tar -C .bin/helm -czf dist/volley-chart.tgz volley

KUBERNETES := $(CURDIR)/.bin/kubernetes-1.34.3

.PHONY: test-kubernetes
test-kubernetes: dist-image dist-chart $(KUBERNETES)/installed ## Run the chart and pools on a real Kubernetes (Debian, root; needs micromamba)
	@$(call install-debian,containerd runc containernetworking-plugins iproute2 openssl python3)
	PATH="$(CURDIR)/.bin/image:$(KUBERNETES)/bin:$$PATH" test/kubernetes/with-cluster .bench/kubernetes '$(CURDIR)/test/kubernetes/scenarios' '$(IMAGE)'

$(KUBERNETES)/installed:
	$(call install-conda,kubernetes-server=1.34.3 kubernetes-node=1.34.3 \
		kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4)
	touch '$@'

.PHONY: fuzz
fuzz: ## Run every fuzz target for a short time (FUZZTIME=10s)
	.ci/fuzz $(FUZZTIME)

.PHONY: tools
tools: $(BUF) $(GOFUMPT) $(BENCHSTAT) $(GOTESTSUM) $(GOLANGCI_LINT) ## Build the pinned tools into .bin

# build-tool builds a package ($2) of a module file ($1). Unlike `go build`, `go run` keeps what it has
# linked in Go's cache, so that a new clone only copies it.
build-tool = mkdir -p '$(@D)' && CGO_ENABLED=0 $(GO) run -modfile=$(1) -exec=cp $(2) '$@.new' && mv '$@.new' '$@'

$(BUF):
	$(call build-tool,internal/tools/go.mod,github.com/bufbuild/buf/cmd/buf)

$(GOFUMPT):
	$(call build-tool,internal/tools/go.mod,mvdan.cc/gofumpt)

$(GOTESTSUM):
	$(call build-tool,internal/tools/go.mod,gotest.tools/gotestsum)

$(BENCHSTAT):
	$(call build-tool,internal/tools/go.mod,golang.org/x/perf/cmd/benchstat)

$(GOLANGCI_LINT):
	$(call build-tool,internal/tools/lint/go.mod,github.com/golangci/golangci-lint/v2/cmd/golangci-lint)

.PHONY: clean
clean: ## Remove everything that make built
	rm -rf bin .bin dist examples/digits/train examples/images/classify examples/allreduce/allreduce examples/crawler/crawler examples/heat/heat examples/oracle/oracle
