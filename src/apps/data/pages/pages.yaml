# `listData` is answered from the console's watches.
- path: /data
  template: safety.html
  reads: {safety: listData}
  live: {every: 10s}

- path: /apps/{project}/data/{kind}/{name}
  template: data.html
  reads: {data: getData}
  live: {every: 5s}

- path: /apps/{project}/data/{kind}/{name}/backup
  template: data-backup.html
  reads: {data: getData}
  action:
    call: {operation: backUpData}
    then: url('/apps', path.project, 'data', path.kind, path.name)

- path: /apps/{project}/data/{kind}/{name}/restore
  template: data-restore.html
  reads: {data: getData}
  action:
    call: {operation: restoreData, body: {as: form.new|trim, backup: query.backup or none}}
    then: url('/apps', path.project, 'data', answer.kind, answer.name)

# A choice that is not changed is not sent, so that `shpyrd.yaml` goes on deciding it.
- path: /apps/{project}/data/{kind}/{name}/settings
  template: data-settings.html
  reads: {data: getData}
  action:
    call:
      operation: changeDataBackups
      body:
        enabled: none if form.taken == 'same' else form.taken == 'schedule'
        schedule: (form.schedule or '')|trim
        retention: (form.retention or '')|trim
    then: url('/apps', path.project, 'data', path.kind, path.name)

- path: /apps/{project}/data/{kind}/{name}/accept-empty
  template: data-accept.html
  reads: {safety: listProjectData}
  action:
    requires:
      that is not its name, so nothing was changed: form.name|trim == path.name
    call: {operation: acceptEmpty}
    then: url('/apps', path.project)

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
    then: url('/apps', path.project, 'resources', answer.kind, answer.name)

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
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'resources')

- path: /apps/{project}/resources/{kind}/{name}/detach
  template: resource-detach.html
  reads: {app: getAppOverview}
  action:
    call: {operation: detach}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'resources')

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
    then: url('/apps', path.project, 'resources', answer.kind, answer.name)

- path: /apps/{project}/resources/{kind}/{name}/delete
  template: resource-delete.html
  reads: {resource: getResource}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.name
    call: {operation: deleteResource, query: {deleteData: "form.data == 'on'"}}
    then: url('/apps', path.project, 'resources')

- path: /apps/{project}/releases/{release}/restore
  template: restore-point.html
  reads: {app: getAppOverview, changes: getReleaseChanges}
  action:
    call: {operation: rollBackData, body: {config: form.config or none, note: form.note or none}}
    then: url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/volumes/new
  template: volume-new.html
  reads:
    safety: {operation: listData, optional: true}
  action:
    call:
      operation: createVolume
      query: {wait: true}
      body:
        name: form.name|trim
        size: form.size|trim
        storageClass: (form.storageClass or '')|trim or none
        shared: form.shared == 'on'
    then: url('/apps', path.project, 'settings')

- path: /apps/{project}/volumes/{volume}/grow
  template: volume-grow.html
  reads: {volumes: listVolumes}
  action:
    call: {operation: resizeVolume, query: {wait: true}, body: {size: form.size|trim}}
    then: url('/apps', path.project, 'settings')

- path: /apps/{project}/volumes/{volume}/mount
  template: volume-mount.html
  reads: {app: getAppOverview, settings: getAppSettings, volumes: listVolumes}
  action:
    requires:
      choose a process type: form.process
    call:
      operation: changeProcess
      path: {process: form.process}
      body: {mount: {name: path.volume, path: form.path}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

- path: /apps/{project}/processes/{process}/volumes/{volume}/unmount
  template: volume-unmount.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: changeProcess, body: {unmount: path.volume}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

- path: /apps/{project}/volumes/{volume}/delete
  template: volume-delete.html
  reads: {volumes: listVolumes}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.volume
    call: {operation: deleteVolume}
    then: url('/apps', path.project, 'settings')
