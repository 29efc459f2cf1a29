FROM scratch
COPY busybox /bin/busybox
ARG WORD
RUN ["/bin/busybox", "sh", "-c", "echo step ran for $WORD | /bin/busybox tee /word"]
