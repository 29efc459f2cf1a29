project: queue
build: {root: true, context: ../..}
processes:
  web:
    command: [httpd, -c, -p, $PORT, "--at=:${PORT}", $PORTS/a, -n, 4]
  release: {command: [sh, -c, echo $PORT $QUEUE]}
  mail_worker:
    command: [send, $QUEUE]
