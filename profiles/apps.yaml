description: Apps from source to a running release, with the farm that builds them and a registry
extends: default
values:
  apps:
    enabled: true
  oidc:
    providers:
      - type: kubernetes
        audience: bko-route
        rules:
          - {namespace: "app-*", serviceAccount: "build-*", repo: "apps/{namespace}/{serviceAccount}"}
  registries:
    ownAuthority: ["registry.bko-apps.svc:5000"]
  # A daemon is idle most of the time, and must not hold the room of apps. It has no limit, so a build takes what is free.
  projects:
    defaults:
      - match: {repo: "apps/*"}
        resources: {requests: {cpu: 50m, memory: 128Mi}}
