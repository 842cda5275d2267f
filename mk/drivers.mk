# The language drivers. Each client/drivers/NAME/driver.mk defines `driver-NAME`, which puts a package in $(DRIVERS_OUT).
DRIVERS_OUT := $(BUILD)/drivers
# Intermediate files, in a subfolder for each driver.
DRIVERS_WORK := $(OUT)/drivers

# The client library with OpenSSL, libevent, LZ4 and xxHash, as one object that needs only libc. Only the public API is
# global, so it works beside any other copy of those libraries. Code that the API does not reach is left out.
DRIVER_CORE := $(DRIVERS_WORK)/libdomicile_core.a
# With client/drivers/bundle.c and these stubs, a package needs only glibc 2.28, although a newer one builds it.
DRIVER_REPLACED := stderr stat fstat arc4random arc4random_buf
DRIVER_STUBS := $(DRIVERS_WORK)/stubs/libpthread.so.0 $(DRIVERS_WORK)/stubs/libdl.so.2
$(DRIVER_STUBS): client/drivers/glibc-stub
	@mkdir -p $(@D)
	$(Q)$< $@ $(if $(findstring libpthread,$(@F)),pthread_,dl) $(CC)
$(DRIVER_CORE): $(OUT)/lib/libdomicile.a client/domicile.map $(call objects,client/drivers/bundle.c) $(DRIVER_STUBS)
	@mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  BUNDLE  $@")
	$(Q)grep -o 'dom_[a-z_]*' client/domicile.map > $(@D)/core.symbols
	$(Q)$(CC) -r -nostdlib -Wl,-d,--force-group-allocation -o $(@D)/linked.o $$(sed 's/^/-Wl,-u,/' $(@D)/core.symbols) $< \
	  -Wl,-Bstatic $(call PKG,libevent libssl libcrypto liblz4 libxxhash)
	$(Q)objcopy --strip-debug $(foreach name,$(DRIVER_REPLACED),--redefine-sym $(name)=bundled_$(name)) $(@D)/linked.o
	$(Q)$(CC) -r -nostdlib -o $(@D)/core.o $(@D)/linked.o $(filter %.o,$^)
	$(Q)objcopy --strip-debug --keep-global-symbols=$(@D)/core.symbols $(@D)/core.o
	$(Q)rm -f $@ && $(AR) rcsD $@ $(@D)/core.o
# For a shared object with the core. It exports none of the core, and stays loaded because the core has threads.
DRIVER_LDFLAGS := -shared -Wl,--exclude-libs,ALL,-z,nodelete,-z,noexecstack $(DRIVER_CORE) $(DRIVER_STUBS) -lpthread -lm

# The licences of the bundled libraries, which each package includes.
DRIVER_NOTICES := $(DRIVERS_WORK)/THIRD_PARTY_NOTICES
$(DRIVER_NOTICES):
	@mkdir -p $(@D)
	$(Q)for package in libssl-dev libevent-dev liblz4-dev libxxhash-dev; do echo "==== $${package%-dev} ===="; \
	  cat /usr/share/doc/$$package/copyright || echo "warning: add the licence of $$package to $@ before you distribute a driver" >&2; \
	done > $@

DRIVERS := $(patsubst client/drivers/%/driver.mk,%,$(wildcard client/drivers/*/driver.mk))
.PHONY: drivers driver-core forget-skipped-drivers
driver-core: $(DRIVER_CORE)
# A driver whose toolchain is missing calls this with its name and what it needs. `make drivers` ends with these lines.
driver_skipped = { echo "driver-$(1): skipped: $(2)"; mkdir -p $(DRIVERS_WORK); echo "$(2)" > $(DRIVERS_WORK)/$(1).skipped; }
drivers: $(addprefix driver-,$(DRIVERS))
	@for name in $(DRIVERS); do file=$(DRIVERS_WORK)/$$name.skipped; \
	  [ ! -f $$file ] || echo "drivers: not built: $$name: $$(cat $$file)"; done
$(addprefix driver-,$(DRIVERS)): | forget-skipped-drivers
forget-skipped-drivers:
	@rm -f $(DRIVERS_WORK)/*.skipped
include $(DRIVERS:%=client/drivers/%/driver.mk)

# Each driver compared with the C library, and with redis-py and ioredis.
.PHONY: bench-drivers
$(DRIVERS_WORK)/c/bench: $(call objects,bench/drivers/c/main.c bench/drivers/c/steps.c base/clock.c) $(DRIVER_CORE)
	$(link) $^ -lpthread -lm
bench-drivers: $(OUT)/bin/domctl $(OUT)/bin/domiciled $(DRIVERS_WORK)/c/bench $(addprefix driver-tests-,$(DRIVERS))
	$(Q)OUT=$(abspath $(OUT)) bench/bench-drivers $(if $(ROUNDS),--rounds $(ROUNDS))

.PHONY: bench-round-trips
bench-round-trips: $(OUT)/bin/domctl $(OUT)/bin/domiciled $(DRIVERS_WORK)/c/bench $(addprefix driver-tests-,$(DRIVERS))
	$(Q)OUT=$(abspath $(OUT)) bench/bench-round-trips $(if $(LANGUAGES),--languages $(LANGUAGES))
