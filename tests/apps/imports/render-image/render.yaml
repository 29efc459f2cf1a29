projects:
  - name: automation
    environments:
      - name: production
        services:
          - type: web
            name: flows
            runtime: image
            image:
              url: docker.io/n8nio/n8n:1.80.0
            plan: starter
            disk:
              name: flows-data
              mountPath: /home/node/.n8n
              sizeGB: 2
            envVars:
              - key: PORT
                value: "5678"
              - key: N8N_ENCRYPTION_KEY
                generateValue: true
              - key: WEBHOOK_URL
                fromService:
                  type: web
                  name: flows
                  envVarKey: RENDER_EXTERNAL_URL
              - key: DB_TYPE
                value: postgresdb
              - key: DB_POSTGRESDB_HOST
                fromDatabase: {name: flows-db, property: host}
              - key: DB_POSTGRESDB_DATABASE
                fromDatabase: {name: flows-db, property: database}
              - key: DB_POSTGRESDB_USER
                fromDatabase: {name: flows-db, property: user}
              - key: DB_POSTGRESDB_PASSWORD
                fromDatabase: {name: flows-db, property: password}
        databases:
          - name: flows-db
            ipAllowList:
              - {source: 203.0.113.0/24, description: office}
