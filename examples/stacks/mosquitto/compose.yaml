# An MQTT broker on a TCP port, for the user "sensor". The port has no TLS, so the password travels in clear text.
# `app init` generates SERVICE_PASSWORD_MQTT. For Docker Compose, set it in a file .env.

services:
  mosquitto:
    image: eclipse-mosquitto:2
    command:
      - sh
      - -ec
      - |
        rm -f /tmp/passwords
        mosquitto_passwd -c -b /tmp/passwords sensor "$$MQTT_PASSWORD"
        chown mosquitto /tmp/passwords
        exec mosquitto -c /mosquitto/config/mosquitto.conf
    environment:
      MQTT_PASSWORD: ${SERVICE_PASSWORD_MQTT}
    ports:
      - "1883:1883"
    volumes:
      - ./mosquitto.conf:/mosquitto/config/mosquitto.conf:ro
      - messages:/mosquitto/data

volumes:
  messages:
