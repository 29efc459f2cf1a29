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
