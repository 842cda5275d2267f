# Domicile: plain GNU make. `make help` lists the targets.
#
# Each folder is one static archive, and the archives a thing may link are the folders it may use
# (docs/internals/architecture.md has the graph): a wrong edge fails at link, a wrong include in `make check-layers`.

# Searching the built-in rules for every source and header would take most of make's own time.
MAKEFLAGS += --no-builtin-rules

VERSION   := 0.5.0
VARIANT   ?= release
BUILD     ?= build
OUT       := $(BUILD)/$(VARIANT)
AR        ?= ar
PREFIX    ?= /usr/local
DESTDIR   ?=
V         ?= 0
Q         := $(if $(filter 1,$(V)),,@)

# The sources are C23 and C++23. Debian 12 and 13 have no GCC 16, so there the default is Clang, which `make deps` installs.
CLANG     := clang-22
is_current = $(filter current,$(shell printf '\043if __GNUC__ >= 16 || __clang_major__ >= 22\ncurrent\n\043endif\n' | $(1) -E -P - 2>/dev/null))
ifeq ($(origin CC),default)
CC        := $(if $(call is_current,cc),cc,$(CLANG))
endif
CC_IS_CURRENT := $(call is_current,$(CC))
require_compiler = $(if $(CC_IS_CURRENT),,$(error $(CC) is not GCC 16, Clang 22 or later; run `make deps`, or set CC))

WARNINGS  := -Wall -Wextra -Wconversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla
ifeq ($(findstring clang,$(shell $(CC) --version 2>/dev/null)),)
# `make test` and CI set WERROR=1. Other builds must survive the new warnings of a newer compiler.
WARNINGS  += $(if $(filter 1,$(WERROR)),-Werror)
else
# GCC's warnings are the standard. These would flag enum constants in arithmetic, enums in bytes, and partial initializers.
WARNINGS  += $(addprefix -Wno-,enum-float-conversion enum-enum-conversion implicit-int-conversion missing-field-initializers)
endif
HARDENING := -fstack-protector-strong -fPIC -fno-semantic-interposition
CFLAGS_release := -O2 $(or $(DEBUG_INFO),-g) -D_FORTIFY_SOURCE=2
CFLAGS_debug   := -O0 $(or $(DEBUG_INFO),-g3)
# Sanitizer builds compile a third faster at -Og than at -O1. xxHash cannot force inlining there, and gcc
# reports uninitialised variables that are not; the release build keeps that warning.
QUICK_BUILD    := -Og -DXXH_NO_INLINE_HINTS=1 -Wno-maybe-uninitialized
CFLAGS_asan    := $(QUICK_BUILD) -g1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer
CFLAGS_ubsan   := -O1 -g1 -fsanitize=undefined -fno-sanitize-recover=all
CFLAGS_tsan    := $(QUICK_BUILD) -g1 -fsanitize=thread
CFLAGS_nofsync := -O2 -g -DDOMICILE_TEST_NO_FDATASYNC
ifeq ($(CFLAGS_$(VARIANT)),)
$(error unknown VARIANT '$(VARIANT)': release, debug, asan, ubsan, tsan)
endif
# Assertions stay on in every variant: nothing here defines NDEBUG.
CFLAGS_ALL := -std=gnu23 $(WARNINGS) $(HARDENING) $(CFLAGS_$(VARIANT)) -I. -DDOMICILE_VERSION='"$(VERSION)"' $(CFLAGS)
LDFLAGS_ALL := $(filter -fsanitize%,$(CFLAGS_$(VARIANT))) -Wl,-z,relro,-z,now $(LDFLAGS)
# Tests are some hundred programs, for which linking is most of the work: by lld where there is one.
# Not by mold: version 1.10 loops for ever on some layouts.
FAST_LINK := $(if $(shell command -v ld.lld 2>/dev/null),-fuse-ld=lld)

PKG = $(shell pkg-config --libs $(1) 2>/dev/null)
LIBS_base    := $(call PKG,libxxhash) $(call PKG,libcrypto)
LIBS_wire    := $(call PKG,liblz4) $(call PKG,libevent) $(call PKG,openssl)
LIBS_config  := $(call PKG,libfyaml)
LIBS_storage := $(call PKG,rocksdb) -lstdc++ $(call PKG,liblz4) $(call PKG,libcurl) $(call PKG,expat) $(call PKG,jansson)
LIBS_server  := $(call PKG,libevent) $(call PKG,openssl) $(call PKG,libcurl) $(call PKG,p11-kit-1)
LIBS_http    := $(call PKG,libevent)
LIBS_client  := $(call PKG,libevent) $(call PKG,libevent_pthreads) $(call PKG,openssl)
LIBS_view    := $(call PKG,jansson)
LIBS_redis   := $(call PKG,libevent) $(call PKG,lua5.1-cjson lua5.1-bitop lua5.1 libseccomp) -lm
LIBS_tools   := $(call PKG,jansson) $(call PKG,zlib) -lcsv
LIBS_domctl  := $(call PKG,libedit) $(call PKG,hiredis)
# Frees on one thread what another took, all day; sanitizers bring their own.
LIBS_domiciled := $(if $(filter asan ubsan tsan,$(VARIANT)),,$(call PKG,jemalloc))
LIBS_bench   := -lm $(call PKG,zlib)
CFLAGS_server_daemon_encryption := $(patsubst -I%,-isystem %,$(shell pkg-config --cflags p11-kit-1 2>/dev/null))
%/test_key_pkcs11.o: CFLAGS_tests_unit_server += $(CFLAGS_server_daemon_encryption)
CFLAGS_server_redis_script_worker := $(patsubst -I%,-isystem %,$(shell pkg-config --cflags lua5.1 2>/dev/null))
# RocksDB's version header is C++, so the version comes from pkg-config.
CFLAGS_storage_engine := $(shell pkg-config --cflags rocksdb 2>/dev/null) \
	-DROCKSDB_MAJOR=$(firstword $(subst ., ,$(shell pkg-config --modversion rocksdb 2>/dev/null)) 0) \
	-DROCKSDB_LEAKS_BLOBS=$(shell pkg-config --exists 'rocksdb >= 9.4' 'rocksdb < 9.7.4' && echo 1 || echo 0)
# For the C++ files. Some builds of RocksDB have no RTTI, and a class with RTTI cannot derive from theirs.
# Hidden symbols keep our copies of its inline functions from replacing its own.
CXXFLAGS_rocksdb := -std=gnu++23 -fno-rtti \
	-fvisibility=hidden -fvisibility-inlines-hidden $(patsubst -I%,-isystem %,$(CFLAGS_storage_engine))

# --- folders ---------------------------------------------------------------------------------
FOLDERS := base wire policy view config replication storage server client http redis
# A folder inside another one: NAME is the folder DIR_NAME.
DIR_view  := client/view
DIR_http  := server/http
DIR_redis := server/redis
path = $(or $(DIR_$(1)),$(1))
# Which archives a folder may use, in link order (itself first).
USES_base        := base
USES_wire        := wire base
USES_policy      := policy base
USES_view        := view wire policy base
USES_config      := config policy base
USES_replication := replication wire policy base
USES_storage     := storage policy base
USES_server      := server http redis client replication storage config view wire policy base
USES_client      := client wire policy base
USES_http        := http client view wire policy base
USES_redis       := redis client wire policy base
USES_tools       := client replication config view wire policy base
USES_bench       := client config wire policy base

# Files below directory $(1) whose names match $(2), at any depth.
below = $(wildcard $(1)/$(2)) $(foreach d,$(filter %/,$(wildcard $(1)/*/)),$(call below,$(d:/=),$(2)))
# Subfolders that are built separately from their parent.
APART_client := $(DIR_view)/% client/drivers/%
APART_server := $(DIR_http)/% $(DIR_redis)/%
APART_bench  := bench/wan/% bench/backup/% bench/drivers/%
sources = $(sort $(filter-out $(APART_$(1)),$(call below,$(call path,$(1)),*.c)))
objects = $(patsubst %,$(OUT)/obj/%.o,$(basename $(1)))
archives = $(foreach f,$(1),$(OUT)/lib/lib$(f).a)
libs = $(foreach f,$(1),$(LIBS_$(f))) -lpthread

# server/daemon/process/main.c, client-free entry points and the like never enter an archive.
MAINS := server/daemon/process/main.c
$(foreach f,$(FOLDERS),$(eval SRC_$(f) := $(filter-out $(MAINS),$(call sources,$(f)))))
SRC_storage += $(wildcard storage/engine/*.cc)

.PHONY: all
all: $(OUT)/bin/domiciled $(OUT)/bin/domctl $(OUT)/bin/dombench $(OUT)/bin/wanlab $(OUT)/lib/libdomicile.so $(OUT)/lib/libdomicile.a $(OUT)/lib/domicile.pc

# The list of headers appears whole: another make may be reading these lists (tests/run-all).
$(OUT)/obj/%.o: %.c
	@$(require_compiler)mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  CC      $<")
	$(Q)$(CC) $(CFLAGS_ALL) $(CFLAGS_$(subst /,_,$(patsubst %/,%,$(dir $*)))) -MMD -MP -MF $@.new -c $< -o $@ && mv $@.new $(@:.o=.d)

# gcc and clang both compile C++, so CC selects the compiler and its sanitizers for both languages.
$(OUT)/obj/%.o: %.cc
	@mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  CXX     $<")
	$(Q)$(CC) $(CXXFLAGS_rocksdb) $(filter-out -std=% -W%-prototypes,$(CFLAGS_ALL)) -MMD -MP -MF $@.new -c $< -o $@ && mv $@.new $(@:.o=.d)

define FOLDER_RULES
$(OUT)/lib/lib$(1).a: $(call objects,$(SRC_$(1)))
	@mkdir -p $$(@D)
	@$$(if $$(filter 1,$$(V)),,echo "  AR      $$@")
	$$(Q)rm -f $$@ && $$(AR) rcs $$@ $$^
endef
$(foreach f,$(FOLDERS),$(eval $(call FOLDER_RULES,$(f))))

# The console, if it is built, is part of the node. CONSOLE: one that was built elsewhere.
CONSOLE ?= $(BUILD)/console
$(OUT)/console_files.c: server/http/embed $(wildcard $(CONSOLE) $(CONSOLE)/*)
	@mkdir -p $(@D)
	$(Q)server/http/embed $(CONSOLE) $(OUT)/console > $@.new && mv $@.new $@
$(OUT)/obj/console_files.o: $(OUT)/console_files.c
	@mkdir -p $(@D)
	$(Q)$(CC) $(CFLAGS_ALL) -c $< -o $@
$(OUT)/lib/libhttp.a: $(OUT)/obj/console_files.o

link = $(Q)mkdir -p $(@D); $(if $(filter 1,$(V)),,echo "  LINK    $@";) $(CC) $(LDFLAGS_ALL) -o $@

COMMIT_OBJECT := $(OUT)/obj/build_commit.o
$(OUT)/bin/domiciled: $(COMMIT_OBJECT) $(call objects,server/daemon/process/main.c) $(call archives,$(USES_server))
	$(link) $^ $(LIBS_domiciled) $(call libs,$(USES_server))
$(OUT)/bin/domctl: $(COMMIT_OBJECT) $(call objects,$(call sources,tools)) $(call archives,$(USES_tools))
	$(link) $^ $(LIBS_domctl) $(LIBS_tools) $(call libs,$(USES_tools))
$(OUT)/bin/dombench: $(COMMIT_OBJECT) $(call objects,$(call sources,bench) $(wildcard tests/lib/linearizability.c)) $(call archives,$(USES_bench))
	$(link) $^ $(LIBS_bench) $(LIBS_tools) $(call libs,$(USES_bench))

# The WAN lab: not installed, and nothing of it enters the product.
.PHONY: wanlab
wanlab: $(OUT)/bin/wanlab
$(OUT)/bin/wanlab: $(COMMIT_OBJECT) $(call objects,$(call sources,bench/wan) bench/histogram.c) $(call archives,config policy base)
	$(link) $^ $(LIBS_tools) $(call libs,config policy base)

CLIENT_ARCHIVES := $(call archives,$(USES_client))
$(OUT)/lib/libdomicile.so.0: $(CLIENT_ARCHIVES) client/domicile.map
	$(link) -shared -Wl,-soname,libdomicile.so.0 -Wl,--version-script=client/domicile.map \
	  -Wl,--whole-archive $(CLIENT_ARCHIVES) -Wl,--no-whole-archive $(call libs,$(USES_client))
$(OUT)/lib/libdomicile.so: $(OUT)/lib/libdomicile.so.0
	@ln -sf $(<F) $@
# One archive for static linking: the objects of the client and of the folders below it.
$(OUT)/lib/libdomicile.a: $(foreach f,$(USES_client),$(call objects,$(SRC_$(f))))
	@mkdir -p $(@D)
	@rm -f $@ && $(AR) rcs $@ $^
$(OUT)/lib/domicile.pc: Makefile
	@mkdir -p $(@D)
	@printf '%s\n' 'prefix=$(PREFIX)' 'libdir=$${prefix}/lib' 'includedir=$${prefix}/include' '' 'Name: domicile' \
	  'Description: client library of the Domicile key-value store' 'Version: $(VERSION)' 'Libs: -L$${libdir} -ldomicile' \
	  'Libs.private: -lpthread' 'Requires.private: libevent, libevent_pthreads, openssl, liblz4, libxxhash' \
	  'Cflags: -I$${includedir}' > $@

# --- unit tests: tests/unit/<folder>/test_<noun>.c, linked with only what the folder may use -----
UNIT_SOURCES := $(sort $(wildcard tests/unit/*/test_*.c tests/lib/test_*.c))
ifneq ($(FILTER),)
UNIT_SOURCES := $(foreach s,$(UNIT_SOURCES),$(if $(findstring $(FILTER),$(s)),$(s)))
endif
# Threads are in these folders; what is pure has none (check-purity proves it), and of a node's own files each has one.
ifeq ($(VARIANT),tsan)
UNIT_SOURCES := $(filter tests/unit/base/% tests/unit/wire/% tests/unit/storage/% tests/unit/client/% tests/unit/server/%,$(UNIT_SOURCES))
# These start no thread but RocksDB's, which the storage tests cover, or none at all.
ONE_THREAD := $(shell grep -l driver_cluster.h tests/unit/server/test_*.c) tests/unit/storage/test_journal.c \
	$(patsubst %,tests/unit/server/test_%.c,access_log_limits conditions fairness latency_history map_feed read_batcher \
	restore_window rtt scan_page subject_route unapplied_keys outbox)
UNIT_SOURCES := $(filter-out tests/unit/server/test_group_driver% $(ONE_THREAD),$(UNIT_SOURCES))
endif
UNIT_BINS := $(patsubst tests/%.c,$(OUT)/tests/%,$(UNIT_SOURCES))
ifeq ($(VARIANT),asan)
$(UNIT_BINS): LDFLAGS_ALL += -no-pie # Relocations of the sanitizers' tables would be a large part of each program.
endif
ifneq ($(filter asan tsan,$(VARIANT)),)
NODE_TESTS := $(filter $(OUT)/tests/unit/server/%,$(UNIT_BINS)) $(OUT)/tests/sim/sim
$(NODE_TESTS): $(call objects,tests/lib/large_blocks.c)
$(NODE_TESTS): LDFLAGS_ALL += -Wl,--wrap=calloc,--wrap=free
endif
define UNIT_RULE
$(OUT)/tests/unit/$(1)/%: $(OUT)/obj/tests/unit/$(1)/%.o $(call objects,tests/lib/one_test.c) $(call archives,$(USES_$(1)))
	$$(link) $(FAST_LINK) $$^ -lcmocka $(LIBS_$(1)) $(call libs,$(USES_$(1)))
endef
$(foreach f,$(FOLDERS) tools bench,$(eval $(call UNIT_RULE,$(f))))
.PRECIOUS: $(OUT)/obj/%.o
# To optimise a test takes longer than to run it, but for the one that tries all quorums. What they test is built as ever.
# The tests of policy and replication contain models, which do enough work to repay -Og.
MODEL_TESTS := $(filter tests/unit/policy/% tests/unit/replication/%,$(UNIT_SOURCES))
$(call objects,$(filter-out %/test_quorum.c,$(MODEL_TESTS))): CFLAGS_ALL += -Og
$(call objects,$(filter-out $(MODEL_TESTS),$(UNIT_SOURCES))): CFLAGS_ALL += -O0 -U_FORTIFY_SOURCE
# Under a sanitizer, the tests spend most of their time in these few files.
ifneq ($(filter asan tsan,$(VARIANT)),)
HOT_SOURCES := $(addprefix base/,hash.c heap.c pack.c sha256.c) tests/unit/policy/test_quorum.c \
	$(addprefix policy/,quorum.c map/codec.c placement/level.c autopilot/balance.c autopilot/replace.c autopilot/room.c)
$(call objects,$(HOT_SOURCES)): CFLAGS_ALL += -O2 -UXXH_NO_INLINE_HINTS
endif

.PHONY: unit
# Under a sanitizer the randomised tests make fewer runs; the seeds that they do make are the same.
UNIT_ENV_asan := RUNS=10 DRIVER_RUNS=4 AUTOPILOT_RUNS=4 META_RUNS=40
UNIT_ENV_ubsan := $(UNIT_ENV_asan)
UNIT_ENV_tsan := RUNS=3 DRIVER_RUNS=2 TSAN_OPTIONS=suppressions=$(CURDIR)/tests/tsan.supp
# A program that starts no thread, itself or by RocksDB, has no race.
THREADED = $$(nm -uA $(1) | grep -E 'pthread_create|rocksdb_open' | cut -d: -f1 | uniq)
unit: $(UNIT_BINS)
	$(Q)$(UNIT_ENV_$(VARIANT)) tests/run-unit $(if $(filter tsan,$(VARIANT)),$(call THREADED,$^),$^)

-include mk/version.mk
-include mk/checks.mk
-include mk/tests.mk
-include mk/console.mk
-include mk/lint.mk
-include mk/drivers.mk
-include mk/driver_tests.mk
-include mk/compat.mk
-include mk/kubernetes.mk
-include mk/scale.mk
-include $(call below,$(OUT)/obj,*.d)
