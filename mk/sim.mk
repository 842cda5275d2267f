# mk/sim.mk: the simulator: the product's own objects, with models in place of disk, engine and certificates.
SIM_SERVER := $(filter-out %/attest.c,$(foreach d,node replica metrics,$(call sources,server/$(d))))
SIM_SERVER += $(filter-out $(addprefix %/,file.c follow.c jobs.c outage.c run.c verbs.c),$(call sources,server/daemon/restore))
SIM_MAINS := $(addprefix tests/sim/,main.c idle.c pipelined.c)
SIM_SOURCES := $(filter-out $(SIM_MAINS),$(call sources,tests/sim)) $(TXN_WORKLOAD) $(SIM_SERVER) \
	storage/disk_budget.c storage/identity.c storage/map/last_map.c storage/small_file.c storage/salvage.c storage/progress.c storage/ledger/ledger.c storage/ledger/evidence.c storage/access_log/store.c storage/access_log/segment.c storage/erasure/erasures.c storage/erasure/search.c storage/erasure/search_decrypt.c $(wildcard storage/journal/journal*.c storage/encryption/*.c) \
	$(filter-out storage/backup/store_file.c storage/backup/store_open.c storage/backup/s3%,$(wildcard storage/backup/*.c))
# domctl's planner gets the simulator's clocks and calls (tests/sim/restore_planner.c).
SIM_WRAPS := archive_consume session_table_init session_record clock_boot_ns clock_wall_us usleep client_admin client_map \
	client_map_of jurisdiction_id $(addprefix dom_call_,wait wait_for status message rows value free)
$(OUT)/tests/sim/libdomctl.a: $(call objects,$(call sources,tools))
	$(Q)mkdir -p $(@D); rm -f $@ && $(AR) rcs $@ $^
SIM_INPUTS := $(call objects,$(SIM_SOURCES)) $(OUT)/tests/sim/libdomctl.a $(call archives,$(USES_tools))
SIM_LINK = $(link) $(FAST_LINK) $(SIM_WRAPS:%=-Wl,--wrap=%) $^ $(LIBS_domctl) $(LIBS_tools) $(call libs,$(USES_tools)) -lm
$(OUT)/tests/sim/sim: $(call objects,tests/sim/main.c) $(SIM_INPUTS)
	$(SIM_LINK)

# --- instructions per put and get in the simulator. The bounds are for GCC 16 on x86-64 ------------------------------------
INSTRUCTION_BOUNDS := put=31800 get=9500
$(OUT)/tests/sim/pipelined: $(call objects,tests/sim/pipelined.c) $(SIM_INPUTS)
	$(SIM_LINK)
.PHONY: check-instructions
check-instructions: $(OUT)/tests/sim/pipelined
	$(Q)tests/checks/instructions $< $(INSTRUCTION_BOUNDS)

# --- known bugs brought back, each killed by the test that it names: FILTER=part-of-a-name, JOBS=n, SHARE=n: one in n ------------------------
.PHONY: mutants
mutants:
	$(Q)+MAKE='$(MAKE)' JOBS='$(or $(JOBS),2)' FILTER='$(FILTER)' SHARE='$(or $(SHARE),1)' tests/mutants-run

# --- what idle groups cost: GROUPS=10000 SECONDS_EACH=10 ------------------------------------------------------------------
$(OUT)/tests/sim/idle: $(call objects,tests/sim/idle.c) $(call archives,$(USES_replication))
	$(link) $^ $(call libs,$(USES_replication))
.PHONY: idle
idle: $(OUT)/tests/sim/idle
	$(Q)$< $(or $(GROUPS),10000) $(or $(SECONDS_EACH),10)

# --- what a large cluster costs (tests/scale/README.md): NODES=200 SHARDS=50000 -------------------------------------------
$(OUT)/tests/scale/scale: $(call objects,$(call sources,tests/scale) server/node/map_feed.c) $(call archives,client $(USES_replication))
	$(link) $^ $(call libs,$(USES_replication)) -lm
.PHONY: scale
scale: $(OUT)/tests/scale/scale
	$(Q)$< $(or $(NODES),200) $(or $(SHARDS),50000)
