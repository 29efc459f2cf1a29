description: The profile server with smaller sizes, for a server with 2 GiB of memory
extends: server
values:
  apps:
    # A database reserves all the memory of its size.
    defaultSize: shared-m
    # The store sizes its caches by this limit.
    logs:
      memory: 256Mi
  edge:
    resources:
      limits: {memory: 384Mi}
  prometheus:
    resources:
      limits: {memory: 512Mi}
  # The less a pod reserves, the sooner the kernel kills its processes. So a build reserves less than an app.
  projects:
    defaults:
      - match: {repo: "apps/*"}
        resources: {requests: {cpu: 50m, memory: 32Mi}}
