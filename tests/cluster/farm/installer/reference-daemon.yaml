# What the reference's controller makes for a project with a build in flight. UID is the project's.
apiVersion: v1
kind: Service
metadata:
  name: buildkitd-p41bd34a2227aca39
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
  ownerReferences: [{apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1, kind: BuildProject, name: p41bd34a2227aca39, uid: UID, controller: true, blockOwnerDeletion: true}]
spec:
  ports: [{name: buildkit, port: 1234, targetPort: 1234}]
  selector: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: buildkitd-p41bd34a2227aca39
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
  ownerReferences: [{apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1, kind: BuildProject, name: p41bd34a2227aca39, uid: UID, controller: true, blockOwnerDeletion: true}]
spec:
  minAvailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: buildkitd-p41bd34a2227aca39
  namespace: BU
  labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
  annotations: {buildkit-operator.socialgouv.github.io/template-hash: 9216da64e0a8c001}
  ownerReferences: [{apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1, kind: BuildProject, name: p41bd34a2227aca39, uid: UID, controller: true, blockOwnerDeletion: true}]
spec:
  serviceName: buildkitd-p41bd34a2227aca39
  podManagementPolicy: Parallel
  revisionHistoryLimit: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
  template:
    metadata:
      labels: {app.kubernetes.io/name: buildkit-operator, app.kubernetes.io/component: buildkitd, buildkit-operator.socialgouv.github.io/project-key: p41bd34a2227aca39, buildkit-operator.socialgouv.github.io/arch: amd64}
    spec:
      terminationGracePeriodSeconds: 120
      securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch}
      containers:
        - name: buildkitd
          image: moby/buildkit:v0.31.1-rootless
          args: [--addr, "unix:///run/user/1000/buildkit/buildkitd.sock", --addr, "tcp://0.0.0.0:1234", --oci-worker-no-process-sandbox]
          ports: [{name: buildkit, containerPort: 1234}]
          readinessProbe: {exec: {command: [buildctl, debug, workers]}, initialDelaySeconds: 5, periodSeconds: 10}
          livenessProbe: {exec: {command: [buildctl, debug, workers]}, initialDelaySeconds: 15, periodSeconds: 30}
          volumeMounts:
            - {name: cache, mountPath: /home/user/.local/share/buildkit}
            - {name: run, mountPath: /run/user/1000/buildkit}
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: config, mountPath: /etc/buildkit, readOnly: true}
        - name: companion
          image: ghcr.io/socialgouv/buildkit-operator-companion:0.21.0
          ports: [{name: health, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: health}, initialDelaySeconds: 5, periodSeconds: 15}
          volumeMounts:
            - {name: cache, mountPath: /var/lib/buildkit}
            - {name: run, mountPath: /run/user/1000/buildkit}
      volumes:
        - {name: run, emptyDir: {}}
        - {name: config, configMap: {name: PREFIX-buildkitd-config}}
        - {name: certs, secret: {secretName: buildkit-daemon-certs}}
  volumeClaimTemplates:
    - metadata: {name: cache}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 60Gi}}}
