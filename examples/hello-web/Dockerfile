# BASE may name any image that has BusyBox.
ARG BASE=docker.io/library/busybox:1.37

FROM ${BASE}
WORKDIR /app
COPY web.sh worker.sh release.sh ./
RUN for script in *.sh; do sh -n "$script" || exit 1; done
# What changes often comes last, so that the steps above stay cached.
COPY message.txt ./
# A number, so that the node can tell that it is not root.
USER 1000
