# A pod that builds with nothing but its service account token and the farm's CA.
# The farm has a provider `kubernetes`: docs/farm/identity.md.
# Once: kubectl create configmap farm-ca --from-file=ca.pem
apiVersion: v1
kind: Pod
metadata:
  name: build
spec:
  serviceAccountName: shop
  automountServiceAccountToken: false
  restartPolicy: Never
  containers:
    - name: build
      # An image of yours with bko-install and buildctl, and the sources in /src.
      image: registry.example.org/ci:1
      command: [bko-install, build, --progress=plain, /src]
      env:
        - {name: BUILDKIT_OPERATOR_BUILDD_URL, value: "https://api.builds.example.org:1234"}
        - {name: BUILDKIT_OPERATOR_ID_TOKEN_FILE, value: /farm/token}
        - {name: BUILDKIT_OPERATOR_CA, value: /farm/ca.pem}
      volumeMounts:
        - {name: farm, mountPath: /farm, readOnly: true}
  volumes:
    - name: farm
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: builds.example.org, expirationSeconds: 600}
          - configMap: {name: farm-ca}
