# mk/console.mk: the web console: plain files for a browser in build/console/, which the next `make` builds into the node.
# Needs Node.js 26 and npm, and nothing of them later. Included by Makefile, after mk/tests.mk.
.PHONY: console console-tests console-if-possible
console: $(BUILD)/console/land.json
# What tests/cluster/test_console drives a browser with.
console-tests: $(BUILD)/npm/tests/node_modules/.package-lock.json

define PACKAGES_RULE
$(BUILD)/npm/$(1)/node_modules/.package-lock.json: $(2)/package.json $(2)/package-lock.json
	$$(Q)tests/checks/node-version $(2)
	@mkdir -p $(BUILD)/npm/$(1)
	@$$(if $$(filter 1,$$(V)),,echo "  NPM     $(BUILD)/npm/$(1)")
	$$(Q)cp $$^ $(BUILD)/npm/$(1) && cd $(BUILD)/npm/$(1) && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
endef
$(eval $(call PACKAGES_RULE,console,server/console))
$(eval $(call PACKAGES_RULE,tests,tests/console))

# land.json is written last.
$(BUILD)/console/land.json: $(BUILD)/npm/console/node_modules/.package-lock.json $(wildcard server/console/*)
	$(Q)tests/checks/node-version server/console
	@$(if $(filter 1,$(V)),,echo "  CONSOLE $(@D)")
	$(Q)node server/console/build.js $(BUILD)/npm/console $(@D)

# For `make test`: a machine without Node.js 26 or npm tests nodes without a console, and says so.
console-if-possible:
	$(Q)if tests/checks/node-version server/console; then $(MAKE) --no-print-directory console console-tests; \
	else echo "nodes are built without the console"; echo "0 passed, 0 failed"; fi
