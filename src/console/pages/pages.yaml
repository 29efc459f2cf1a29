- path: /cluster
  template: cluster.html
  nav: {group: Platform, label: Installation, icon: cluster, order: 40}
  reads:
    it: getInstallation
  live: {every: 10s}

- path: /cluster/checks
  template: checks.html
  reads:
    it: getInstallation
  live: {every: 10s}

- path: /cluster/nodes
  template: nodes.html
  reads:
    it: getInstallation
  live: {every: 10s}

- path: /cluster/revisions
  template: revisions.html
  reads:
    it: getInstallation
  live: {every: 10s}

# Where the alerts of the monitors lead. troubleshooting.txt is a link to that page of the manual.
- path: /alerts/{alert}
  template: alert.html

- path: /backups
  template: backups.html
  nav: {group: Platform, label: Backups, icon: download, order: 45}
  reads:
    it: getClusterBackups
    safety: {operation: listData, optional: true}
  live: {every: 10s}

- path: /backups/location
  template: backup-location.html
  reads:
    it: getClusterBackups
    installation: {operation: getInstallation, optional: true}
  action:
    call:
      operation: testBackupLocation
      body:
        url: form.url
        endpoint: form.endpoint or none
        region: form.region or none
        accessKeyId: form.key
        secretAccessKey: form.secret

- path: /backups/recovery-file
  template: recovery-file.html
  reads:
    state: {operation: getTwoFactor, optional: true}
  action:
    call: {operation: showRecoveryFile, body: {password: form.password, code: form.code or none}}
