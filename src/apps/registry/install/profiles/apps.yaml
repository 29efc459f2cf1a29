description: Apps from source to a running release, with the farm that builds them and a registry
extends: default
values:
  apps:
    enabled: true
  # A project reaches its own daemon and no other.
  identity:
    dataPath: project
  oidc:
    providers:
      - type: kubernetes
        audience: bko-route
        rules:
          - {namespace: "app-*", serviceAccount: "build-*", repo: "apps/{namespace}/{serviceAccount}"}
  registries:
    ownAuthority: ["registry.bko-apps.svc:5000"]
