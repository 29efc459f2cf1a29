# Generated from app.json and heroku.yml.
name: heroku-yml-flows
create: true
compatibility: heroku

build:
  dockerfile: Dockerfile

bindings:
  - {kind: Postgres, name: db}
  - {kind: ObjectBucket, name: files, prefix: BUCKETEER_AWS}

processes:
  web:
    memory: 2560Mi

env:
  # That of the editor's calendar
  TIME_ZONE: Europe/Lisbon

config:
  ENCRYPTION_KEY:
    required: true
    description: Seals the stored logins
  SESSION_SECRET:
    generate: true
