# `make check-kubernetes`: the Helm chart on real kubelets, in private namespaces. Needs root and micromamba.
# FILTER=page picks tests, and PHASES="install drain" phases of one. The logs stay in build/kubernetes/logs.
KUBE := $(abspath $(BUILD))/kubernetes
KUBE_PREVIOUS := $(call released,$(lastword $(RELEASES)))
KUBE_DEPS := buildah=cmd:buildah conntrack=cmd:conntrack containerd=cmd:containerd runc=cmd:runc \
	containernetworking-plugins=file:/usr/lib/cni/ptp debootstrap=file:/usr/sbin/debootstrap dpkg-dev=cmd:dpkg-shlibdeps \
	iproute2=cmd:ip iptables=cmd:iptables python3-yaml=file:/usr/lib/python3/dist-packages/yaml

.PHONY: kubernetes-deps check-kubernetes
kubernetes-deps:
	$(Q)tests/checks/deps $(KUBE_DEPS)

$(BUILD)/tools/kubernetes/bin/kubelet:
	$(Q)micromamba create -q -y -p $(abspath $(@D)/..) --override-channels -c conda-forge \
	  $(foreach part,server node client,kubernetes-$(part)=1.34) kubernetes-helm=4 etcd coredns

$(KUBE)/base.tar: | kubernetes-deps
	$(Q)tests/kubernetes/build-image base $@
$(KUBE)/current.tar: $(KUBE)/base.tar deploy/Dockerfile deploy/kms/domicile-kms $(OUT)/bin/domiciled $(OUT)/bin/domctl
	$(Q)tests/kubernetes/build-image domicile $@ $< . $(OUT)/bin --build-arg PACKAGES=awscli
$(KUBE)/previous.tar: $(KUBE)/base.tar $(KUBE_PREVIOUS)/built
	$(Q)tests/kubernetes/build-image domicile $@ $< $(KUBE_PREVIOUS) $(KUBE_PREVIOUS)/build/release/bin

check-kubernetes: $(BUILD)/tools/kubernetes/bin/kubelet $(KUBE)/current.tar $(KUBE)/previous.tar $(OUT)/tests/cluster/churn
	$(Q)OUT=$(abspath $(OUT)) BUILD=$(abspath $(BUILD)) PREVIOUS=$(KUBE_PREVIOUS) PHASES='$(PHASES)' \
	  CLUSTER_JOBS=1 CLUSTER_SECONDS=2700 tests/run-cluster $(wildcard tests/kubernetes/test_*$(FILTER:test_%=%)*)
