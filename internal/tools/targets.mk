# SPDX-License-Identifier: Apache-2.0
#
# Pinned tools, and the ways to install others. Included by the Makefile; paths begin at the top of the clone.

# Tools are built once per version: the folder's name is a checksum of the
# pinned versions and the compiler. A time stamp would rebuild them after every
# clone and miss a switch of branches.
TOOLS_KEY := $(shell { cat internal/tools/go.mod internal/tools/lint/go.mod; $(GO) env GOVERSION GOOS GOARCH; } | cksum | cut -d' ' -f1)
TOOLS := $(CURDIR)/.bin/$(TOOLS_KEY)
BUF := $(TOOLS)/buf
GOFUMPT := $(TOOLS)/gofumpt
BENCHSTAT := $(TOOLS)/benchstat
GOLANGCI_LINT := $(TOOLS)/golangci-lint

.PHONY: tools
tools: $(BUF) $(GOFUMPT) $(BENCHSTAT) $(GOLANGCI_LINT) ## Build the pinned tools into .bin

# build-tool builds a package ($2) of a module file ($1). Unlike `go build`, `go run` keeps what it has
# linked in Go's cache, so that a new clone only copies it.
build-tool = mkdir -p '$(@D)' && CGO_ENABLED=0 $(GO) run -modfile=$(1) -exec=cp $(2) '$@.new' && mv '$@.new' '$@'

$(BUF):
	$(call build-tool,internal/tools/go.mod,github.com/bufbuild/buf/cmd/buf)

$(GOFUMPT):
	$(call build-tool,internal/tools/go.mod,mvdan.cc/gofumpt)

$(BENCHSTAT):
	$(call build-tool,internal/tools/go.mod,golang.org/x/perf/cmd/benchstat)

$(GOLANGCI_LINT):
	$(call build-tool,internal/tools/lint/go.mod,github.com/golangci/golangci-lint/v2/cmd/golangci-lint)

# The program as the tests build it. It writes the shell completions for all platforms.
.PHONY: .bin/host/volley
.bin/host/volley:
	$(call build-tool,go.mod,./cmd/volley)

# install-python makes a virtual environment ($1) with the packages of a file ($2), unless it has them.
# $3 is empty or $(WITHOUT_PIP).
install-python = cmp -s $(2) $(1)/installed || { python3 -m venv --clear $(3) $(1) && \
	$(if $(3),python3 -m pip --python $(1)/bin/python,$(1)/bin/pip) install --quiet --no-compile -r $(2) && cp $(2) $(1)/installed; }

# To give an environment its own pip takes longer than most installs. From version 22.3 on, that of python3 can do them.
WITHOUT_PIP = $(shell python3 -m pip --help 2>/dev/null | grep -q -e '--python <' && echo --without-pip)

# install-conda installs packages of conda-forge ($1) into the target's folder.
install-conda = command -v micromamba >/dev/null || { echo 'micromamba is missing: see https://mamba.readthedocs.io'; exit 1; }; \
	rm -rf '$(@D)' && micromamba create -q -y -p '$(@D)' --override-channels -c conda-forge $(1)

# install-debian installs packages ($1) unless they are there.
install-debian = dpkg -s $(1) >/dev/null 2>&1 || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-remove --no-install-recommends $(1); } || \
	{ echo 'this needs Debian or Ubuntu with: $(1)'; exit 1; }

# ONLY_LOOPBACK runs the command that follows it in a network namespace of its own.
ONLY_LOOPBACK = unshare --map-root-user --net sh -c 'PATH=$$PATH:/usr/sbin ip link set lo up && exec "$$@"' sh

.PHONY: tidy-check
tidy-check: ## Fail when a go.mod is not tidy
	@set -e; for mod in go.mod internal/tools/go.mod internal/tools/lint/go.mod internal/tools/metadatamock/go.mod internal/tools/s3/go.mod internal/tools/s5cmd/go.mod bench/limits/go.mod bench/limits/gubernator/go.mod; do \
		echo "$$mod"; (cd "$$(dirname "$$mod")" && $(GO) mod tidy -diff); \
	done

ACTIONLINT_VERSION := 1.7.12
ACTIONLINT := $(CURDIR)/.bin/actionlint-$(ACTIONLINT_VERSION)/actionlint

$(ACTIONLINT):
	CGO_ENABLED=0 GOBIN='$(@D)' $(GO) install github.com/rhysd/actionlint/cmd/actionlint@v$(ACTIONLINT_VERSION)

# Without shellcheck and pyflakes, the result does not depend on what a machine has installed.
.PHONY: lint-workflows
lint-workflows: $(ACTIONLINT) ## Check the workflows of hosted CI
	'$(ACTIONLINT)' -shellcheck= -pyflakes= .github/workflows/*.yml

.PHONY: vulncheck
vulncheck: ## Look for known vulnerabilities in the code that the program calls (asks vuln.go.dev)
	CGO_ENABLED=0 $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/volley
