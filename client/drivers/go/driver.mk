# The Go driver. Its package is a module folder, with the core as a .syso file, which the go tool links by itself.
GO_MODULE := $(DRIVERS_OUT)/domicile-go-$(VERSION)
GO_WORK := $(DRIVERS_WORK)/go
GO_USERS := tests/drivers/go bench/drivers/go
GO_ENV := GOPROXY=off GOTOOLCHAIN=local GOFLAGS=-buildvcs=false GOWORK=$(abspath $(GO_WORK)/go.work) \
	GOPATH=$(abspath $(GO_WORK)/path) GOCACHE=$(abspath $(GO_WORK)/cache) STATICCHECK_CACHE=$(abspath $(GO_WORK)/lint)
TEST_DEPS += golang-go=cmd:go go-staticcheck=cmd:go-staticcheck
STATICCHECK ?= go-staticcheck

.PHONY: driver-go driver-tests-go lint-driver-go
ifeq ($(wildcard $(addsuffix /go,$(subst :, ,$(PATH)))),)
driver-go driver-tests-go:
	@$(call driver_skipped,go,go is not installed (Debian: golang-go))
else
driver-go: $(GO_MODULE)/go.mod
driver-tests-go: $(addprefix $(GO_WORK)/,adapter bench tests) $(OUT)/lib/libdomicile.so $(OUT)/lib/domicile.pc
endif

$(GO_MODULE)/go.mod: $(wildcard client/drivers/go/*.* client/drivers/go/*/*.go) client/domicile.h LICENSE $(DRIVER_CORE) $(DRIVER_NOTICES)
	@$(if $(filter 1,$(V)),,echo "  PACKAGE $(@D)")
	$(Q)rm -rf $(@D) && mkdir -p $(@D)
	$(Q)cp -r client/drivers/go/*.go client/drivers/go/domiciletest client/domicile.h LICENSE $(DRIVER_NOTICES) $(@D)
	$(Q)sed "s/@MACHINE@/$$(uname -m)/" client/drivers/go/packaged_link.go.in > $(@D)/link.go
	$(Q)arch=$$(go env GOHOSTARCH) && $(AR) p $(DRIVER_CORE) > $(@D)/core_linux_$$arch.syso
	$(Q)cp client/drivers/go/go.mod $@

# Tests and the benchmark use the package through a workspace.
$(GO_WORK)/go.work: $(GO_MODULE)/go.mod
	@mkdir -p $(@D)
	$(Q)rm -f $@ && $(GO_ENV) go work init $(abspath $(GO_MODULE) $(GO_USERS))
	$(Q)$(GO_ENV) go build $(abspath $(GO_MODULE))
$(GO_WORK)/adapter: $(wildcard tests/drivers/go/adapter/*.go) $(GO_WORK)/go.work
	$(Q)$(GO_ENV) go build -o $@ ./$(<D)
$(GO_WORK)/bench: $(wildcard bench/drivers/go/*.go) $(GO_WORK)/go.work
	$(Q)$(GO_ENV) go build -o $@ ./$(<D)
# GO_TEST_FLAGS=-race adds the race detector.
$(GO_WORK)/tests: $(wildcard tests/drivers/go/*.go) $(GO_WORK)/go.work
	$(Q)$(GO_ENV) go test -vet=off $(GO_TEST_FLAGS) -c -o $@ ./$(<D)

GO_PACKAGES := $(abspath $(GO_MODULE) $(GO_MODULE)/domiciletest) $(GO_USERS:%=./%/...)
lint-driver-go: $(GO_WORK)/go.work
	$(Q)! gofmt -s -d client/drivers/go $(GO_USERS) 2>&1 | grep .
	$(Q)$(GO_ENV) go vet $(GO_PACKAGES)
	$(Q)$(GO_ENV) $(STATICCHECK) $(GO_PACKAGES)
