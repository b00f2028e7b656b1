apiVersion: v2
name: holdfast
description: A distributed lock service with leases, fencing tokens and fair queues
type: application
version: 0.18.0
appVersion: "0.18.0"
kubeVersion: ">=1.30.0-0"
keywords: [lock, lease, fencing, raft]
