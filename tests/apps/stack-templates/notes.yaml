# slogan: Notes with a database, a migration and a broker.
# port: 3000

services:
  notes:
    image: example/notes:2
    environment:
      - SERVICE_URL_NOTES
      - DATABASE_URL=postgres://$SERVICE_USER_DB:$SERVICE_PASSWORD_DB@db:5432/notes
      - SIGNING_KEY=$SERVICE_HEX_64_NOTES
      - BROKER=mqtt://message_broker:1883
    volumes: ["uploads:/srv/uploads"]
    depends_on:
      prepare: {condition: service_completed_successfully}
  prepare:
    image: example/notes:2
    command: prepare --title "${TITLE:-Notes}"
    volumes: ["uploads:/srv/uploads"]
  message_broker:
    image: example/broker:1
    environment: [SERVICE_URL_BROKER_8080]
    ports: ["1883:1883"]
    volumes:
      - {type: bind, source: ./broker.conf, target: /etc/broker.conf, content: "listen 1883\n"}
  db:
    image: postgres:17
    environment: [POSTGRES_USER=$SERVICE_USER_DB, POSTGRES_PASSWORD=$SERVICE_PASSWORD_DB, POSTGRES_DB=notes]
