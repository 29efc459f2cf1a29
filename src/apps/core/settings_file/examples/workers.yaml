project: queue
build: {root: true, context: ../..}
processes:
  web:
    command: [httpd, -p, $PORT, -n, 4]
  release: {command: [sh, -c, $MIGRATE]}
  mail_worker:
    command: [send, -c, $QUEUE]
