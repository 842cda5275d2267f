# `make compat`: the last release, built from git history, against this tree. FILTER=data picks tests.
RELEASE_COMMIT := f017594
RELEASED := $(abspath $(BUILD))/released-$(RELEASE_COMMIT)
COMPAT_TESTS := $(sort $(wildcard tests/compat/test_*$(FILTER:test_%=%)*))

$(RELEASED)/built: tests/compat/build-release
	$(Q)CC='$(CC)' $< $(RELEASE_COMMIT) $(@D) && touch $@

.PHONY: compat
compat: $(RELEASED)/built all $(OUT)/tests/cluster/churn $(NEXT)/domctl
	$(Q)OUT=$(abspath $(OUT)) BUILD=$(abspath $(BUILD)) RELEASED=$(RELEASED) CLUSTER_JOBS=1 tests/run-cluster $(COMPAT_TESTS)
