# All viewers of an app share what `getAppOverview`, `getRequestState` and `getBuildTimeline` read, so an interval here
# does not decide the load on the API server.
- path: /apps/-/kept/{project}/delete
  template: kept-delete.html
  reads: {kept: getKeptProject}
  action:
    requires:
      that is not the app's name, so nothing was deleted: form.name|trim == path.project
    call: {operation: deleteKeptProject}
    then: url('/apps', destroyed=path.project, data='deleted')

- path: /apps/{project}
  template: overview.html
  reads:
    controller: {operation: getControllerState, optional: true}
    app: getAppOverview
    resources: {operation: listResources, optional: true, once: true}
    site: {operation: getConfig, when: not app.isDeployed}
  live: {every: 2s}

- path: /apps/{project}/releases
  template: releases.html
  reads: {app: getAppOverview}
  live: {every: 3s}

- path: /apps/{project}/releases/{release}
  template: release.html
  reads:
    app: getAppOverview
    changes: getReleaseChanges
    report:
      operation: getRehearsalReport
      when: app.rehearsals|selectattr('release', 'eq', changes.to.number)|list
      path: {rehearsal: "(app.rehearsals|selectattr('release', 'eq', changes.to.number)|first).number"}
  live: {every: 3s, until: "changes.to.phase not in ['Pending', 'Phase', 'RollingOut']"}

- path: /apps/{project}/builds
  template: builds.html
  reads: {app: getAppOverview}
  live: {every: 3s}

- path: /apps/{project}/builds/{build}
  template: build.html
  reads:
    build: getBuildTimeline
    log: {operation: getBuildLines, optional: true, once: true}
  live: {every: 1s, until: build.hasEnded}
  follows:
    # A build may end between the page and its stream, which still has to bring the last lines.
    call:
      operation: getBuildLines
      when: not build.hasEnded or (last is defined and last is not none)
      query: {follow: true, after: last}
    template: lines.html
    id: line.line.id

- path: /apps/{project}/logs
  template: logs.html
  reads:
    app: getAppOverview
    log: {operation: searchLogs, query: [of, q], when: not (query.since or query.until), optional: true, once: true}
    stored:
      operation: searchStoredLogs
      query: [of, q, since, until]
      when: query.since or query.until
      optional: true
      once: true
  live: {every: 5s}
  follows:
    call:
      operation: searchLogs
      when: not (query.since or query.until)
      query: {follow: true, after: last, of: query.of, q: query.q}
    template: lines.html
    id: line.line.id

- path: /apps/{project}/drains
  template: drains.html
  reads: {app: getAppOverview, all: listDrains}
  # Each viewer's `listDrains` asks the API server.
  live: {every: 15s, until: not all.drains}

- path: /apps/{project}/drains/add
  template: drain-add.html
  reads: {app: getAppOverview}
  action:
    requires:
      give the header a value, or leave its name out: form.value or not (form.header or '')|trim
    call:
      operation: addDrain
      body:
        url: form.url|trim
        name: (form.name or '')|trim or none
        format: form.format or none
        headers: "{(form.header or '')|trim or 'Authorization': form.value} if form.value else {}"
    then: url('/apps', path.project, 'drains')

- path: /apps/{project}/drains/{drain}/remove
  template: drain-remove.html
  reads: {app: getAppOverview}
  action:
    call: {operation: removeDrain}
    then: url('/apps', path.project, 'drains')

- path: /apps/{project}/changes/{handle}
  template: change.html
  reads: {change: getRequestState, app: getAppOverview, vars: {operation: listConfigVars, when: change.hasEnded}}
  live: {every: 1s, until: change.hasEnded}

- path: /apps/{project}/redeploy
  template: redeploy.html
  reads: {app: getAppOverview}
  action:
    call: {operation: redeploy, body: {rebuild: form.rebuild == 'true'}}
    then: &follow url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/restart
  template: restart.html
  reads: {app: getAppOverview}
  action:
    call: {operation: restart}
    then: *follow

- path: /apps/{project}/rollback
  template: rollback.html
  reads:
    app: getAppOverview
    changes: {operation: checkRollback, query: [release]}
  action:
    requires:
      name the release to go back to: form.release
    call: {operation: rollback, body: {release: form.release|whole, config: form.config or none, note: form.note or none}}
    then: *follow

- path: /apps/{project}/scale
  template: scale.html
  reads: {app: getAppOverview}
  action:
    requires:
      name a process type and a number of instances: query.process and query.count
    call: {operation: scale, body: {processes: "{query.process: query.count|whole}"}}
    then: *follow

- path: /apps/{project}/cancel
  template: cancel.html
  reads: {app: getAppOverview}
  action:
    # Only a call that waits learns that it came too late.
    call: {operation: cancel, query: {wait: true}}
    then: url('/apps', path.project, 'changes', query.change) if query.change else url('/apps', path.project)

- path: /apps/{project}/maintenance
  template: maintenance.html
  reads: {app: getAppOverview}
  action:
    call: {operation: setMaintenance, body: {enabled: form.enabled == 'true'}}
    then: url('/apps', path.project)

- path: /apps/{project}/destroy
  template: destroy.html
  reads: {app: getAppOverview, remains: getRemains}
  action:
    requires:
      that is not the app's name, so nothing was deleted: form.name|trim == path.project
    call: {operation: destroyProject, query: {deleteData: "form.data == 'on'"}}
    then: url('/apps', destroyed=path.project, data='deleted' if form.data == 'on' else 'kept')

- path: /apps/{project}/config
  template: config.html
  reads: {app: getAppOverview, vars: listConfigVars}

- path: /apps/{project}/config/set
  template: config-set.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changeConfigVars, body: {set: "{form.name|trim: form.value}"}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')

- path: /apps/{project}/config/unset
  template: config-unset.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    call: {operation: changeConfigVars, body: {unset: [query.name]}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')

- path: /apps/{project}/resources
  template: resources.html
  reads:
    app: getAppOverview
    resources: listResources
    controller: {operation: getControllerState, optional: true}
  live: {every: 5s, until: "not resources|rejectattr('phase', 'eq', 'Ready')|list"}

- path: /apps/{project}/resources/new
  template: resource-new.html
  reads:
    sizes: listSizes
    safety: {operation: listData, optional: true}
  action:
    call:
      operation: createResource
      body:
        kind: form.kind
        name: form.name|trim
        spec:
          size: (form.size or '')|trim or none
          storage: (form.storage or '')|trim or none
          persistent: true if form.persistent else none
          browsers: true if form.browsers else none
          maxBytes: form.quota|whole * 1073741824 if form.quota else none
    then: &resource url('/apps', path.project, 'resources', answer.kind, answer.name)

- path: /apps/{project}/resources/{kind}/{name}
  template: resource.html
  reads:
    controller: {operation: getControllerState, optional: true}
    resource: getResource
    disk: {operation: getDiskUse, optional: true}
  live: {every: 5s}

- path: /apps/{project}/resources/{kind}/{name}/attach
  template: resource-attach.html
  reads: {app: getAppOverview, resource: getResource}
  action:
    call:
      operation: attach
      body: {kind: resource.kind, name: resource.name, prefix: form.prefix|trim or none, replace: (form.replace or '')|trim or none}
    then: &bound url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'resources')

- path: /apps/{project}/resources/{kind}/{name}/detach
  template: resource-detach.html
  reads: {app: getAppOverview}
  action:
    call: {operation: detach}
    then: *bound

- path: /apps/{project}/resources/{kind}/{name}/backup
  template: resource-backup.html
  reads: {resource: getResource}
  action:
    call: {operation: backUpDatabase}
    then: url('/apps', path.project, 'resources', path.kind, path.name)

- path: /apps/{project}/resources/{kind}/{name}/restore
  template: resource-restore.html
  reads: {resource: getResource}
  action:
    call: {operation: restoreDatabase, body: {as: form.new|trim, backup: query.backup or none, to: (form.to or '')|trim or none}}
    then: *resource

- path: /apps/{project}/resources/{kind}/{name}/delete
  template: resource-delete.html
  reads: {resource: getResource}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.name
    call: {operation: deleteResource, query: {deleteData: "form.data == 'on'"}}
    then: url('/apps', path.project, 'resources')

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
    members: {operation: listMembers, query: {limit: 1000, after: query.after}, optional: true}

- path: /apps/{project}/access/{access}
  template: access-set.html
  reads: {app: getAppOverview}
  action:
    call: {operation: setAccess, query: {wait: true}, body: {access: path.access}}
    then: url('/apps', path.project, 'access')

- path: /apps/{project}/members/add
  template: member-add.html
  action:
    call:
      operation: addMember
      body:
        role: form.role
        email: form.who|trim if '@' in form.who else none
        team: form.who|trim if '@' not in form.who else none
    then: url('/apps', path.project, 'access')

- path: /apps/{project}/members/{grant}/remove
  template: member-remove.html
  reads:
    members: {operation: listMembers, query: {limit: 1000, after: query.after}}
  action:
    call: {operation: removeMember}
    then: url('/apps', path.project, 'access')

- path: /apps/{project}/audit
  template: audit.html
  reads:
    app: getAppOverview
    trail: {operation: listProjectAudit, query: [actor, action, outcome, after]}

- path: /apps/{project}/metrics
  template: metrics.html
  reads:
    app: getAppOverview
    metrics: {operation: getAppMetrics, query: [range, by, mode], optional: true}
  live: {every: 30s}

# The first read is made only to be refused. It says who may see the page, which also stands while the second fails.
- path: /capacity
  template: capacity.html
  nav: {group: Platform, label: Capacity, icon: scale, order: 46}
  reads:
    allowed: {operation: getCapacity, when: "not may('getCapacity')"}
    capacity: {operation: getCapacity, optional: true}
    usage: {operation: getClusterUsage, optional: true}
  live: {every: 30s}
