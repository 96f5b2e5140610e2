apiVersion: v2
name: paxoskv
description: A PostgreSQL cluster with automatic failover and a consistent key store
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.25.0-0"
keywords: [postgresql, paxos, key-value, consensus]
