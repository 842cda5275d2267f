apiVersion: v2
name: domicile
description: One region of a Domicile cluster, a geo-distributed key-value store that enforces data residency
type: application
version: 0.5.0
appVersion: 0.5.0
# The label apps.kubernetes.io/pod-index and the access mode ReadWriteOncePod are on by default from here.
kubeVersion: ">=1.28.0-0"
