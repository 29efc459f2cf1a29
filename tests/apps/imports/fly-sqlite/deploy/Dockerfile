FROM node:22-slim AS runtime
COPY . /app
