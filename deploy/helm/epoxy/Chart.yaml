apiVersion: v2
name: epoxy
description: One datacenter of Epoxy, a geo-distributed, strongly consistent key-value store
type: application
version: 0.8.0
appVersion: 0.8.0
# Valkey is a sidecar container, which Kubernetes enables by default from 1.29 on.
kubeVersion: ">=1.29.0-0"
keywords: [key-value, consensus, epaxos]
