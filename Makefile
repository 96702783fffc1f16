# The two that matter: `make run` builds and starts a member, `make test` passes the tests. Both install what they need first.
SWIFT ?= swift
BUILD_DEPENDENCIES = libnghttp2-dev libssl-dev libsystemd-dev libyaml-dev libcrypt-dev zlib1g-dev libzstd-dev libexpat1-dev pkg-config python3 python3-venv
# A section for each function, so that the linker can leave out and order them, also those of swift-nio.
RELEASE_FLAGS = -Xswiftc -Xfrontend -Xswiftc -function-sections
RUN_FLAGS ?= --data-dir default.etcd

.PHONY: deb run test build debug unit conformance format lint simulate fuzz sanitize sanitize-thread sanitize-address bench bench-behind bench-build bench-compaction bench-kubernetes bench-members bench-proxy bench-reads dependencies clean

run: build
	.build/release/quorate member $(RUN_FLAGS)

build: dependencies
	$(SWIFT) build -c release $(RELEASE_FLAGS) --product quorate

# .build/quorate_VERSION_ARCHITECTURE.deb
deb: build
	@dpkg -s dpkg-dev binutils chrpath >/dev/null 2>&1 || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq dpkg-dev binutils chrpath
	packaging/build-deb

test: unit conformance

# Tests that exchange files with age are skipped where it cannot be had.
unit: dependencies
	@dpkg -s age >/dev/null 2>&1 || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq age || true
	$(SWIFT) test

conformance: build
	Tests/Conformance/run

format:
	$(SWIFT) format -i --recursive --configuration .swift-format Sources Tests Package.swift

lint:
	$(SWIFT) format lint --strict --recursive --configuration .swift-format Sources Tests Package.swift

# Simulated clusters under faults for TIME seconds on all cores; two processes must agree on every bit of a seed first.
TIME ?= 60
SEED ?= 1
simulate: dependencies
	$(SWIFT) build -c release $(RELEASE_FLAGS) --product quorate-simulate
	test "$$(.build/release/quorate-simulate --seed $(SEED) | cut -d' ' -f1-4 | head -1)" = "$$(.build/release/quorate-simulate --seed $(SEED) | cut -d' ' -f1-4 | head -1)"
	.build/release/quorate-simulate --campaign --time $(TIME) --seed $(SEED)

# One optimized build with AddressSanitizer and libFuzzer's coverage serves `fuzz` and `sanitize`. The toolchain brings both runtimes.
ASAN_BUILD = QUORATE_LIBFUZZER=$$(clang -print-file-name=libclang_rt.fuzzer_no_main-$$(uname -m).a) \
	$(SWIFT) build -c release --scratch-path .build-asan --sanitize address -debug-info-format none -Xswiftc -gline-tables-only \
	-Xswiftc -enable-testing -Xswiftc -sanitize-coverage=edge,inline-8bit-counters,pc-table,trace-cmp

# libFuzzer on each of TARGETS (default: all) for TIME seconds.
fuzz: dependencies
	$(ASAN_BUILD) --product quorate-fuzz
	Tests/Fuzzing/run .build-asan/release/quorate-fuzz $(TIME) $(TARGETS)

# Three members and a proxy under load, for about TIME seconds with each sanitizer.
sanitize:
	$(MAKE) sanitize-thread
	$(MAKE) sanitize-address

sanitize-thread: dependencies
	mkdir -p .build-tsan
	clang -O2 -fPIC -Wall -Werror -c Tests/Conformance/harness/mutex_annotations.c -o .build-tsan/mutex_annotations.o
	$(SWIFT) build --scratch-path .build-tsan --sanitize thread -Xlinker $(CURDIR)/.build-tsan/mutex_annotations.o --product quorate
	SANITIZE_SECONDS=$(TIME) QUORATE_BINARY=.build-tsan/debug/quorate Tests/Conformance/run -s sanitized_load.py

sanitize-address: dependencies
	$(ASAN_BUILD) --product quorate
	SANITIZE_SECONDS=$(TIME) QUORATE_BINARY=.build-asan/release/quorate Tests/Conformance/run -s sanitized_load.py

bench: dependencies
	$(SWIFT) build -c release $(RELEASE_FLAGS) --product quorate-bench
	.build/release/quorate-bench $(BENCH)

# Rates, CPU, memory and snapshots of one member and of three, beside etcd.
bench-members: build
	Tests/Conformance/run members

# The first build of a fresh clone.
bench-build: dependencies
	bash -c 'clone=$$(mktemp -d); trap "rm -rf $$clone" EXIT; git clone -q . $$clone && time $(MAKE) -C $$clone build'

bench-proxy: build
	Tests/Conformance/run proxy

# What a watcher far behind does to writers.
bench-behind: build
	$(SWIFT) build -c release $(RELEASE_FLAGS) --product quorate-bench
	Tests/Conformance/run behind

# What the compaction of a million revisions does to writers.
bench-compaction: build
	$(SWIFT) build -c release $(RELEASE_FLAGS) --product quorate-bench
	Tests/Conformance/run compaction

# What a Kubernetes of so many NODES asks of its store, on Quorate and etcd; without NODES: how many they hold.
bench-kubernetes: build
	Tests/Conformance/run kubernetes $(NODES)

# How much a client that lists everything disturbs the others; MEGABYTES of data.
bench-reads: build
	Tests/Conformance/run reads $(MEGABYTES)

# Installed only when one is missing, so that a developer without root who has them can build.
dependencies:
	@dpkg -s $(BUILD_DEPENDENCIES) >/dev/null 2>&1 || { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq $(BUILD_DEPENDENCIES); }

clean:
	$(SWIFT) package clean
