# Linters and type checkers. FILES="a.c b.py" checks only those files. Included after mk/console.mk.
$(eval $(call PACKAGES_RULE,lint,tests/lint))
LINT_PACKAGES := $(foreach p,lint console,$(BUILD)/npm/$(p)/node_modules/.package-lock.json)

.PHONY: lint check-lint lint-packages
lint-packages: $(LINT_PACKAGES)
lint: export LINT_CFLAGS = -I. -Iclient -DDOMICILE_VERSION='"$(VERSION)"' $(CFLAGS_storage_engine) \
	$(CFLAGS_server_redis_script_worker) $(CFLAGS_server_daemon_encryption) $(DRIVER_LINT_CFLAGS)
lint: export LINT_CXXFLAGS = -I. $(CXXFLAGS_rocksdb)
lint: $(LINT_PACKAGES)
	$(Q)BUILD='$(BUILD)' tests/lint/run $(FILES)
check-lint: $(LINT_PACKAGES)
	$(Q)BUILD='$(BUILD)' tests/lint/selftest
