setup:
  addons:
    - plan: heroku-postgresql
      as: DATABASE

build:
    docker:
        web: Dockerfile
