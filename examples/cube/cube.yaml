# Cube with the model of the package beside this file. See docs/delivery/running.md.
#
#   kubectl -n dk-c0 create secret generic cube --from-env-file=cube.env
#   kubectl -n dk-c0 apply -f cube.yaml
#   bko-install pkg push package --registry registry.example.com/data
#   bko-install pkg promote sales/sales-model 1.0.0 --to dev --git
#
# cube.env sets CUBEJS_API_SECRET, CUBEJS_DB_HOST, CUBEJS_DB_NAME, CUBEJS_DB_USER and CUBEJS_DB_PASS.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cube
  labels:
    datakit.infoblox.dev/cube: sales-model
  annotations:
    datakit.infoblox.dev/semantic-path: /cube/conf/model
spec:
  progressDeadlineSeconds: 300
  selector:
    matchLabels: {app: cube}
  template:
    metadata:
      labels: {app: cube}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: cube
          # The tests run an older Cube, not this one. See docs/operate/maturity.md.
          image: docker.io/cubejs/cube:v1.7.43
          ports:
            - {name: http, containerPort: 4000}
          envFrom:
            - secretRef: {name: cube}
          env:
            - {name: CUBEJS_DB_TYPE, value: postgres}
            - {name: CUBEJS_SCHEMA_PATH, value: model}
            - {name: CUBEJS_TELEMETRY, value: "false"}
            # Pre-aggregations would need Cube Store in its place.
            - {name: CUBEJS_CACHE_AND_QUEUE_DRIVER, value: memory}
          # Cube's own /readyz succeeds whatever the model is. With this probe, a pod whose model does not compile
          # replaces none that works, and its Events have the compiler's message.
          startupProbe:
            periodSeconds: 5
            timeoutSeconds: 60
            failureThreshold: 60
            exec:
              command:
                - node
                - --eval
                - |
                  const authorization = require("jsonwebtoken").sign({}, process.env.CUBEJS_API_SECRET, {expiresIn: 60});
                  fetch("http://127.0.0.1:4000/cubejs-api/v1/meta", {headers: {authorization}})
                    .then(async (answer) => answer.ok || Promise.reject(await answer.text()))
                    .catch((error) => { console.log(String(error).slice(0, 500)); process.exit(1); });
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 10
          lifecycle:
            # The Service learns of a pod's end later than the pod does.
            preStop:
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 100m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: cube
spec:
  selector: {app: cube}
  ports:
    - {name: http, port: 4000}
