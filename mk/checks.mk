# mk/checks.mk: help, dependencies, format, the checks of the tree, installation, and `make test`.
# Included by Makefile, after the folders and their archives are known.

# --- help ----------------------------------------------------------------------------------------
.PHONY: help
help:
	@printf '%s\n' \
	  'Usual targets' \
	  'make                 server, client library, tools            build/release/{bin,lib}' \
	  'make deps            install the build dependencies (Debian packages; needs root or sudo)' \
	  'make demo            nine nodes in three regions with WAN delays, and a guided tour' \
	  'make test            build, unit tests, simulator and a few cluster tests; STAGES="unit purity" picks stages' \
	  'make example-bank    a small application on its own cluster; also -clinic, -customers, -patient, -factory, -retail' \
	  'make drivers         packages for Python, Node.js, Go and Java in build/drivers; make driver-tests tests them' \
	  'make install         PREFIX=/usr/local DESTDIR=; domicile.h, libdomicile, domicile.pc, tools, console, manual, alert rules, systemd unit' \
	  'make deb             install the packaging tools, and build Debian packages in build/deb' \
	  'make format          format the sources with clang-format' \
	  'make clean           remove what was built' \
	  '' \
	  'The console' \
	  'make console         the web console, which the next make builds into the node (Node.js 26 and npm)' \
	  '' \
	  'Tests and checks' \
	  'make test-deps       install the dependencies of all tests and checks' \
	  'make test-extended   the rest of CI: lint, sanitizers, fuzzers, mutants, compat, cluster tests (.ci/run runs both)' \
	  'make lint            clang-tidy, shellcheck, flake8, eslint, mypy, tsc; FILES="a.c b.py" picks files' \
	  'make compat          data, nodes and clients of each release against this tree (needs git history)' \
	  'make compat-cluster  the cluster tests of the newest release against this tree; FILTER=name' \
	  'make rocksdb-versions   storage tests against RocksDB 8, 9 and 10 from conda-forge (micromamba)' \
	  'make search          new seeds for the simulator, the lifecycle model and the fuzzers; MINUTES=10 ONLY=sim|lifecycle|fuzz|sim-txns' \
	  'make regressions     the seeds in tests/regression-seeds; ONLY=sim|lifecycle' \
	  'make nightly         hours of search, every mutant, cluster tests at their full counts; PART=name runs under an hour of it' \
	  'make check           fast checks: format, layers, build, purity, asserts, unit' \
	  'make unit            unit tests; FILTER=unit/base selects programs, UNIT_TEST=name selects tests' \
	  'make sim             simulator; SEED=n replays one run, RUNS=n runs n seeds, JOBS=n in parallel; SCENARIO=name; EVERYTHING=1' \
	  'make lifecycle       a seeded operator and application against real nodes; SEED=n RUNS=n OUTAGE=yes DISASTER=yes JURISDICTIONS=yes NETWORK=yes' \
	  'make mutants         check that the tests detect violations of the safety rules; FILTER=name' \
	  'make scale           simulate map size, traffic and recovery at NODES=200 SHARDS=50000' \
	  'make soak            fail if memory, descriptors, disk, map or CPU grow with age; ROUNDS=800' \
	  'make check-instructions  bound the instructions per put and get in the simulator; needs valgrind' \
	  'make idle            measure the cost of 10,000 idle Raft groups' \
	  'make check-format check-layers check-purity check-asserts check-checks check-docs check-man check-service check-header check-workflows' \
	  'make check-kubernetes   the Helm chart on real kubelets from conda-forge (micromamba); FILTER=page|upgrade|values; root' \
	  'make cluster         tests with real processes and injected faults; FILTER=kill selects by name' \
	  'make upgrade-from    test a rolling upgrade from an older commit; REVISION=HEAD~1' \
	  'make fuzz            a short fixed run of each fuzzer; FUZZER=name selects one, and INPUT=file replays an input' \
	  'make fresh           JOB=readme|tutorial|packages|systemd|azure|arm64 in a new Debian root; DEBIAN=bookworm|trixie; root' \
	  'make tsan-lan3       three nodes under ThreadSanitizer' \
	  '' \
	  'Benchmarks' \
	  'make bench-throughput   writes per second, compared with etcd; PEERS="etcd mongodb valkey"' \
	  'make bench-peak         writes per second at several loads and at the peak, compared with etcd 3.5; ROUNDS=' \
	  'make bench-overload     successful against offered puts, compared with etcd 3.5; FACTORS="3 10" TIMEOUTS=1' \
	  'make bench-clients      CPU per put with 800 and 5,000 clients, and a failover among them' \
	  'make bench-bulk         a busy queue, an import and an upload; PART=queue|import|upload BASELINE=DIR' \
	  'make bench-txn          cross-shard transactions, compared with single writes and etcd; PARTS= ROUNDS=' \
	  'make bench-redis        the Redis protocol, compared with redis-server (make test-deps); ROUNDS= READS=local' \
	  'make bench-drivers      the language drivers, compared with C, redis-py and ioredis; ROUNDS=' \
	  'make bench-round-trips  round trips of transactions, sign-ups and logins through each driver; LANGUAGES=' \
	  'make bench-data         gets and YCSB A to F on ten times more data than cache; RECORDS=' \
	  'make bench-large        a large value against dd, alone and beside small requests; MIB=' \
	  'make bench-access       the cost of access control and of the access log; ROUNDS=' \
	  'make bench-encryption   the cost of encryption at rest for writes and for gets from disk; ROUNDS= RECORDS=' \
	  'make bench-erasure      bytes read and written to erase one subject; MEGABYTES=, SHARDS=1, or ALIASES=1000000' \
	  'make bench-erase-list   a list of 10,000 erasures, then 2,000 at once; CUSTOMERS=, AT_ONCE=, S3=1' \
	  'make bench-check        CPU time of the background copy check; MEGABYTES=' \
	  'make bench-aliases      lookups at 100,000 and 1,000,000 aliases; ALIASES=' \
	  'make bench-feed         what a feed costs writers; ROUNDS=, or OUTAGE=600 for seconds without a consumer' \
	  'make bench-reactors     CPU time per operation by thread, with 1 and 4 reactors' \
	  'make bench-geo          cross-region latency and failover, compared with etcd; QUICK=1, MAPS=wan3; root' \
	  'make bench-latency      latency under load and failover on wan3; PART=targets|leaders|sweep|loss; root' \
	  'make bench-outage       one jurisdiction under load while the other is stopped, silenced or locked; SCENARIOS=eu-locked; root' \
	  'make bench-traffic      bytes that nodes send on wan3, idle and for each put; root' \
	  'make bench-narrow       bulk work and small requests on narrow links, compared with etcd 3.5; RATES=50 LOADS=import; root' \
	  'make bench-scale        moves, repair and storage at real data sizes; PARTS=moves KEYS=200000' \
	  'make bench-backup       backups, restores and requests on S3 with weeks of history; DAYS=30 RATE=40 SHARDS=64' \
	  'make bench-exclusions   a restore, a receipt and a prune after 100 erasures and after ERASURES=30000' \
	  'make bench-deps         install the benchmark dependencies' \
	  'make wanlab          build only the WAN emulator (bench/wan; running it needs root)' \
	  '' \
	  'Variables:           VARIANT=release|debug|asan|ubsan|tsan  CC=gcc|clang-22  BUILD=dir  V=1  BUILD_COMMIT=id (without git)'

# --- dependencies --------------------------------------------------------------------------------
# package=probe: what proves that it is there (tests/checks/deps).
DEPS := gcc=cmd:gcc g++=cmd:g++ $(if $(filter $(CLANG),$(CC)),$(CLANG)=cmd:$(CLANG)) make=cmd:make pkg-config=cmd:pkg-config \
	libevent-dev=pc:libevent librocksdb-dev=pc:rocksdb liblz4-dev=pc:liblz4 libxxhash-dev=pc:libxxhash \
	libssl-dev=pc:openssl zlib1g-dev=pc:zlib libfyaml-dev=pc:libfyaml libjansson-dev=pc:jansson libedit-dev=pc:libedit \
	libjemalloc-dev=pc:jemalloc libcurl4-openssl-dev=pc:libcurl libcsv-dev=file:/usr/include/csv.h \
	libexpat1-dev=pc:expat libp11-kit-dev=pc:p11-kit-1 \
	liblua5.1-0-dev=pc:lua5.1 lua-cjson-dev=pc:lua5.1-cjson lua-bitop-dev=pc:lua5.1-bitop libseccomp-dev=pc:libseccomp \
	libhiredis-dev=pc:hiredis
# What `make test` needs besides.
QUICK_DEPS := libcmocka-dev=pc:cmocka openssl=cmd:openssl python3=file:/usr/bin/python3 perl=cmd:prove lld=cmd:ld.lld \
	mandoc=cmd:mandoc curl=cmd:curl procps=cmd:ps
# What only the checks and tests need, also other people's programs that Domicile is held against.
TEST_DEPS := git=cmd:git patch=cmd:patch ca-certificates=file:/etc/ssl/certs/ca-certificates.crt systemd=cmd:systemd-analyze \
	clang-tidy-22=cmd:clang-tidy-22 shellcheck=cmd:shellcheck flake8=cmd:flake8 mypy=cmd:mypy \
	$(CLANG)=cmd:$(CLANG) clang-format=cmd:clang-format libclang-rt-22-dev=dpkg: \
	python3-cryptography=file:/usr/lib/python3/dist-packages/cryptography \
	python3-yaml=file:/usr/lib/python3/dist-packages/yaml tshark=cmd:tshark \
	redis-server=cmd:redis-server python3-redis=file:/usr/lib/python3/dist-packages/redis nodejs=cmd:node npm=cmd:npm \
	python3-django-redis=file:/usr/lib/python3/dist-packages/django_redis python3-limits=file:/usr/lib/python3/dist-packages/limits \
	python3-cachelib=file:/usr/lib/python3/dist-packages/cachelib python3-dogpile.cache=file:/usr/lib/python3/dist-packages/dogpile \
	chromium=cmd:chromium zsh=cmd:zsh fish=cmd:fish iproute2=cmd:ip iputils-ping=cmd:ping \
	gunicorn=file:/usr/lib/python3/dist-packages/gunicorn \
	softhsm2=cmd:softhsm2-util opensc=cmd:pkcs11-tool valgrind=cmd:valgrind
.PHONY: deps quick-deps test-deps
deps:
	$(Q)tests/checks/deps $(DEPS)
quick-deps: deps # after it: only one apt-get runs at a time
	$(Q)tests/checks/deps $(QUICK_DEPS)
test-deps: quick-deps
	$(Q)tests/checks/deps $(TEST_DEPS)
	$(Q)tests/checks/promtool --fetch $(BUILD)/tools >/dev/null || true

# --- format --------------------------------------------------------------------------------------
CLANG_FORMAT ?= clang-format
TREE := $(FOLDERS) tools bench docs tests
FORMAT_FILES := $(sort $(foreach d,$(TREE),$(call below,$(d),*.[ch]) $(call below,$(d),*.cc)))
.PHONY: format check-format
format:
	$(Q)$(CLANG_FORMAT) -i $(FORMAT_FILES)
check-format:
	@$(CLANG_FORMAT) --version >/dev/null
	@$(CLANG_FORMAT) --dry-run -Werror $(FORMAT_FILES) 2>&1 | sed -n 's/^\([^ :]*\):[0-9].* error: .*/check-format: \1 is not formatted/p' | uniq | \
	  { ! grep .; } || { echo "check-format: run  make format  (it is pinned to clang-format 14; here: $$($(CLANG_FORMAT) --version))"; exit 1; }

# --- checks of the tree ----------------------------------------------------------------------------
.PHONY: check check-layers check-purity check-asserts
check-layers:
	$(Q)tests/checks/layers

# The pure objects: all of policy/ and replication/, and what of base/ and wire/ they may call.
PURE_SOURCES := $(SRC_policy) $(SRC_replication) $(addprefix base/,status.c hash.c hash_index.c hash_slots.c feed_key.c large_key.c aes.c sha256.c pack.c codec.c prng.c heap.c text.c units.c needles.c search.c feature.c) \
	$(wildcard wire/message*.c wire/command*.c wire/copy_check*.c wire/txn*.c wire/codec*.c) wire/compact.c wire/feed_row.c wire/hold.c wire/large.c wire/request_kind.c
check-purity: $(call objects,$(PURE_SOURCES))
	$(Q)tests/checks/purity $^

.PHONY: check-header
check-header:
	$(Q)tests/checks/header $(CC)

check-asserts:
	$(Q)tests/checks/asserts $(FORMAT_FILES)

.PHONY: check-man
check-man: all
	$(Q)tests/checks/man $(OUT)/bin

# The systemd unit, whatever PREFIX it is installed to.
.PHONY: check-service
check-service: $(OUT)/domiciled@.service
	$(Q)tests/checks/service deploy/domiciled.service
	$(Q)tests/checks/service $<

$(OUT)/domiciled@.service: deploy/domiciled@.service.sed deploy/domiciled.service
	$(Q)mkdir -p $(@D) && sed -f $^ >$@

.PHONY: check-workflows
check-workflows:
	$(Q)tests/checks/workflows $(BUILD)/tools

ROOT_DOCS := README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
DOCS := $(ROOT_DOCS) $(sort $(foreach d,$(TREE) deploy,$(call below,$(d),*.md)))
.PHONY: check-docs
check-docs: all
	$(Q)tests/checks/docs --bin $(OUT)/bin $(DOCS)

# The checkers themselves, shown what they must refuse.
.PHONY: check-checks check-runner check-search
check-search:
	$(Q)tests/checks/search-selftest
check-runner:
	$(Q)tests/checks/runner-selftest
check-checks:
	$(Q)tests/checks/selftest

check:
	$(Q)+$(MAKE) --no-print-directory check-format check-layers check-asserts
	$(Q)+$(MAKE) --no-print-directory all check-purity
	$(Q)+$(MAKE) --no-print-directory unit

# --- simulator: the rules that build it stand with its sources --------------------------------------
.PHONY: sim
sim: $(OUT)/tests/sim/sim
	$(Q)$< $(if $(SEED),--seed $(SEED)) $(if $(RUNS),--runs $(RUNS)) $(if $(JOBS),--jobs $(JOBS)) $(if $(SCENARIO),--scenario $(SCENARIO)) \
	  $(if $(LEVEL1),--level1) $(if $(SUBJECTS),--subjects) $(if $(TXNS),--txns) $(if $(BACKUPS),--backups) $(if $(SIGNED),--signed) \
	  $(if $(ALIASES),--aliases) $(if $(FEEDS),--feeds) $(if $(ENCRYPTION),--encryption) $(if $(DIGESTS),--digests) \
	  $(if $(STANDING),--standing) $(if $(EVERYTHING),--everything)

# --- the lifecycle model: an operator and an application against real processes -----------------------
LIFECYCLE_NEEDS = $(BUILD)/sick.so $(BUILD)/reroute.so driver-python $(if $(BIN),,$(OUT)/bin/domiciled $(OUT)/bin/domctl)
LIFECYCLE = PYTHONPATH=$(PYTHON_SITE) tests/lifecycle/run --bin $(or $(BIN),$(OUT)/bin) --clock-shim $(BUILD)/sick.so
.PHONY: lifecycle
lifecycle: $(LIFECYCLE_NEEDS)
	$(Q)$(LIFECYCLE) --keep $(BUILD)/lifecycle $(if $(SEED),--seed $(SEED)) \
	  $(if $(RUNS),--runs $(RUNS)) $(if $(JOBS),--jobs $(JOBS)) $(if $(STEPS),--steps $(STEPS)) $(if $(SHRINK),--shrink $(SHRINK)) \
	  $(if $(KEEP_GOING),--keep-going) $(if $(TARGETS),--targets $(TARGETS)) $(if $(ENCRYPTION),--encryption $(ENCRYPTION)) \
	  $(if $(OUTAGE),--outage $(OUTAGE)) $(if $(DISASTER),--disaster $(DISASTER)) $(if $(DAMAGE),--damage $(DAMAGE)) \
	  $(if $(NETWORK),--network $(NETWORK)) $(if $(JURISDICTIONS),--jurisdictions $(JURISDICTIONS)) \
	  $(if $(REPLAY),--replay '$(REPLAY)')
	$(Q)$(if $(if $(CUSTOMERS),,$(SEED)$(REPLAY)$(BIN)),,PATH=$(abspath $(OUT)/bin):$$PATH PYTHONPATH=$(abspath $(PYTHON_SITE)) tests/lifecycle/customers.py)

# --- installation ----------------------------------------------------------------------------------
INSTALL ?= install
LIBDIR ?= lib
# Where bash, zsh and fish look; packages of Debian put the second into share/zsh/vendor-completions.
COMPLETIONS ?= share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d
.PHONY: install
# The console is compiled into domiciled. It is built here unless CONSOLE names a prebuilt one.
install: $(OUT)/domiciled@.service all
	$(Q)+if [ '$(origin CONSOLE)' = file ] && command -v npm >/dev/null && $(MAKE) --no-print-directory console; then \
	  $(MAKE) --no-print-directory all; fi
	$(Q)[ -e $(CONSOLE)/land.json ] || echo 'install: warning: installing without the web console; building it needs Node.js 26, npm and its registry, or pass CONSOLE=DIR' >&2
	$(Q)$(INSTALL) -d $(addprefix $(DESTDIR)$(PREFIX)/,bin $(LIBDIR)/pkgconfig lib/systemd/system lib/sysusers.d lib/tmpfiles.d include $(COMPLETIONS))
	$(Q)$(INSTALL) -m 755 $(addprefix $(OUT)/bin/,domiciled domctl dombench) $(DESTDIR)$(PREFIX)/bin/
	$(Q)$(INSTALL) -m 755 $(OUT)/lib/libdomicile.so.0 $(DESTDIR)$(PREFIX)/$(LIBDIR)/
	$(Q)ln -sf libdomicile.so.0 $(DESTDIR)$(PREFIX)/$(LIBDIR)/libdomicile.so
	$(Q)$(INSTALL) -m 644 $(OUT)/lib/libdomicile.a $(DESTDIR)$(PREFIX)/$(LIBDIR)/
	$(Q)$(INSTALL) -m 644 client/domicile.h $(DESTDIR)$(PREFIX)/include/
	$(Q)sed 's|^prefix=.*|prefix=$(PREFIX)|; s|^libdir=.*|libdir=$${prefix}/$(LIBDIR)|' $(OUT)/lib/domicile.pc > $(DESTDIR)$(PREFIX)/$(LIBDIR)/pkgconfig/domicile.pc
	$(Q)for program in domctl domiciled dombench; do for page in $$($(OUT)/bin/$$program __man); do \
	  $(INSTALL) -d $(DESTDIR)$(PREFIX)/share/man/man$${page##*.}; \
	  $(OUT)/bin/$$program __man $$page > $(DESTDIR)$(PREFIX)/share/man/man$${page##*.}/$$page || exit 1; done; done
	$(Q)$(INSTALL) -m 644 deploy/domiciled.service $(OUT)/domiciled@.service $(DESTDIR)$(PREFIX)/lib/systemd/system/
	$(Q)$(INSTALL) -m 644 deploy/domicile.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/domicile.conf
	$(Q)$(INSTALL) -m 644 deploy/domicile.tmpfiles $(DESTDIR)$(PREFIX)/lib/tmpfiles.d/domicile.conf
	$(Q)$(INSTALL) -d $(DESTDIR)$(PREFIX)/share/doc/domicile/deploy
	$(Q)tar -cf $(OUT)/manual.tar --exclude=__pycache__ --mode=u=rwX,go=rX $(ROOT_DOCS) docs \
	  deploy/README.md deploy/production.yaml deploy/kubernetes
	$(Q)tar -xpf $(OUT)/manual.tar --no-same-owner -C $(DESTDIR)$(PREFIX)/share/doc/domicile && rm $(OUT)/manual.tar
	$(Q)$(INSTALL) -D -m 644 -t $(DESTDIR)$(PREFIX)/share/domicile/prometheus deploy/prometheus/rules.yml
	$(Q)$(INSTALL) -D -m 644 -t $(DESTDIR)$(PREFIX)/share/domicile/grafana deploy/grafana/domicile.json
	$(Q)$(INSTALL) -D -m 755 -t $(DESTDIR)$(PREFIX)/share/domicile/kms deploy/kms/domicile-kms
	$(Q)for folder in prometheus grafana; do \
	  ln -sfn ../../../domicile/$$folder $(DESTDIR)$(PREFIX)/share/doc/domicile/deploy/$$folder || exit 1; done
	$(Q)$(OUT)/bin/domctl completion bash > $(DESTDIR)$(PREFIX)/$(word 1,$(COMPLETIONS))/domctl
	$(Q)$(OUT)/bin/domctl completion zsh > $(DESTDIR)$(PREFIX)/$(word 2,$(COMPLETIONS))/_domctl
	$(Q)$(OUT)/bin/domctl completion fish > $(DESTDIR)$(PREFIX)/$(word 3,$(COMPLETIONS))/domctl.fish

# Debian packages, in build/deb. The console is built first unless CONSOLE names a prebuilt one.
# dpkg-buildpackage accepts only installed packages, whatever else provides their files, so dpkg is asked.
DEB_DEPS := $(foreach d,build-essential debhelper $(CLANG) $(DEPS),$(firstword $(subst =, ,$(d)))=dpkg:)
.PHONY: deb
deb:
	$(Q)tests/checks/deps $(DEB_DEPS)
	$(Q)+[ '$(origin CONSOLE)' != file ] || $(MAKE) --no-print-directory console || \
	  echo "deb: warning: packaging without the web console; building it needs Node.js 26 and the npm registry, or pass CONSOLE=DIR" >&2
	$(Q)deploy/build-deb $(VERSION) $(BUILD)/deb $(CONSOLE)

.PHONY: clean
VARIANTS := release debug asan ubsan tsan nofsync
clean:
	$(Q)rm -rf $(foreach b,$(BUILD) $(BUILD)/clang,$(addprefix $(b)/,$(VARIANTS)))
	$(Q)rm -rf $(BUILD)/deb $(BUILD)/revision $(BUILD)/released-* $(BUILD)/rocksdb-* $(BUILD)/lint $(BUILD)/lifecycle $(BUILD)/soak $(BUILD)/kubernetes
	$(Q)rmdir $(BUILD)/clang $(BUILD) 2>/dev/null || true

# --- by night: what takes hours ---------------------------------------------------------------------
# One job of tests/run-fresh in a new Debian root. Needs root and a network.
.PHONY: fresh
fresh:
	$(Q)tests/checks/deps debootstrap=file:/usr/sbin/debootstrap $(FRESH_DEPS)
	$(Q)OUT=$(abspath $(OUT)) BUILD=$(abspath $(BUILD)) tests/run-fresh $(or $(DEBIAN),bookworm) $(or $(JOB),readme)
ifeq ($(JOB),packages)
fresh: console
endif
ifeq ($(JOB),azure)
fresh: all
fresh: DEBIAN ?= trixie
fresh: FRESH_DEPS = iproute2=cmd:ip
endif

ROCKSDB_VERSIONS ?= 8 9 10
.PHONY: rocksdb-versions
rocksdb-versions:
	$(Q)+BUILD='$(BUILD)' MAKE='$(MAKE)' tests/run-rocksdb $(ROCKSDB_VERSIONS)

.PHONY: nightly
nightly:
	$(Q)+BUILD='$(BUILD)' MAKE='$(MAKE)' PART='$(PART)' tests/run-all nightly

# --- everything: the stages and their budgets are listed in tests/run-all ----------------------------
.PHONY: test test-extended
test test-extended:
	$(Q)+BUILD='$(BUILD)' MAKE='$(MAKE)' STAGES='$(STAGES)' tests/run-all $(if $(filter test,$@),quick,extended)
