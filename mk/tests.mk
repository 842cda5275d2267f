# mk/tests.mk: what the tests beyond unit tests are built from: fuzzers, the power-cut shim, the simulator, cluster tests,
# the documentation's example. Included by Makefile, after mk/checks.mk.

# --- demo ------------------------------------------------------------------------------------------
.PHONY: demo
demo:
	$(Q)+$(MAKE) --no-print-directory deps
	-$(Q)if command -v npm >/dev/null; then $(MAKE) --no-print-directory console; fi
	$(Q)+$(MAKE) --no-print-directory -j2 all
	$(Q)$(OUT)/bin/domctl demo wan3

# --- fuzzers: clang, one binary each. FUZZER=name selects one, and INPUT=file replays an input ------
FUZZ_OUT := $(BUILD)/fuzz
FUZZ_FLAGS := -std=gnu23 -O1 -gline-tables-only -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all -I. -DDOMICILE_VERSION='"$(VERSION)"'
FUZZ_BASE := $(filter-out base/random.c,$(call sources,base)) base/random.c
FUZZERS := backup_store table autopilot backup_state map frame rebuild recovery policy topology journal ledger receipt http redis
FUZZ_SOURCES_frame   := tests/fuzz/fuzz_frame.c $(wildcard wire/codec*.c wire/command*.c wire/copy_check*.c wire/feed*.c) wire/alias.c \
	wire/encryption.c wire/large.c wire/request_kind.c wire/subject.c wire/txn.c wire/txn_range.c wire/frame.c wire/compact.c $(FUZZ_BASE)
FUZZ_LIBS_frame      := $(LIBS_wire) $(LIBS_base)
FUZZ_SOURCES_policy  := tests/fuzz/fuzz_policy.c $(call sources,config) $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_policy     := $(LIBS_config) $(LIBS_base) -lm
FUZZ_SOURCES_topology := tests/fuzz/fuzz_topology.c $(filter-out tests/%,$(FUZZ_SOURCES_policy))
FUZZ_LIBS_topology   := $(FUZZ_LIBS_policy)
FUZZ_SOURCES_journal := tests/fuzz/fuzz_journal.c $(filter-out storage/engine/engine%.c storage/backup/% storage/ledger/% storage/access_log/%,$(call sources,storage)) $(FUZZ_BASE)
FUZZ_LIBS_journal    := $(LIBS_storage) $(LIBS_base)
FUZZ_SOURCES_recovery := tests/fuzz/fuzz_recovery.c storage/progress.c replication/recovery/term_history.c replication/txn/admission.c $(FUZZ_BASE)
FUZZ_LIBS_recovery   := $(LIBS_base)
FUZZ_SOURCES_rebuild := tests/fuzz/fuzz_rebuild.c server/node/health/damage_list.c tools/recovery/plan.c wire/rebuild.c wire/check.c $(call sources,policy) $(filter-out tests/%,$(FUZZ_SOURCES_frame))
FUZZ_LIBS_rebuild    := $(FUZZ_LIBS_frame) -lm
FUZZ_SOURCES_ledger  := tests/fuzz/fuzz_ledger.c $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_ledger     := $(LIBS_base) -lm
FUZZ_SOURCES_receipt := tests/fuzz/fuzz_receipt.c client/scan/cursor.c client/erasure/receipt.c policy/erasure/request.c policy/erasure/backups.c \
	policy/erasure/feeds.c policy/erasure/state.c wire/certificate.c wire/pem.c $(FUZZ_BASE)
FUZZ_LIBS_receipt    := $(LIBS_base) $(call PKG,openssl)
FUZZ_SOURCES_autopilot := tests/fuzz/fuzz_autopilot.c $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_autopilot  := $(FUZZ_LIBS_ledger)
FUZZ_SOURCES_backup_state := tests/fuzz/fuzz_backup_state.c $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_backup_state := $(FUZZ_LIBS_ledger)
FUZZ_SOURCES_map     := tests/fuzz/fuzz_map.c $(call sources,policy) $(call sources,replication/meta) $(FUZZ_BASE)
FUZZ_LIBS_map        := $(LIBS_base) -lm
FUZZ_SOURCES_http    := tests/fuzz/fuzz_http.c $(addprefix server/http/,request.c chunked.c ignored.c preconditions.c range.c) base/units.c base/text.c
FUZZ_LIBS_http       :=
FUZZ_SOURCES_redis   := tests/fuzz/fuzz_redis.c server/redis/script/source.c \
	$(addprefix server/redis/script/worker/,msgpack.c numbers.c struct.c) \
	$(call sources,server/redis/resp) $(call sources,server/redis/types) $(FUZZ_BASE)
FUZZ_LIBS_redis      := $(LIBS_base) $(call PKG,lua5.1) -lm
FUZZ_FLAGS += $(CFLAGS_server_redis_script_worker)
FUZZ_SOURCES_backup_store := tests/fuzz/fuzz_backup_store.c tools/backup/credentials.c $(call sources,policy) $(FUZZ_BASE) \
	$(addprefix storage/backup/,archive.c bundle.c bundle_set.c cache.c cipher.c coverage.c error.c fetch.c manifest.c \
	names.c object_reader.c object_writer.c record.c s3_keys.c s3_xml.c segment.c store.c store_memory.c watermark.c)
FUZZ_LIBS_backup_store := $(LIBS_base) $(call PKG,liblz4) $(call PKG,expat) $(call PKG,jansson) -lm
FUZZ_SOURCES_table   := tests/fuzz/fuzz_table.c $(wildcard tools/keys/table_*.c) tools/keys/csv_row.c tools/keys/line_reader.c \
	base/array.c base/text.c base/hash.c
FUZZ_LIBS_table      := $(LIBS_tools)
FUZZERS += access_log
FUZZ_SOURCES_access_log := tests/fuzz/fuzz_access_log.c $(call sources,policy/access_log) policy/ledger_record.c policy/place.c $(FUZZ_BASE)
FUZZ_LIBS_access_log    := $(FUZZ_LIBS_ledger)
FUZZERS += encryption
FUZZ_SOURCES_encryption := tests/fuzz/fuzz_encryption.c $(call sources,storage/encryption) storage/access_log/segment.c \
	storage/small_file.c storage/salvage.c storage/disk.c $(filter-out tests/%,$(FUZZ_SOURCES_access_log))
FUZZ_LIBS_encryption    := $(FUZZ_LIBS_ledger)
FUZZERS += crl
FUZZ_SOURCES_crl := tests/fuzz/fuzz_crl.c wire/crl.c wire/revocations.c wire/certificate.c wire/pem.c $(FUZZ_BASE)
FUZZ_LIBS_crl    := $(FUZZ_LIBS_frame)
FUZZERS += access
FUZZ_SOURCES_access := tests/fuzz/fuzz_access.c policy/prefix_lint.c $(FUZZ_BASE) \
	policy/access/evaluate.c policy/access/refusals.c $(addprefix policy/map/,principal.c access_sort_keys.c access_table.c) \
	$(addprefix config/,access_draft.c access_file.c errors.c schema.c yaml.c)
FUZZ_LIBS_access    := $(FUZZ_LIBS_policy)
FUZZERS += proxy
FUZZ_SOURCES_proxy := tests/fuzz/fuzz_proxy.c server/http/proxy.c server/http/request.c policy/access/evaluate.c \
	$(addprefix policy/map/,principal.c access_sort_keys.c access_table.c) $(FUZZ_BASE)
FUZZ_LIBS_proxy    := $(LIBS_base)
FUZZERS += signed
FUZZ_SOURCES_signed := tests/fuzz/fuzz_signed.c $(filter-out tests/%,$(FUZZ_SOURCES_map))
FUZZ_LIBS_signed    := $(FUZZ_LIBS_map)
FUZZERS += consent
FUZZ_SOURCES_consent := tests/fuzz/fuzz_consent.c $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_consent    := $(FUZZ_LIBS_map)
FUZZERS += exclusions
FUZZ_SOURCES_exclusions := tests/fuzz/fuzz_exclusions.c storage/backup/exclusion_batch.c policy/map/lineage.c $(FUZZ_BASE)
FUZZ_LIBS_exclusions    := $(LIBS_base)
FUZZERS += txn_document
FUZZ_SOURCES_txn_document := tests/fuzz/fuzz_txn_document.c client/view/txn_document.c wire/command_add.c wire/txn.c \
	client/txn/scan_request.c wire/txn_range.c $(FUZZ_BASE)
FUZZ_LIBS_txn_document    := $(LIBS_view) $(LIBS_base)
FUZZERS += fields
FUZZ_SOURCES_fields := tests/fuzz/fuzz_fields.c client/session.c server/redis/glob.c wire/certificate.c wire/pem.c \
	wire/hold.c wire/trace.c $(call sources,policy) $(filter-out tests/%,$(FUZZ_SOURCES_frame))
FUZZ_LIBS_fields    := $(FUZZ_LIBS_rebuild)
FUZZERS += change
FUZZ_SOURCES_change := tests/fuzz/fuzz_change.c $(filter-out tests/%,$(FUZZ_SOURCES_map))
FUZZ_LIBS_change    := $(FUZZ_LIBS_map)
FUZZERS += restore
FUZZ_SOURCES_restore := tests/fuzz/fuzz_restore.c $(call sources,policy) $(FUZZ_BASE)
FUZZ_LIBS_restore    := $(FUZZ_LIBS_ledger)
FUZZERS += key_file
FUZZ_SOURCES_key_file := tests/fuzz/fuzz_key_file.c $(filter-out tests/%,$(FUZZ_SOURCES_table)) base/units.c \
	base/clock.c tools/keys/csv_cell.c $(addprefix tools/transfer/,key_row.c key_reader.c key_writer.c timestamp.c redis_url.c redis_memory.c)
FUZZ_LIBS_key_file   := $(LIBS_tools)
FUZZERS += name_list
FUZZ_SOURCES_name_list := tests/fuzz/fuzz_name_list.c $(filter-out tests/%,$(FUZZ_SOURCES_table)) tools/erasure/name_list.c \
	client/view/form.c client/view/json.c base/clock.c base/units.c
FUZZ_LIBS_name_list  := $(LIBS_tools)
-include $(call below,$(FUZZ_OUT)/obj,*.d)
$(FUZZ_OUT)/obj/%.o: %.c
	@mkdir -p $(@D)
	$(Q)$(CLANG) $(FUZZ_FLAGS) -MMD -MP -c -o $@ $<
define FUZZ_RULE
$(FUZZ_OUT)/fuzz_$(1): $(patsubst %.c,$(FUZZ_OUT)/obj/%.o,$(FUZZ_SOURCES_$(1)))
	@$$(if $$(filter 1,$$(V)),,echo "  FUZZ    $$@")
	$$(Q)$(CLANG) $(FUZZ_FLAGS) $(FAST_LINK) -o $$@ $$^ $(FUZZ_LIBS_$(1)) -lpthread
endef
$(foreach f,$(FUZZERS),$(eval $(call FUZZ_RULE,$(f))))
# SLICE=2/5 selects every fifth word of a list, starting with the second.
slice = $(if $(SLICE),$(shell printf '%s\n' $(1) | sed -n '$(subst /,~,$(SLICE))p'),$(1))
.PHONY: fuzz
fuzz: $(addprefix $(FUZZ_OUT)/fuzz_,$(or $(FUZZER),$(FUZZERS)))
	$(Q)$(if $(INPUT),$(if $(FUZZER),,$(error INPUT needs FUZZER=name))$< -timeout=10 $(INPUT),tests/run-fuzz $(FUZZ_OUT) $^)

# --- the search: new seeds for MINUTES. ONLY=sim,fuzz-frame selects searchers, and only their programs are built ------
SEARCHERS := $(if $(ONLY),$(shell echo '$(ONLY)' | tr , ' '),sim lifecycle fuzz)
SEARCH_SIM := $(if $(filter sim sim-%,$(SEARCHERS)),$(OUT)/tests/sim/sim)
SEARCH_LIFECYCLE := $(filter lifecycle lifecycle-%,$(SEARCHERS))
SEARCH_FUZZERS := $(addprefix $(FUZZ_OUT)/fuzz_,$(sort $(if $(filter fuzz,$(SEARCHERS)),$(call slice,$(FUZZERS))) \
	$(patsubst fuzz-%,%,$(filter fuzz-%,$(SEARCHERS)))))
.PHONY: search regressions
search: $(SEARCH_SIM) $(if $(SEARCH_LIFECYCLE),$(LIFECYCLE_NEEDS)) $(SEARCH_FUZZERS)
	$(Q)tests/run-search --minutes $(or $(MINUTES),10) --jobs $(or $(JOBS),$$(nproc)) --only '$(ONLY)' \
	  --out $(BUILD)/search --variant $(VARIANT) $(addprefix --sim ,$(SEARCH_SIM)) \
	  $(if $(SEARCH_LIFECYCLE),--lifecycle 'env $(LIFECYCLE)') --fuzzers $(SEARCH_FUZZERS)
regressions:
	$(Q)+MAKE='$(MAKE)' tests/run-regressions $(ONLY)

$(OUT)/tests/unit/storage/test_engine_encryption: LDFLAGS_ALL += -Wl,--wrap=disk_free_bytes
$(OUT)/tests/unit/storage/test_engine_gaps: LDFLAGS_ALL += -Wl,--wrap=rocksdb_perfcontext_metric
$(OUT)/tests/unit/storage/test_engine_read_errors: LDFLAGS_ALL += -Wl,--wrap=pread
$(OUT)/tests/unit/storage/test_journal_faults: LDFLAGS_ALL += -Wl,--wrap=pread,--wrap=pwritev,--wrap=fdatasync,--wrap=disk_write_back
$(OUT)/tests/unit/storage/test_backup_store: LDFLAGS_ALL += -Wl,--wrap=fdatasync
$(OUT)/tests/unit/storage/test_engine_scrub: LDFLAGS_ALL += -Wl,--wrap=pread
$(OUT)/tests/unit/storage/test_engine_scale: LDFLAGS_ALL += -Wl,--wrap=preadv2,--wrap=pread
$(addprefix $(OUT)/tests/unit/wire/,test_coalescer test_connection): LDFLAGS_ALL += -Wl,--wrap=getsockopt
$(OUT)/tests/unit/storage/test_encrypted_files: LDFLAGS_ALL += -Wl,--wrap=disk_sync_dir
$(OUT)/tests/unit/storage/test_file_damage: LDFLAGS_ALL += -Wl,--wrap=pread,--wrap=fdatasync,--wrap=fsync
$(addprefix $(OUT)/tests/unit/server/test_restore_,run outage subjects): LDFLAGS_ALL += -Wl,--wrap=clock_boot_ns

# --- the power-cut shim: LD_PRELOAD, no sanitizers ---------------------------------------------------
$(BUILD)/powercut.so $(BUILD)/sick.so $(BUILD)/reroute.so $(BUILD)/clock_offset.so: $(BUILD)/%.so: tests/lib/%.c
	@mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  SHIM    $@")
	$(Q)$(CC) -std=gnu23 -O2 -g -U_FORTIFY_SOURCE $(WARNINGS) -I. -shared -fPIC -o $@ $< -ldl -lpthread

# --- the shim that writes TLS keys for a test, likewise -------------------------------------------------
$(BUILD)/keylog.so: tests/lib/keylog.c
	@mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  SHIM    $@")
	$(Q)$(CC) -std=gnu23 -O2 -g $(WARNINGS) -I. -shared -fPIC -o $@ $< -ldl -lssl

# --- plain test programs under tests/lib ---------------------------------------------------------------
$(OUT)/tests/lib/%: $(OUT)/obj/tests/lib/%.o $(call objects,tests/lib/linearizability.c) $(call archives,storage policy base)
	$(link) $(filter %.o %.a,$^) -lcmocka $(call libs,storage policy base)
HISTORY_CHECKERS := $(addprefix tests/lib/,linearizability.c serializability.c dependency_graph.c counter_history.c)
TXN_WORKLOAD := $(HISTORY_CHECKERS) tests/lib/txn_workload.c tests/lib/txn_history.c
$(patsubst %.c,$(OUT)/%,$(wildcard tests/lib/test_*.c)): $(OUT)/%: $(OUT)/obj/%.o $(call objects,$(HISTORY_CHECKERS) tests/lib/one_test.c) $(call archives,base)
	$(link) $^ -lcmocka $(call libs,base)

# --- the example of docs/guides/client.md, built against the installed library --------------------------------
$(OUT)/docs/hello: docs/examples/hello.c all
	@mkdir -p $(@D)
	$(Q)rm -rf $(OUT)/stage && $(MAKE) --no-print-directory BUILD=$(BUILD) CONSOLE=$(CONSOLE) install DESTDIR=$(abspath $(OUT)/stage) PREFIX=/usr >/dev/null
	$(Q)PKG_CONFIG_PATH=$(abspath $(OUT)/stage)/usr/lib/pkgconfig PKG_CONFIG_SYSROOT_DIR=$(abspath $(OUT)/stage) \
	  sh -c '$(CC) -Wall -Wextra -Werror -o $@ $< $$(pkg-config --cflags --libs domicile)'

# The applications in docs/examples/, with the programs and the Python driver of this build.
EXAMPLES := $(addprefix example-,bank clinic customers patient factory retail)
.PHONY: $(EXAMPLES)
$(EXAMPLES): example-%: all
	$(Q)PATH=$(abspath $(OUT)/bin):$$PATH PYTHONPATH=$(abspath $(PYTHON_SITE)) docs/examples/$*/run

# --- cluster tests: real processes through domctl demo ---------------------------------------------------
.PHONY: cluster
NEXT := $(OUT)/tests/next
CLUSTER_TESTS := $(sort $(wildcard tests/cluster/test_*))
# These take half a minute or more each, and what they cover others meet too: by name (FILTER=follow) and by night.
CLUSTER_SLOW := backup_deadline bench disaster_jurisdiction disaster_old_copy encryption_powercut file_check \
	follow plan rebind residency_steps restore_s3 retire_jurisdiction scale shard_counts sso_guide upgrade wanlab_clusters
ifeq ($(FILTER)$(NIGHTLY),)
CLUSTER_TESTS := $(filter-out $(addprefix tests/cluster/test_,$(CLUSTER_SLOW)),$(CLUSTER_TESTS))
endif
ifneq ($(FILTER),)
CLUSTER_TESTS := $(foreach t,$(CLUSTER_TESTS),$(if $(findstring $(FILTER),$(t)),$(t)))
endif
# The part that `make test` runs: it needs no root, browser or network, and measures no latency.
CLUSTER_QUICK := $(addprefix tests/cluster/test_,audit example expire powercut residency scan watch)
CLUSTER_TESTS := $(call slice,$(filter-out $(if $(SKIP_QUICK),$(CLUSTER_QUICK)),$(CLUSTER_TESTS)))
.PHONY: cluster-quick
cluster-quick: all $(BUILD)/powercut.so $(OUT)/docs/hello $(OUT)/tests/cluster/churn $(OUT)/tests/nofsync/domiciled
	$(Q)OUT=$(abspath $(OUT)) BUILD=$(abspath $(BUILD)) tests/run-cluster $(CLUSTER_QUICK)
.PHONY: cluster-programs
cluster-programs: all $(BUILD)/sick.so $(BUILD)/powercut.so $(BUILD)/keylog.so $(OUT)/docs/hello $(OUT)/tests/cluster/churn $(OUT)/tests/cluster/hostile \
	$(OUT)/tests/redis/differ $(OUT)/tests/nofsync/domiciled $(addprefix $(NEXT)/,domiciled domctl churn)
cluster: cluster-programs
	$(Q)OUT=$(abspath $(OUT)) BUILD=$(abspath $(BUILD)) tests/run-cluster $(CLUSTER_TESTS)
$(OUT)/tests/cluster/churn: $(call objects,tests/cluster/churn.c tests/lib/linearizability.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))
cluster-programs: $(OUT)/tests/cluster/waiting_client
$(OUT)/tests/cluster/waiting_client: $(call objects,tests/cluster/waiting_client.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))
cluster-programs: $(OUT)/tests/cluster/txn_churn
$(OUT)/tests/cluster/txn_churn: $(call objects,tests/cluster/txn_churn.c $(TXN_WORKLOAD)) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))
cluster-programs: $(OUT)/tests/cluster/backup_dump
$(OUT)/tests/cluster/backup_dump: $(call objects,tests/cluster/backup_dump.c) $(call archives,$(USES_storage))
	$(link) $^ $(call libs,$(USES_storage))
cluster-programs: $(OUT)/tests/cluster/edit_row
$(OUT)/tests/cluster/edit_row: $(call objects,tests/cluster/edit_row.c) $(call archives,$(USES_storage))
	$(link) $^ $(call libs,$(USES_storage))
cluster-programs: $(OUT)/tests/cluster/subject_api $(OUT)/tests/unit/storage/test_backup_store
cluster-programs: $(OUT)/tests/cluster/large_api
$(OUT)/tests/cluster/large_api: $(call objects,tests/cluster/large_api.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))
$(OUT)/tests/cluster/subject_api: $(call objects,tests/cluster/subject_api.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))

# The next version of the programs, as far as feature levels go: the same objects and another base/feature.o.
NEXT_VERSION := $(call objects,tests/cluster/next_version.c)
$(NEXT)/domiciled: $(NEXT_VERSION) $(call objects,server/daemon/process/main.c) $(call archives,$(USES_server))
	$(link) $^ $(call libs,$(USES_server))
$(NEXT)/domctl: $(NEXT_VERSION) $(call objects,$(call sources,tools)) $(call archives,$(USES_tools))
	$(link) $^ $(LIBS_tools) $(LIBS_domctl) $(call libs,$(USES_tools))
$(NEXT)/churn: $(NEXT_VERSION) $(call objects,tests/cluster/churn.c tests/lib/linearizability.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))

# An upgrade from the programs of another commit, built by that commit's own Makefile.
REVISION ?= HEAD~1
OLD_TREE := $(abspath $(BUILD))/revision
.PHONY: upgrade-from
upgrade-from:
	$(Q)rm -rf $(OLD_TREE) && mkdir -p $(OLD_TREE)
	$(Q)git archive -o $(OLD_TREE)/tree.tar '$(REVISION)' && tar -xf $(OLD_TREE)/tree.tar -C $(OLD_TREE)
	$(Q)$(MAKE) --no-print-directory -C $(OLD_TREE) BUILD=build $(addprefix build/$(VARIANT)/,bin/domiciled bin/domctl tests/cluster/churn)
	$(Q)cp $(OLD_TREE)/build/$(VARIANT)/tests/cluster/churn $(OLD_TREE)/build/$(VARIANT)/bin/
	$(Q)OLD=$(OLD_TREE)/build/$(VARIANT)/bin $(MAKE) --no-print-directory cluster FILTER=test_upgrade

# A node whose journal does not sync: the same objects but one.
$(OUT)/tests/nofsync/domiciled: $(call objects,server/daemon/process/main.c) $(call archives,$(USES_server))
	$(link) $(CFLAGS_ALL) -DDOMICILE_TEST_NO_FDATASYNC storage/journal/journal_flush.c $< $(filter %.a,$^) $(call libs,$(USES_server))

# The Redis protocol beside redis-server.
$(OUT)/tests/redis/differ: $(call objects,$(sort $(wildcard tests/redis/*.c))) $(call archives,base)
	$(link) $^ $(call libs,base)

$(OUT)/tests/cluster/hostile: $(call objects,$(sort $(wildcard tests/cluster/hostile*.c))) $(call archives,wire policy base)
	$(link) $^ $(call libs,wire policy base)

# Races between free, cancel, close and fork. Only the client is built as VARIANT; NODES_BIN has domctl and domiciled.
NODES_BIN ?= $(BUILD)/release/bin
.PHONY: client-stress
client-stress: $(OUT)/tests/cluster/client_stress
	$(Q)$(NODES_BIN)/domctl demo lan3 -- $< $(or $(RUN_SEED),1) $(or $(ROUNDS),20)
$(OUT)/tests/cluster/client_stress: $(call objects,tests/cluster/client_stress.c) $(call archives,$(USES_client))
	$(link) $^ $(call libs,$(USES_client))

# --- three real nodes under ThreadSanitizer -----------------------------------------------------------------
.PHONY: tsan-lan3
tsan-lan3:
	$(Q)+$(MAKE) --no-print-directory VARIANT=tsan all
	$(Q)tests/run-tsan-lan3 $(BUILD)/tsan

# --- beside a peer; needs etcd-server golang-go golang-etcd-server-dev ------------------------------------
.PHONY: bench-throughput bench
bench-throughput: all
	$(Q)BUILD=$(BUILD) bench/bench-throughput $(if $(SECONDS_EACH),--seconds $(SECONDS_EACH))
# Cross-shard commits on wan3, and transfers compared with etcd's; PARTS=latency needs no etcd.
.PHONY: bench-peak
ETCD_3_5 := $(BUILD)/etcd-3.5/usr/bin/etcd
WITH_ETCD_3_5 = PATH=$(abspath $(dir $(ETCD_3_5))):$$PATH
$(ETCD_3_5):
	$(Q)bench/peer/etcd/fetch $(BUILD)/etcd-3.5
bench-peak: all $(ETCD_3_5)
	$(Q)$(WITH_ETCD_3_5) BUILD=$(BUILD) bench/bench-peak $(if $(ROUNDS),--rounds $(ROUNDS))
.PHONY: bench-narrow bench-overload
bench-overload: all $(ETCD_3_5)
	$(Q)$(WITH_ETCD_3_5) bench/bench-overload --bin $(OUT)/bin --out $(BUILD)/bench-overload \
	  $(if $(FACTORS),--factors $(FACTORS)) $(if $(TIMEOUTS),--timeouts $(TIMEOUTS))
bench-narrow: all $(ETCD_3_5)
	$(Q)$(WITH_ETCD_3_5) bench/bench-narrow --bin $(OUT)/bin $(if $(RATES),--rates $(RATES)) $(if $(LOADS),--loads $(LOADS))

.PHONY: bench-txn
bench-txn: all
	$(Q)BUILD=$(BUILD) bench/bench-txn
# Over the Redis protocol beside redis-server; needs redis-server (make test-deps).
.PHONY: bench-redis
bench-redis: all
	$(Q)BUILD=$(BUILD) bench/bench-redis $(if $(ROUNDS),--rounds $(ROUNDS))
# Memory, and the latency of small operations, while a 1 GiB value goes in and out; MIB= sets another size.
.PHONY: bench-large
bench-large: all
	$(Q)OUT=$(OUT) bench/bench-large $(if $(MIB),--mib $(MIB))
# Gets and YCSB on ten times more data than cache.
.PHONY: bench-bulk
bench-bulk: all driver-python
	$(Q)PATH=$(abspath $(OUT)/bin):$$PATH PYTHONPATH=$(abspath $(PYTHON_SITE)) bench/bench-bulk \
	  $(if $(PART),--part $(PART)) $(if $(BASELINE),--baseline $(BASELINE))

.PHONY: bench-data
bench-data: all
	$(Q)BUILD=$(BUILD) bench/bench-data $(if $(RECORDS),--records $(RECORDS))
# CPU time per operation by thread.
.PHONY: bench-reactors
bench-reactors: all
	$(Q)bench/bench-reactors --bin $(OUT)/bin
# CPU time per put, and a failover, with thousands of clients.
.PHONY: bench-clients
bench-clients: all
	$(Q)bench/bench-clients --bin $(OUT)/bin
# The cost of access control and of the access log.
.PHONY: bench-access
bench-access: all
	$(Q)BUILD=$(BUILD) bench/bench-access $(if $(ROUNDS),--rounds $(ROUNDS))
.PHONY: bench-encryption
bench-encryption: all
	$(Q)BUILD=$(BUILD) bench/bench-encryption $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(RECORDS),--records $(RECORDS))
.PHONY: bench-aliases
bench-aliases: all
	$(Q)PATH=$(abspath $(OUT))/bin:$$PATH bench/bench-aliases $(if $(ALIASES),--aliases $(ALIASES))
.PHONY: bench-erasure
bench-erasure: all
	$(Q)PATH=$(abspath $(OUT))/bin:$$PATH DOMICILED_AUTOPILOT_SPLIT_SIZE=16TiB DOMICILED_AUTOPILOT_SPLIT_RATE=1000000 \
	  domctl demo -q lan3 --policies bench/$(if $(ALIASES),aliases,erasure).yaml -- bench/bench-erasure \
	  $(if $(MEGABYTES),--megabytes $(MEGABYTES)) $(if $(SHARDS),--shards $(SHARDS)) $(if $(ALIASES),--aliases $(ALIASES) --erasures 7)
.PHONY: bench-erase-list
bench-erase-list: all driver-python
	$(Q)PATH=$(abspath $(OUT))/bin:$$PATH PYTHONPATH=$(abspath $(PYTHON_SITE)):tests/lib \
	  domctl demo -q lan3 --policies bench/erasure.yaml -- bench/bench-erase-list \
	  $(if $(CUSTOMERS),--customers $(CUSTOMERS)) $(if $(AT_ONCE),--at-once $(AT_ONCE)) $(if $(S3),--s3)
.PHONY: bench-check
bench-check: all
	$(Q)PATH=$(abspath $(OUT))/bin:$$PATH DOMICILED_AUTOPILOT_SPLIT_SIZE=16TiB DOMICILED_AUTOPILOT_SPLIT_RATE=1000000 \
	  domctl demo -q lan3 --policies bench/check.yaml -- bench/bench-check $(if $(MEGABYTES),--megabytes $(MEGABYTES))
.PHONY: bench-feed
bench-feed: all
	$(Q)BUILD=$(BUILD) bench/bench-feed $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(OUTAGE),--outage $(OUTAGE))
# Clients between regions beside what physics allows and beside etcd, in the WAN lab; root; QUICK=1: ten minutes, else up to
# an hour. Packages of its own, also gnuplot-nox for the pictures: tests/checks/deps says which are missing.
.PHONY: bench-geo bench-deps
BENCH_DEPS := etcd-server=cmd:etcd etcd-client=cmd:etcdctl golang-go=cmd:go \
	golang-etcd-server-dev=file:/usr/share/gocode/src/go.etcd.io/etcd/clientv3 gnuplot-nox=cmd:gnuplot \
	golang-mongodb-mongo-driver-dev=file:/usr/share/gocode/src/go.mongodb.org/mongo-driver \
	golang-github-gomodule-redigo-dev=file:/usr/share/gocode/src/github.com/gomodule/redigo \
	python3-hiredis=file:/usr/lib/python3/dist-packages/hiredis
bench-deps:
	$(Q)tests/checks/deps $(BENCH_DEPS)
bench-geo: all
	$(Q)bench/bench-geo $(if $(QUICK),--quick) --out $(BUILD)/bench-geo $(MAPS)
.PHONY: bench-latency
bench-latency: all
	$(Q)DOMBENCH_BIN=$(abspath $(OUT)/bin) bench/bench-latency $(PART) --out $(BUILD)/bench-latency \
	  $(if $(CONGESTION),--congestion $(CONGESTION))
.PHONY: bench-outage
bench-outage: all driver-python
	$(Q)PATH=$(abspath $(OUT)/bin):$$PATH PYTHONPATH=$(abspath $(PYTHON_SITE)) bench/bench-outage $(SCENARIOS) \
	  $(if $(OUTAGE),--seconds $(OUTAGE)) $(if $(JOBS),--jobs $(JOBS))
.PHONY: bench-traffic
bench-traffic: all
	$(Q)DOMBENCH_BIN=$(abspath $(OUT)/bin) bench/bench-traffic
bench: bench-throughput

-include mk/sim.mk
