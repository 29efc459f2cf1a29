ARG PYTHON_VERSION
FROM python:${PYTHON_VERSION}-slim AS production
COPY . /app
