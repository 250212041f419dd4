# SPDX-License-Identifier: Apache-2.0
#
# What is distributed, and its tests. Included by the Makefile; paths begin at the top of the clone.

PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

.PHONY: cross
cross: ## Build every package for all platforms, without cgo (types are checked by a test)
	@set -e; for p in $(PLATFORMS); do \
		echo "$$p"; \
		CGO_ENABLED=0 GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build ./...; \
	done

# Without optimization, which takes much of the compiler's time and finds no mistake.
FOR_DARWIN = CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 GOFLAGS="$$GOFLAGS '-gcflags=all=-dwarf=false -N -l'"

# The other packages have the same files as on Linux, where make lint vets them.
.PHONY: vet-darwin
vet-darwin: ## Compile and link the program for macOS, and vet the packages that have files for it
	$(FOR_DARWIN) $(GO) build -ldflags '-s -w' -o /dev/null ./cmd/volley
	$(FOR_DARWIN) $(GO) vet $$({ git ls-files '*_darwin.go' '*_darwin_test.go'; git grep -lE '^//go:build .*(darwin|!linux)' '*.go'; } | sed 's|^|./|; s|/[^/]*$$||' | sort -u)

# Of what `make dist` builds: a semantic version, and the name in the image's archive.
VERSION ?= $(shell cat cmd/volley/VERSION)
override VERSION := $(VERSION:v%=%)
IMAGE ?= localhost/volley:$(VERSION)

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

PACKAGE = GO='$(GO)' NFPM='$(NFPM)' HOST_VOLLEY=.bin/host/volley VERSION='$(VERSION)' packaging/build

# A compiler is named without its folder, so that clones share Go's cache.
dist-linux-amd64: DIST_ENV = GOOS=linux GOARCH=amd64 CGO_ENABLED=1 CC=x86_64-conda-linux-gnu-gcc
dist-linux-arm64: DIST_ENV = GOOS=linux GOARCH=arm64 CGO_ENABLED=1 CC=aarch64-conda-linux-gnu-gcc
dist-darwin-amd64: DIST_ENV = GOOS=darwin GOARCH=amd64 CGO_ENABLED=0
dist-darwin-arm64: DIST_ENV = GOOS=darwin GOARCH=arm64 CGO_ENABLED=0
dist-linux-amd64 dist-linux-arm64: $(GCC)/installed $(NFPM)
dist-darwin-amd64 dist-darwin-arm64: dist-linux-amd64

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

# Pods copy both programs into any image. The one without cgo starts the one with NVML where that can run.
.PHONY: dist-image
dist-image: $(GCC)/installed ## Build the container image as an archive (Debian or Ubuntu; needs micromamba; IMAGE=NAME:TAG)
	@$(call install-debian,busybox-static ca-certificates)
	CGO_ENABLED=0 $(GO) build -ldflags '-s -w -X main.release=v$(VERSION)' -o .bin/image/volley ./cmd/volley
	PATH="$(GCC)/bin:$$PATH" CGO_ENABLED=1 CC=$$(uname -m)-conda-linux-gnu-gcc \
		$(GO) build -ldflags '-s -w -X main.release=v$(VERSION) -extldflags=-Wl,-z,lazy' -o .bin/image/volley-nvml ./cmd/volley
	mkdir -p dist && packaging/image/build .bin/image/volley '$(IMAGE)' >dist/volley-image.tar

.PHONY: dist-chart
dist-chart: ## Build the Helm chart
	rm -rf .bin/helm && mkdir -p .bin dist && cp -R packaging/helm .bin/helm
	sed 's/^version: .*/version: $(VERSION)/' packaging/helm/volley/Chart.yaml >.bin/helm/volley/Chart.yaml
	tar -C .bin/helm -czf dist/volley-chart.tgz volley

.PHONY: vm-image
vm-image:
	@$(call install-debian,qemu-system-x86 mmdebstrap e2fsprogs)
	@packaging/systemd/vmtest/image >/dev/null

.PHONY: .bench/test-vm/volley .bench/systemd-vm/volley
.bench/test-vm/volley .bench/systemd-vm/volley:
	$(call build-tool,go.mod,./cmd/volley)

.PHONY: test-vm
test-vm: vm-image .bench/test-vm/volley ## Run the short part of make systemd-vm: memory in a login, a logout, an NFS home, both units
	packaging/systemd/vmtest/run .bench/test-vm memory_in_login memory_without_systemd oom_in_pane logout_detached logout_lingering \
		home_sweep home_map store_on_nfs

# Packages for Debian's Python. The guest uses them if it has the same version of Debian.
VM_PYTHON_VERSION = $(shell /usr/bin/python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')
VM_PYTHON = .bench/systemd-vm/usr/local/lib/python$(VM_PYTHON_VERSION)/dist-packages

# The upgrade from a release is tested too if its volley and volley-worker.service are in .bench/systemd-vm/release.
.PHONY: systemd-vm
systemd-vm: vm-image .bench/systemd-vm/volley ## Run logins, NFS homes and the units under systemd and cgroup v2, in QEMU (Debian, root; SCENARIOS='kills memory' SUITE=trixie)
	CGO_ENABLED=0 $(GO) test -c -vet=off -o .bench/systemd-vm/runner.test ./worker/runner
	rm -rf .bench/systemd-vm/usr
	python3 -m pip install --quiet --target '$(VM_PYTHON)' --python-version $(VM_PYTHON_VERSION) --only-binary :all: cloudpickle==3.1.3 numpy==2.4.6 pyarrow==27.0.0
	cp -R python/src/volley '$(VM_PYTHON)' && /usr/bin/python3 -m compileall -q '$(VM_PYTHON)/volley'
	packaging/systemd/vmtest/run .bench/systemd-vm $(SCENARIOS)
