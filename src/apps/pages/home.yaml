# `listProjects` and `listDatabases` are answered from the console's watches, so no visit asks the API server.
- path: /
  template: home.html
  nav: {group: Apps, label: Home, icon: overview, order: 1}
  reads:
    apps: listProjects
    openable: listOpenableApps
    databases: {operation: listDatabases, optional: true}
  live: {every: 5s}
