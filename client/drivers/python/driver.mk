# The Python driver. The wheel works on every CPython from 3.9 on, whichever PYTHON builds it.
PYTHON ?= python3
PYTHON_DRIVER := client/drivers/python
PYTHON_WORK := $(DRIVERS_WORK)/python
PYTHON_WHEEL := $(DRIVERS_OUT)/domicile-*.whl
# The unpacked wheel, which is the PYTHONPATH of tests and examples.
PYTHON_SITE := $(PYTHON_WORK)/site
PYTHON_HEADERS := $(PYTHON) -c 'import sys, sysconfig; sys.version_info < (3, 9) or print(sysconfig.get_path("include"))' 2>/dev/null

TEST_DEPS += python3-dev=file:/usr/bin/python3-config \
	$(foreach name,pip gevent eventlet pytest,python3-$(name)=file:/usr/lib/python3/dist-packages/$(name))
DRIVER_LINT_CFLAGS += $(addprefix -isystem ,$(wildcard /usr/include/python3.*))

.PHONY: driver-python driver-tests-python python-wheel-missing
driver-python: $(PYTHON_SITE)/.built
$(PYTHON_SITE)/.built: $(DRIVER_CORE) $(DRIVER_NOTICES) LICENSE $(if $(wildcard $(PYTHON_WHEEL)),,python-wheel-missing) \
	$(wildcard $(addprefix $(PYTHON_DRIVER)/,*.py *.mk native/* domicile/*.*)) | forget-skipped-drivers
	$(Q)set -e; if [ ! -f "$$($(PYTHON_HEADERS))/Python.h" ]; then \
	  $(call driver_skipped,python,it needs Python 3.9 or later with its headers (Debian: python3-dev)); exit; fi; \
	rm -rf $(PYTHON_SITE) $(PYTHON_WHEEL); mkdir -p $(DRIVERS_OUT); \
	CC='$(CC)' $(PYTHON) $(PYTHON_DRIVER)/build_backend.py $(DRIVERS_OUT) $(DRIVER_NOTICES) \
	  $(CFLAGS_ALL) $(LDFLAGS_ALL) -Wl,--strip-debug $(DRIVER_LDFLAGS); \
	$(PYTHON) -m zipfile --extract $(PYTHON_WHEEL) $(PYTHON_SITE); touch $@

# The staged installation in $(OUT)/stage comes with docs/hello.
driver-tests-python: driver-python $(PYTHON_WORK)/adapter $(PYTHON_WORK)/bench $(OUT)/docs/hello
$(PYTHON_WORK)/adapter: tests/drivers/python/adapter.py
$(PYTHON_WORK)/bench: bench/drivers/python/bench.py
$(PYTHON_WORK)/adapter $(PYTHON_WORK)/bench: | $(PYTHON_SITE)/.built
	$(Q)[ ! -d $(PYTHON_SITE) ] || { printf '#!/bin/sh\nPYTHONPATH=%s exec "$${PYTHON:-/usr/bin/python3}" %s "$$@"\n' \
	  $(abspath $(PYTHON_SITE) $^) > $@ && chmod +x $@; }

example-bank example-clinic example-customers example-retail cluster: driver-python
