description: Writes the cluster's archive every night, and saves changes in between
family: backup
runlevel: rc4
needs: [namespaces, backup-place]
enabled: backup.url and backup.schedule and not drill
images: [image]
