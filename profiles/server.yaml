description: Apps on one server; the edge on its ports 80 and 443, one replica of each, with metrics, drains and buckets
extends: apps
values:
  edge:
    hostPorts: true
    replicas: 1
    # No load balancer has to notice, and the next pod waits for the ports.
    shutdownDelaySeconds: 0
    certificates:
      acme:
        acceptTerms: true
    resources:
      requests: {cpu: 50m, memory: 64Mi}
  console:
    replicas: 1
    ownerLink: true
  server:
    replicas: 1
    resources:
      requests: {cpu: 20m, memory: 32Mi}
  # There is one only with gateway.domains.
  gateway:
    replicas: 1
    service:
      type: ClusterIP
  # No other replica waits for a Lease.
  leaderElection: {leaseDurationSeconds: 40, renewDeadlineSeconds: 25, retryPeriodSeconds: 15}
  projects:
    idleSeconds: 120
  adaptiveIdle:
    maxSeconds: 0
  apps:
    dedicatedCluster: true
    # Few apps use all that they may, and there is no other node for the next one.
    defaultMemoryPercent: 25
    builds: {max: 1, standbySeconds: 120}
    resources:
      requests: {cpu: 20m, memory: 32Mi}
    registry:
      resources:
        requests: {cpu: 10m, memory: 32Mi}
    drains:
      enabled: true
    buckets:
      enabled: true
      resources:
        requests: {cpu: 10m, memory: 16Mi}
  # Samples and history share the disk with everything else.
  prometheus:
    enabled: true
    storageGi: 2
    resources:
      requests: {cpu: 20m, memory: 64Mi}
  insight:
    size: 2Gi
    resources:
      requests: {memory: 32Mi}
  # The warning must come before builds are ended for lack of room.
  notify:
    diskPercent: 80
