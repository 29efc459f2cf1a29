- path: /apps/-/open
  template: launcher.html
  reads: {openable: listOpenableApps}

- path: /apps/{project}/maintenance
  template: maintenance.html
  reads: {app: getAppOverview}
  action:
    call: {operation: setMaintenance, body: {enabled: form.enabled == 'true'}}
    then: url('/apps', path.project)

- path: /apps/{project}/domains
  template: domains.html
  reads: {app: getAppOverview, domains: listDomains}
  # Each viewer's `listDomains` asks the API server, and DNS takes minutes.
  live:
    every: 15s
    until: not (domains|rejectattr('served')|list or domains|selectattr('reason')|list or domains|selectattr('certificate', 'eq', 'issuing')|list)

- path: /apps/{project}/domains/add
  template: domain-add.html
  reads: {app: getAppOverview}
  action:
    call: {operation: addDomains, query: {wait: true}, body: {hosts: [form.host|trim]}}
    then: url('/apps', path.project, 'domains')

- path: /apps/{project}/domains/{host}/remove
  template: domain-remove.html
  reads: {app: getAppOverview}
  action:
    call: {operation: removeDomains}
    then: url('/apps', path.project, 'domains')

- path: /apps/{project}/access
  template: access.html
  reads:
    app: getAppOverview
    reach: getExposure
    members: {operation: listMembers, query: {limit: 1000, after: query.after}, optional: true}

- path: /apps/{project}/access/{access}
  template: access-set.html
  reads: {app: getAppOverview}
  action:
    call: {operation: setAccess, query: {wait: true}, body: {access: path.access}}
    then: url('/apps', path.project, 'access')

- path: /apps/{project}/settings/edge
  template: settings-edge.html
  reads: {settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body:
        edge:
          affinity: form.affinity == 'on'
          redirect: form.redirect or none
          compress: form.compress == 'on'
          hsts: form.hsts in ['hosts', 'subdomains']
          hstsSubdomains: form.hsts == 'subdomains'
          cdn: form.cdn == 'on'
          requestHeaders: form.requestHeaders == 'always' if form.requestHeaders else none
    then: url('/apps', path.project, 'settings')

- path: /apps/{project}/exposure/{exposure}
  template: exposure-set.html
  reads: {app: getAppOverview}
  action:
    call: {operation: setExposure, query: {wait: true}, body: {exposure: path.exposure}}
    then: url('/apps', path.project, 'access')

- path: /apps/{project}/ports/grant
  template: port-grant.html
  reads: {app: getAppOverview}
  action:
    call: {operation: grantPort, body: {port: form.port|trim}}
    then: url('/apps', path.project, 'permissions')

- path: /apps/{project}/ports/revoke
  template: port-revoke.html
  reads: {app: getAppOverview, permissions: getPermissions}
  action:
    call: {operation: revokePort, body: {port: query.port}}
    then: url('/apps', path.project, 'permissions')
