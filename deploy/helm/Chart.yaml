apiVersion: v2
name: tandem
description: Broker groups for Apache RocketMQ 5's clients, with synchronous replication and automatic failover
version: 0.10.0
appVersion: "0.10.0"
# For sidecar containers, and the label with a pod's index.
kubeVersion: ">=1.29.0-0"
