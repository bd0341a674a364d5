apiVersion: v2
name: orion
description: Many SQLite databases as one replicated service, managed by an operator
type: application
version: 0.3.0
appVersion: "0.3.0"
kubeVersion: ">=1.30.0-0"
keywords: [sqlite, libsql, database, raft]
annotations:
  licenses: Apache-2.0
