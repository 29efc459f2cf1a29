FROM node:22-slim
ARG API_VERSION
COPY . /app
