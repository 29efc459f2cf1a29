previews:
  generation: automatic

services:
  - type: web
    name: storefront
    runtime: static
    buildCommand: npm run build
    staticPublishPath: ./dist
    routes:
      - {type: rewrite, source: /*, destination: /index.html}

  - type: web
    name: orders
    env: docker
    plan: standard
    dockerContext: ./api
    dockerfilePath: ./api/docker/Dockerfile
    healthCheckPath: /ready
    domains: [orders.example.com]
    scaling:
      minInstances: 1
      maxInstances: 4
      targetCPUPercent: 60
      targetMemoryPercent: 70
    buildFilter:
      paths: [api/**]
    envVars:
      - {key: PORT, value: 4000}
      - {key: API_VERSION, value: 1.10}
      - {key: STRIPE_KEY, sync: false}
      - {key: SMTP_PASSWORD, value: s3cr3t-for-mail}
      - {key: PGHOST, fromDatabase: {name: orders, property: host}}
      - {key: PGPORT, fromDatabase: {name: orders, property: port}}
      - {key: PGUSER, fromDatabase: {name: orders, property: user}}
      - {key: PGPASSWORD, fromDatabase: {name: orders, property: password}}
      - {key: PGDATABASE, fromDatabase: {name: orders, property: database}}
      - {key: SEARCH_HOST, fromService: {type: pserv, name: search, property: hostport}}

  - type: pserv
    name: search
    runtime: image
    image: {url: "getmeili/meilisearch:v1.12"}

databases:
  - name: orders
    diskSizeGB: 15
