# `make run` builds and starts a member. `make check` is the quick test loop, `make test` is what CI runs, and `make test-all` runs
# everything. Each target installs the Debian packages it needs, and uses sudo only if one is missing.
SWIFT ?= swift
# The compiler allocates heavily, and runs faster with larger malloc caches and huge pages. Tests must not inherit these settings.
SWIFT_BUILD = env GLIBC_TUNABLES=glibc.malloc.tcache_count=4096:glibc.malloc.hugetlb=1:glibc.malloc.top_pad=0x4000000 $(SWIFT) build
# Debian's base system lacks these libraries, which Swift's own programs need. Other releases rename some, so they are installed only if Swift fails.
TOOLCHAIN_DEPENDENCIES = libcurl4 libncurses6 libsqlite3-0 libxml2
BUILD_DEPENDENCIES = ca-certificates g++ libssl-dev libsystemd-dev libyaml-dev libcrypt-dev zlib1g-dev libzstd-dev libexpat1-dev pkg-config python3 python3-venv
TEST_DEPENDENCIES = age chromium curl debian-archive-keyring e2fsprogs iproute2 libnghttp2-dev nftables shellcheck xfsprogs zstd
# The first two let the linker drop unused functions, also public ones and swift-nio's. The third merges equal functions across files.
SIZE_FLAGS = -function-sections -internalize-at-link -enable-single-module-llvm-emission
# Backtraces and profiles need only line tables.
RELEASE_FLAGS = $(SIZE_FLAGS:%=-Xswiftc -Xfrontend -Xswiftc %) -debug-info-format none -Xswiftc -gline-tables-only
RUN_FLAGS ?= --data-dir default.etcd
SWIFT_FORMAT_ARGUMENTS = --parallel --recursive --configuration .swift-format Sources Tests Package.swift
MAKEFLAGS += --no-print-directory

# `make deb ARCH=arm64` cross-builds, as do `build`, `dist` and `image`.
HOST_ARCH := $(shell dpkg --print-architecture 2> /dev/null)
ARCH = $(HOST_ARCH)
ifeq ($(HOST_ARCH),)
$(if $(ARCH)$(filter deb dist image image-index,$(MAKECMDGOALS)),$(error packaging and ARCH need Debian's dpkg. Use `make build` and `make install` here))
endif
ifneq ($(ARCH),$(HOST_ARCH))
$(if $(filter amd64 arm64,$(ARCH)),,$(error ARCH is '$(ARCH)', but must be amd64 or arm64))
$(if $(filter-out build deb dist image,$(or $(MAKECMDGOALS),run)),$(error only build, deb, dist and image take ARCH=$(ARCH)))
CROSS = packaging/cross/run $(ARCH)
else
CROSS =
endif

.PHONY: run build deb image install uninstall check test test-all unit conformance conformance-tools \
	conformance-slow test-alerts test-image test-kubernetes test-package format lint simulate fuzz sanitize sanitize-thread sanitize-address \
	bench bench-behind bench-build bench-cold bench-compaction bench-kubernetes bench-large bench-members bench-proxy bench-reads dependencies test-dependencies clean
.PHONY: bench-failures chaos previous-release test-background test-foreground test-packaging test-timed-units unit-build
.PHONY: conformance-clients dist image-index test-archive test-arm64 test-area test-dist test-upgrade

run: build
	.build/release/quorate member $(RUN_FLAGS)

ifdef CROSS
RELEASE = .build-$(ARCH)/release
PROGRAM = $(RELEASE)/quorate-static
# This host fetches the Swift packages, because it has the user's Git configuration.
build:
	$(SWIFT) package resolve --scratch-path .build-$(ARCH)
	$(CROSS) packaging/cross/build $(RELEASE_FLAGS)
else
RELEASE = .build/release
PROGRAM = $(RELEASE)/quorate
build: dependencies
	$(SWIFT_BUILD) -c release $(RELEASE_FLAGS) --product quorate
endif

# Writes .build/quorate_VERSION_ARCHITECTURE.deb. Like `image` and `dist`, it keeps the symbols in a .debug file beside it.
deb: build
	@$(CROSS) .ci/apt-install dpkg-dev binutils chrpath
	$(CROSS) packaging/build-deb $(PROGRAM)

# Writes .build/quorate_VERSION_ARCHITECTURE.oci.tar.
image: build
	@$(CROSS) .ci/apt-install binutils ca-certificates chrpath
	$(CROSS) packaging/build-image $(PROGRAM)

# Writes .build/quorate_VERSION.oci.tar, with the images of both architectures under one name.
image-index:
	$(MAKE) image ARCH=amd64
	$(MAKE) image ARCH=arm64
	packaging/build-image-index .build/quorate_$(VERSION).oci.tar .build/quorate_$(VERSION)_amd64.oci.tar .build/quorate_$(VERSION)_arm64.oci.tar

# Writes .build/quorate-VERSION-linux-ARCHITECTURE.tar.gz, and its checksum to the same name with .sha256.
dist: build
	@$(CROSS) .ci/apt-install binutils
	$(CROSS) packaging/build-archive $(RELEASE)

PREFIX ?= /usr/local
BINARY ?= .build/release/quorate
ROOT = $(DESTDIR)$(PREFIX)
# packaging/cross/run names the emulator.
QUORATE = $(CROSS_EMULATOR) $(BINARY)
VERSION = $$($(QUORATE) version | sed -n 's/^Quorate Version: //p')
ARCHIVE = $(CURDIR)/.build/quorate-$(VERSION)-linux-$(ARCH).tar.gz
UNITS = $(notdir $(wildcard systemd/*))
GENERATED = share/man/man1/quorate.1 share/man/man8/quorate-member.8 share/man/man8/quorate-proxy.8 \
	share/bash-completion/completions/quorate share/zsh/site-functions/_quorate share/fish/vendor_completions.d/quorate.fish

# $(call manual,PAGE,PART) prints packaging/man/PAGE.in with the version and the flag reference of PART filled in.
manual = flags=$$($(QUORATE) generate manual $(2)) && printf '%s\n' "$$flags" | \
	sed -e "s/@VERSION@/$(VERSION)/" -e '/^@FLAGS@$$/{r /dev/stdin' -e 'd}' packaging/man/$(1).in

# A file target, so that `sudo make install` after `make build` does not run the compiler as root.
.build/release/quorate: Package.swift $(shell find Sources -type f ! -name '*.md')
	$(MAKE) build
	@touch $@

# Writes nothing outside PREFIX. To use the units, run systemd-sysusers and copy share/doc/quorate/examples to /etc.
install: $(BINARY)
	umask 022 && packaging/components.py $(BINARY) "$(VERSION)" "$(ROOT)/share/doc/quorate"
	install -D -m 755 $(BINARY) "$(ROOT)/bin/quorate"
	for file in $(GENERATED) $(UNITS:%=lib/systemd/system/%); do install -D -m 644 /dev/null "$(ROOT)/$$file" || exit; done
	$(call manual,quorate.1,commands) > "$(ROOT)/share/man/man1/quorate.1"
	$(call manual,quorate-member.8,member) > "$(ROOT)/share/man/man8/quorate-member.8"
	$(call manual,quorate-proxy.8,proxy) > "$(ROOT)/share/man/man8/quorate-proxy.8"
	$(QUORATE) generate completion bash > "$(ROOT)/share/bash-completion/completions/quorate"
	$(QUORATE) generate completion zsh > "$(ROOT)/share/zsh/site-functions/_quorate"
	$(QUORATE) generate completion fish > "$(ROOT)/share/fish/vendor_completions.d/quorate.fish"
	for unit in $(UNITS); do \
		sed 's|/usr/bin/quorate|$(PREFIX)/bin/quorate|; s|/usr/share/doc/quorate|$(PREFIX)/share/doc/quorate|' systemd/$$unit \
			> "$(ROOT)/lib/systemd/system/$$unit" || exit; \
	done
	install -D -m 644 -t "$(ROOT)/share/quorate/monitoring" packaging/monitoring/*
	sed -i 's|/usr/share/doc/quorate|$(PREFIX)/share/doc/quorate|' "$(ROOT)/share/quorate/monitoring/alerts.yml"
	install -D -m 644 packaging/debian/sysusers.conf "$(ROOT)/lib/sysusers.d/quorate.conf"
	install -D -m 644 -t "$(ROOT)/share/doc/quorate/examples/quorate" packaging/etc/*.yaml
	for role in member proxy; do \
		install -D -m 644 packaging/etc/default-$$role "$(ROOT)/share/doc/quorate/examples/default/quorate-$$role" || exit; \
	done
	packaging/install-manual "$(ROOT)/share/doc/quorate" LICENSE packaging/container packaging/monitoring

# Leaves configuration, data and users in place.
uninstall:
	for file in bin/quorate lib/sysusers.d/quorate.conf $(GENERATED) $(UNITS:%=lib/systemd/system/%); do \
		rm -f "$(ROOT)/$$file" || exit; \
	done
	rm -rf "$(ROOT)/share/doc/quorate" "$(ROOT)/share/quorate"

check: lint unit

# Downloads overlap the release build.
test:
	@rm -f .build/phases
	@.ci/phase 'lint' $(MAKE) lint
	@.ci/phase 'release build and downloads' $(MAKE) -j2 build conformance-tools test-alerts
	@.ci/phase 'debug build' $(MAKE) unit-build
	@.ci/phase 'all after the builds' $(MAKE) -j3 test-background test-foreground
	@echo 'Phases:' && cat .build/phases

# These modules' tests use no real timer, so they can make do with the processor time that the other tests leave.
BACKGROUND_MODULES = (\w*Simulation|Configuration|Fuzzing|MVCC|Member|PageStore|Raft|StateMachine|WAL|Watch)Tests\.
UNIT_TESTS = .ci/unit-tests .build/debug/quoratePackageTests.xctest
test-background:
	@output=$$(.ci/phase 'unit tests in the background' chrt --idle 0 $(UNIT_TESTS) '^$(BACKGROUND_MODULES)' 2>&1); \
		status=$$?; printf '\n%s\n' "$$output"; exit $$status

test-timed-units:
	@.ci/phase 'other unit tests' $(UNIT_TESTS) '^(?!$(BACKGROUND_MODULES))'

test-packaging:
	@.ci/phase 'packages' $(MAKE) -j1 --assume-old=build test-archive VARIATIONS=exclude

test-foreground: test-timed-units test-packaging
	@.ci/phase 'exclusive process tests' Tests/Conformance/run exclusive --variations=exclude
	@.ci/phase 'parallel process tests' Tests/Conformance/run parallel --variations=exclude

NEW_SEED := $(shell date +%s)
test-all: test
	$(MAKE) unit LONG_TESTS=1
	Tests/Conformance/run parallel --variations=only
	Tests/Conformance/run exclusive --variations=only
	$(MAKE) conformance-slow
	$(MAKE) unit LONG_TESTS=1 FIRST_SEED=$(NEW_SEED) FILTER='SimulationTests\.'
	$(MAKE) simulate TIME=300 SEED=$(NEW_SEED)
	$(MAKE) chaos TIME=1200 SEED=$(NEW_SEED)
	$(MAKE) fuzz TIME=20
	$(MAKE) test-image
	$(MAKE) test-kubernetes
	$(MAKE) test-package
	$(MAKE) test-upgrade
	$(MAKE) test-dist
	if [ $(ARCH) = amd64 ]; then $(MAKE) test-arm64; fi
	$(MAKE) sanitize

# An area is a directory of Tests/Conformance, and the unit tests of the modules that it exercises.
AREAS = $(sort $(patsubst MODULES_%,%,$(filter MODULES_%,$(.VARIABLES))))
MODULES_activity = Activity
MODULES_api = ClientAPI|EtcdAPI|EtcdJSON|MVCC|StateMachine|Watch
MODULES_backup = Age|Backup|ObjectStorage
MODULES_clients = GRPC|HTTP|Polling
MODULES_cluster = ClusterSimulation|Discovery|Member|PeerTransport|Raft|Restart|Simulation
MODULES_console = Console
MODULES_lifecycle = Admission|ClusterIdentity|ClusterSimulation|Enrolment|Formation|FormationSimulation|PodSimulation|RotationSimulation|SharingSimulation
MODULES_limits = Budget|Fuzzing|GRPC|HTTP|Tenants
MODULES_manual = Layout
MODULES_process = Addresses|Adopt|CommandLine|Configuration|Daemon|LinuxHost|MemberDaemon
MODULES_proxy = Balancing|FleetSimulation|ClusterSimulation|Forwarding|ProxyDaemon|ProxyTransport|V2API
MODULES_security = Authentication|Digests|TLS
MODULES_storage = Bytes|ClusterSimulation|MVCC|Member|PageStore|Records|Repair|WAL
MODULES_telemetry = Status|Telemetry
MODULES_tools = Ctl|LoadGenerator|Utl
test-area:
	$(if $(MODULES_$(AREA)),,$(error set AREA to one of: $(AREAS)))
	$(MAKE) unit LONG_TESTS=1 FILTER='^($(MODULES_$(AREA)))Tests\.'
	$(MAKE) build conformance-tools $(if $(filter clients,$(AREA)),conformance-clients)
	Tests/Conformance/run all $(AREA)

# Turns compiler warnings into errors.
unit-build test-archive: export QUORATE_STRICT = 1

# WHOLE_MODULES=1 makes a first build cheaper, and every later one dearer.
WHOLE_MODULE_FLAGS = -whole-module-optimization -disable-batch-mode -num-threads $(shell nproc)
unit-build: test-dependencies
	$(SWIFT_BUILD) --build-tests $(if $(WHOLE_MODULES),$(WHOLE_MODULE_FLAGS:%=-Xswiftc %))

unit: unit-build
	$(UNIT_TESTS) '$(value FILTER)'

conformance: build test-dependencies
	Tests/Conformance/run

conformance-tools:
	Tests/Conformance/run prepare
	if command -v micromamba > /dev/null; then Tests/Conformance/fetch-helm; fi

# The Kubernetes tests run only where micromamba can install kube-apiserver.
conformance-clients: test-dependencies
	Tests/Conformance/fetch-clients
	if command -v micromamba > /dev/null; then Tests/Conformance/fetch-kubernetes; fi

conformance-slow: build conformance-clients
	Tests/Conformance/run -m slow

test-alerts:
	Tests/Monitoring/run

# Runs the image and the examples in packaging/container with runc. Needs root.
test-image: image test-dependencies
	@.ci/apt-install curl iproute2 runc umoci
	QUORATE_IMAGE=$(CURDIR)/.build/quorate_$(VERSION)_$(ARCH).oci.tar \
		Tests/Conformance/run -c pytest.ini ../Container

# Runs kubeadm and the Helm chart on nodes with a real kubelet. Needs root, cgroup v1 and micromamba.
test-kubernetes: image
	QUORATE_IMAGE=.build/quorate_$(VERSION)_$(ARCH).oci.tar Tests/Kubernetes/run

# Installs the package in a disposable container with a booted systemd. Needs root.
test-package: deb conformance-tools
	Tests/Systemd/boot .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/lifecycle .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/runbook .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/disaster .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/cert-adopt .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/ansible .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Systemd/hardened .build/quorate_$(VERSION)_$(ARCH).deb

# Builds the changelog's newest release from the Git history.
PREVIOUS ?= $(shell sed -n 's/^Commit \([0-9a-f]*\)\.$$/\1/p' CHANGELOG.md | head -1)
PREVIOUS_COMMIT = $(or $(shell git rev-parse -q --short=12 '$(PREVIOUS)^{commit}'),$(error the Git history has no commit $(PREVIOUS)))
PREVIOUS_TREE = .build-$(PREVIOUS_COMMIT)
PREVIOUS_BINARY = $(abspath $(PREVIOUS_TREE))/.build/release/quorate
previous-release:
	[ -d $(PREVIOUS_TREE)/.git ] || git clone -q . $(PREVIOUS_TREE)
	git -C $(PREVIOUS_TREE) checkout -q $(PREVIOUS_COMMIT)
	$(MAKE) -C $(PREVIOUS_TREE) build

# Upgrades three booted hosts under load from that release. Needs root.
test-upgrade: deb previous-release
	$(MAKE) -C $(PREVIOUS_TREE) deb
	QUORATE_PREVIOUS_BINARY=$(PREVIOUS_BINARY) Tests/Conformance/run lifecycle/test_sharing.py -m ''
	QUORATE_PREVIOUS_BINARY=$(PREVIOUS_BINARY) Tests/Conformance/run -m slow -k previous api cluster lifecycle/test_reverted_hosts.py lifecycle/test_replacements.py
	Tests/Systemd/upgrade $(PREVIOUS_TREE)/.build/quorate_*.deb .build/quorate_$(VERSION)_$(ARCH).deb
	Tests/Conformance/fetch-clients
	Tests/Systemd/accounts $(PREVIOUS_TREE)/.build/quorate_*.deb .build/quorate_$(VERSION)_$(ARCH).deb

VARIATIONS = include
test-archive: dist deb image test-dependencies
	QUORATE_ARCHIVE=$(ARCHIVE) Tests/Conformance/run -c pytest.ini ../Archive --variations=$(VARIATIONS)

# Runs the conformance tests that depend on how the program is linked, and installs the archive on booted hosts. Needs root.
STATIC_TESTS = process/test_systemd.py process/test_host.py process/test_net_addresses.py cluster/test_discovery.py \
	storage/test_auto_repair.py telemetry/test_telemetry_crash.py
test-dist: test-archive
	QUORATE_BINARY=.build/release/quorate-static Tests/Conformance/run parallel $(STATIC_TESTS)
	timeout 20m Tests/Systemd/archive $(ARCHIVE)

# Runs the arm64 program, package and image under emulation, on an amd64 host. Needs root.
test-arm64: conformance-tools test-dependencies
	$(MAKE) image-index
	$(MAKE) deb dist ARCH=arm64
	Tests/Arm64/run $(VERSION)

format: test-dependencies
	$(SWIFT) format -i $(SWIFT_FORMAT_ARGUMENTS)
	.ci/lint --fix

lint: test-dependencies
	$(SWIFT) format lint --strict $(SWIFT_FORMAT_ARGUMENTS)
	.ci/lint

# Simulates clusters under faults for TIME seconds on all cores, after checking that a seed is deterministic.
TIME ?= 60
SEED ?= 1
simulate: dependencies
	$(SWIFT_BUILD) -c release $(RELEASE_FLAGS) --product quorate-simulate
	test "$$(.build/release/quorate-simulate --seed $(SEED) | cut -d' ' -f1-4 | head -1)" = "$$(.build/release/quorate-simulate --seed $(SEED) | cut -d' ' -f1-4 | head -1)"
	.build/release/quorate-simulate --campaign --time $(TIME) --seed $(SEED)

# Runs real processes under random trouble, with a new seed unless SEED is given. Needs root. docs/design/chaos.md has the other variables.
option = $(if $(2),--$(1) '$(2)')
CHAOS_OPTIONS = $(call option,time,$(TIME)) $(if $(filter-out file,$(origin SEED)),$(call option,seed,$(SEED))) $(call option,steps,$(STEPS)) \
	$(call option,only,$(ONLY)) $(call option,jobs,$(JOBS)) $(call option,shorten,$(SHORTEN))
chaos: test-dependencies $(if $(QUORATE_BINARY),,build) $(if $(QUORATE_PREVIOUS_BINARY),,previous-release)
	QUORATE_PREVIOUS_BINARY=$(abspath $(or $(QUORATE_PREVIOUS_BINARY),$(PREVIOUS_BINARY))) Tests/Conformance/run chaos $(CHAOS_OPTIONS)

# One optimized build with AddressSanitizer and libFuzzer's coverage serves `fuzz` and `sanitize`. The toolchain brings both runtimes.
ASAN_BUILD = QUORATE_LIBFUZZER=$$(clang -print-file-name=libclang_rt.fuzzer_no_main-$$(uname -m).a) \
	$(SWIFT_BUILD) -c release --scratch-path .build-asan --sanitize address -debug-info-format none -Xswiftc -gline-tables-only \
	-Xswiftc -enable-testing -Xswiftc -sanitize-coverage=edge,inline-8bit-counters,pc-table,trace-cmp

# libFuzzer on each of TARGETS (default: all) for TIME seconds.
fuzz: dependencies
	@.ci/apt-install libnghttp2-dev
	$(ASAN_BUILD) --product quorate-fuzz
	Tests/Fuzzing/run .build-asan/release/quorate-fuzz $(TIME) $(TARGETS)

# Three members and a proxy under load, for about TIME seconds with each sanitizer.
sanitize:
	$(MAKE) sanitize-thread
	$(MAKE) sanitize-address

sanitize-thread: dependencies
	mkdir -p .build-tsan
	clang -O2 -fPIC -Wall -Werror -c Tests/Conformance/harness/mutex_annotations.c -o .build-tsan/mutex_annotations.o
	$(SWIFT_BUILD) --scratch-path .build-tsan --sanitize thread -Xlinker $(CURDIR)/.build-tsan/mutex_annotations.o --product quorate
	SANITIZE_SECONDS=$(TIME) QUORATE_BINARY=.build-tsan/debug/quorate Tests/Conformance/run -s sanitized_load.py

sanitize-address: dependencies
	$(ASAN_BUILD) --product quorate
	SANITIZE_SECONDS=$(TIME) QUORATE_BINARY=.build-asan/release/quorate Tests/Conformance/run -s sanitized_load.py

bench: dependencies
	$(SWIFT_BUILD) -c release $(RELEASE_FLAGS) --product quorate-bench
	.build/release/quorate-bench $(BENCH)

# Throughput, CPU, memory and snapshots of one member and of three, compared with etcd.
bench-members: build
	Tests/Conformance/run members

# The first build of a fresh clone.
bench-build: dependencies
	bash -c 'clone=$$(mktemp -d); trap "rm -rf $$clone" EXIT; git clone -q . $$clone && time $(MAKE) -C $$clone build'

bench-proxy: build
	Tests/Conformance/run proxy
	Tests/Conformance/run fleet

# Effect of a lagging watcher on writers.
bench-behind: build
	$(SWIFT_BUILD) -c release $(RELEASE_FLAGS) --product quorate-bench
	Tests/Conformance/run behind

# Effect on writers of compacting a million revisions.
bench-compaction: build
	$(SWIFT_BUILD) -c release $(RELEASE_FLAGS) --product quorate-bench
	Tests/Conformance/run compaction

# What each failure costs clients, compared with etcd. ONLY='link-cut,leader-disk-*' selects troubles, and JOBS=2 runs two clusters at once. Needs root.
bench-failures: test-dependencies $(if $(QUORATE_BINARY),,build)
	Tests/Conformance/run failures $(call option,only,$(ONLY)) $(call option,jobs,$(JOBS))

# The load of a Kubernetes cluster with NODES nodes, on Quorate and etcd. Without NODES, finds the largest cluster each sustains.
bench-kubernetes: build
	Tests/Conformance/run kubernetes $(NODES)

# Start, memory, catch-up and defragmentation of a large database, compared with etcd. MEGABYTES="819 8192" sets the sizes.
bench-large: build
	Tests/Conformance/run large $(MEGABYTES)

# A database of 24 GiB with 4 GiB of memory, compared with etcd. MEGABYTES="3072 512" sets both. Needs root.
bench-cold: build
	Tests/Conformance/run cold $(MEGABYTES)

# Effect on other clients of listing MEGABYTES of data.
bench-reads: build
	Tests/Conformance/run reads $(MEGABYTES)

dependencies:
	@command -v $(firstword $(SWIFT)) > /dev/null || { echo "$(SWIFT) is not on the PATH. Install Swift 6.2 or later." >&2; exit 1; }
	@if command -v dpkg-query > /dev/null && command -v apt-get > /dev/null; then \
		.ci/apt-install $(BUILD_DEPENDENCIES) $$($(SWIFT) build --version > /dev/null 2>&1 || echo $(TOOLCHAIN_DEPENDENCIES)); \
	else .ci/check-libraries; fi

test-dependencies: dependencies
	@.ci/apt-install $(TEST_DEPENDENCIES)

clean:
	$(SWIFT) package clean
