- name: no status yet
  pending: no status yet
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}}
- name: a running job is not ready
  pending: 1 pods are still running
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}, status: {active: 1, ready: 1}}
- name: between two attempts
  pending: no pod has succeeded yet
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}, status: {failed: 1}}
- name: suspended
  pending: suspended
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}, status: {conditions: [{type: Suspended, status: "True"}]}}
- name: complete
  ready: true
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}, status: {succeeded: 1, conditions: [{type: Complete, status: "True"}]}}
- name: failed
  failed: "BackoffLimitExceeded: Job has reached the specified backoff limit"
  object: {apiVersion: batch/v1, kind: Job, metadata: {generation: 1}, status: {failed: 3, conditions: [{type: Failed, status: "True", reason: BackoffLimitExceeded, message: Job has reached the specified backoff limit}]}}
