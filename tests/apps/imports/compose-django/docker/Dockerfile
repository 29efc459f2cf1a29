ARG PYTHON_VERSION
FROM python:${PYTHON_VERSION}-slim AS production
RUN apt-get update && apt-get install -y curl
COPY . /app
