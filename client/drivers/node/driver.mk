# The Node.js driver: lib/ and the addon, as an npm tarball.
NODE_WORK := $(DRIVERS_WORK)/node
NODE_PACKAGE := $(NODE_WORK)/node_modules/domicile
NODE_TARBALL := $(DRIVERS_OUT)/domicile-$(VERSION).tgz
NODE_OBJECTS := $(call objects,$(wildcard client/drivers/node/addon/*.c))
NODE_INCLUDE ?= $(shell node -p 'path.resolve(process.execPath, "../../include/node")' 2>/dev/null)

TEST_DEPS += libnode-dev=file:/usr/include/node/node_api.h
# A Node.js that links a shared libuv has uv.h one folder up.
node_includes = $(foreach folder,$(NODE_INCLUDE),$(1) $(folder) -idirafter $(dir $(folder)))
CFLAGS_client_drivers_node_addon = $(call node_includes,-isystem) -DNAPI_VERSION=8 -fvisibility=hidden
# Searched last, because the folder also has Node's own OpenSSL and zlib headers.
DRIVER_LINT_CFLAGS += $(call node_includes,-idirafter)

$(NODE_WORK)/addon.node: $(NODE_OBJECTS) $(DRIVER_CORE)
	$(link) $(NODE_OBJECTS) $(DRIVER_LDFLAGS)

# The root package.json, without what only an install from git needs. Node.js itself needs glibc 2.28.
NODE_MANIFEST := const { name, description, license, os, engines } = require("./package.json"); \
	JSON.stringify({ name, version: "$(VERSION)", description, license, os, cpu: [process.arch], engines, \
	libc: ["glibc"], main: "index.js", types: "domicile.d.ts" }, null, 2)
$(NODE_PACKAGE)/package.json: package.json Makefile $(NODE_WORK)/addon.node $(wildcard client/drivers/node/lib/*.js) \
		client/drivers/node/lib/domicile.d.ts LICENSE $(DRIVER_NOTICES)
	$(Q)rm -rf $(@D) && mkdir -p $(@D) && cp $(filter-out package.json Makefile,$^) $(@D)
	$(Q)node -p '$(NODE_MANIFEST)' > $@.new && mv $@.new $@

$(NODE_TARBALL): $(NODE_PACKAGE)/package.json
	@mkdir -p $(@D)
	@$(if $(filter 1,$(V)),,echo "  PACK    $@")
	$(Q)cd $(<D) && npm pack --loglevel=error --pack-destination $(abspath $(@D)) >/dev/null

# ioredis, which the benchmark compares with. tsc needs its types.
$(eval $(call PACKAGES_RULE,bench,bench/drivers/node))
NODE_BENCH_MODULES := $(BUILD)/npm/bench/node_modules
bench-drivers lint lint-packages: $(NODE_BENCH_MODULES)/.package-lock.json

$(NODE_WORK)/adapter: tests/drivers/node/adapter.js
$(NODE_WORK)/bench: bench/drivers/node/bench.js
$(NODE_WORK)/adapter $(NODE_WORK)/bench: $(NODE_PACKAGE)/package.json
	$(Q)printf '#!/bin/sh\nNODE_PATH="%s:%s" exec node "%s" "$$@"\n' \
	  $(abspath $(NODE_WORK)/node_modules $(NODE_BENCH_MODULES) $(filter %.js,$^)) > $@ && chmod +x $@

CFLAGS_tests_drivers_node = $(CFLAGS_client_drivers_node_addon)
$(NODE_WORK)/malloc_bytes.node: $(call objects,tests/drivers/node/malloc_bytes.c)
	$(link) -shared $<

.PHONY: driver-node driver-tests-node
driver-node: NODE_GOALS = $(NODE_TARBALL)
driver-tests-node: NODE_GOALS = $(addprefix $(NODE_WORK)/,adapter bench malloc_bytes.node)
driver-tests-node: driver-node $(OUT)/lib/domicile.pc
driver-node driver-tests-node: $(DRIVER_CORE) $(DRIVER_NOTICES)
	$(Q)+if command -v npm >/dev/null && [ -f '$(NODE_INCLUDE)/node_api.h' ]; then \
	  $(MAKE) $(if $(Q),-s) --no-print-directory $(NODE_GOALS); \
	else $(call driver_skipped,node,it needs Node.js with its headers and npm (Debian: nodejs libnode-dev npm)); fi
