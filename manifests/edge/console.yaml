# An Ingress can name only a Service of its own namespace. Those for the challenges of apps behind a CDN name this one.
apiVersion: v1
kind: Service
metadata:
  name: console
  namespace: bko-apps-edge
  annotations:
    traefik.ingress.kubernetes.io/service.serverstransport: kept@file
spec:
  type: ExternalName
  externalName: console.bko-console.svc
  ports:
    - name: http
      port: 80
      protocol: TCP
