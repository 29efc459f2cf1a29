description: Lets the controller of apps read a folder for backups, so that a mount that hangs does not hold it up
family: backup
runlevel: rc4
needs: [namespaces, backup-place]
enabled: apps.enabled and backup.url[:1] == '/'
images: [backup.rcloneImage]
generated:
  - namespace: bko-backup
    secret: bko-backup-reader
    key: AWS_ACCESS_KEY_ID
    bytes: 32
  - namespace: bko-backup
    secret: bko-backup-reader
    key: AWS_SECRET_ACCESS_KEY
    bytes: 32
