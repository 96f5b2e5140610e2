apiVersion: v2
name: paxoskv
description: A highly available, strongly consistent PostgreSQL cluster for keys, locks and replicated tables
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
keywords: [postgresql, paxos, key-value, consensus]
