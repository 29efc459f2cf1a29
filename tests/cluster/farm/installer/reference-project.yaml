# A project as the reference's routing API makes it.
apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1
kind: BuildProject
metadata: {name: p41bd34a2227aca39, namespace: BU}
spec:
  arch: amd64
  cacheVolumeGi: 60
  idleTimeoutSec: 900
  key: p41bd34a2227aca39
  repo: github.com/acme/shop
  resources: {}
  s3CachePolicy: cadence
  securityProfile: rootless
  target: default
  tier: TIER
