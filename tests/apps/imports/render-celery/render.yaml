databases:
  - name: reports-db
    databaseName: reports
    user: reports
    plan: basic-256mb
    postgresMajorVersion: "16"

services:
  - type: worker
    name: tasks
    runtime: python
    buildCommand: pip install -r requirements.txt
    startCommand: celery --app reports worker --concurrency 4
    maxShutdownDelaySeconds: 300
    envVars:
      - fromGroup: reports
      - &database
        key: DATABASE_URL
        fromDatabase: {name: reports-db, property: connectionString}
      - &broker
        key: CELERY_BROKER_URL
        fromService: {type: keyvalue, name: queue, property: connectionString}

  - type: web
    name: reports
    runtime: python
    region: frankfurt
    plan: starter
    buildCommand: ./build.sh
    preDeployCommand: python manage.py migrate
    startCommand: gunicorn reports.wsgi --bind 0.0.0.0:$PORT
    healthCheckPath: /healthz
    numInstances: 2
    autoDeploy: false
    envVars:
      - fromGroup: reports
      - *database
      - *broker
      - key: WEB_CONCURRENCY
        value: 4
      - key: PYTHON_VERSION
        value: 3.12.4

  - type: cron
    name: nightly
    runtime: python
    schedule: "30 2 * * *"
    startCommand: python manage.py clearsessions
    envVars:
      - fromGroup: reports
      - *database

  - type: keyvalue
    name: queue
    ipAllowList: []
    maxmemoryPolicy: noeviction

envVarGroups:
  - name: reports
    envVars:
      - key: SECRET_KEY
        generateValue: true
      - key: TIME_ZONE
        value: Europe/Berlin
