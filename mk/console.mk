# mk/console.mk: the web console: plain files for a browser in build/console/, which the next `make` builds into the node.
# Needs Node.js and npm, and nothing of them later. Included by Makefile, after mk/tests.mk.
.PHONY: console console-tests console-if-possible
console: $(BUILD)/console/land.json
# What tests/cluster/test_console drives a browser with.
console-tests: $(BUILD)/npm/tests/node_modules/.package-lock.json

define PACKAGES_RULE
$(BUILD)/npm/$(1)/node_modules/.package-lock.json: $(2)/package.json $(2)/package-lock.json
	@mkdir -p $(BUILD)/npm/$(1)
	@$$(if $$(filter 1,$$(V)),,echo "  NPM     $(BUILD)/npm/$(1)")
	$$(Q)cp $$^ $(BUILD)/npm/$(1) && cd $(BUILD)/npm/$(1) && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
endef
$(eval $(call PACKAGES_RULE,console,server/console))
$(eval $(call PACKAGES_RULE,tests,tests/console))

# land.json is written last.
$(BUILD)/console/land.json: $(BUILD)/npm/console/node_modules/.package-lock.json $(wildcard server/console/*)
	@$(if $(filter 1,$(V)),,echo "  CONSOLE $(@D)")
	$(Q)node server/console/build.js $(BUILD)/npm/console $(@D)

# For `make test`: a machine without npm tests nodes without a console, and says so.
console-if-possible:
	$(Q)if command -v npm >/dev/null; then $(MAKE) --no-print-directory console console-tests; \
	else echo "no npm: nodes are built without the console"; echo "0 passed, 0 failed"; fi
