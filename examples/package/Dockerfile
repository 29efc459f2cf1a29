# BASE may name any image that has sh and psql.
ARG BASE=docker.io/library/postgres:17-alpine

FROM ${BASE}
COPY run.sh /run.sh
USER 65532
ENTRYPOINT ["sh", "/run.sh"]
