services:
  frontend:
    build: ./frontend
    ports:
      - 5173:5173

  backend:
    build: backend
    container_name: tickets-api
    environment:
      NODE_ENV: production
      DB_CLIENT: postgres
      DB_HOST: database
      DB_PORT: 5432
      DB_USERNAME: tickets
      DB_PASSWORD: s3cr3t
      DB_DATABASE: tickets
      AMQP_URL: amqp://guest:guest@broker
      PAGE_SIZE: 20
    ports:
      - "${API_PORT}:4000"
    networks: [private]
    mem_limit: 1g

  database:
    image: postgres:17.2
    environment:
      - POSTGRES_USER=tickets
      - POSTGRES_PASSWORD=s3cr3t
    networks: [private]

  broker:
    image: rabbitmq:4-management

networks:
  private:
