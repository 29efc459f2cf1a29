# `listData` is answered from the console's watches.
- path: /data
  template: safety.html
  nav: {group: Apps, label: Backup status, icon: download, order: 21}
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
  reads:
    plan: {operation: checkRestore, query: {backup: query.backup or none}}
  action:
    call:
      operation: restoreData
      body:
        as: form.new|trim
        backup: query.backup or none
        storage: (form.storage or '')|trim or none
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
    resources: {operation: listResources, optional: true, when: resource and not resource.attached}
    disk: {operation: getDiskUse, optional: true}
  live: {every: 5s}

- path: /apps/{project}/resources/{kind}/{name}/attach
  template: resource-attach.html
  reads: {app: getAppOverview, resource: getResource, resources: listResources}
  action:
    call:
      operation: attach
      body: {kind: resource.kind, name: resource.name, prefix: form.prefix|trim or none}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'resources')

- path: /apps/{project}/resources/{kind}/{name}/switch
  template: resource-switch.html
  reads: {app: getAppOverview, resource: getResource, resources: listResources}
  action:
    requires:
      choose the add-on to replace: form.replace
    call:
      operation: attach
      body: {kind: resource.kind, name: resource.name, replace: form.replace}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'resources')

# An empty text brings back the default. An unchanged size or disk is not sent, since that would try it again.
- path: /apps/{project}/resources/{kind}/{name}/change
  template: resource-change.html
  reads: {resource: getResource, sizes: listSizes}
  action:
    call:
      operation: updateResource
      body:
        url: (form.url or '')|trim or none
        spec:
          size: form.size if 'size' in form and form.size != (resource.spec.size or '') else none
          storage: (form.storage|trim or none) if form.storage and form.storage != resource.spec.storage else none
          instances: form.instances|whole if form.instances and form.instances|whole != (resource.spec.instances or 1) else none
          extensions: (form.extensions|replace(',', ' ')|split|list or '') if 'extensions' in form else none
          version: form.engineVersion|trim if 'engineVersion' in form else none
          maxBytes: (form.maxBytes|whole * 1073741824 or '') if form.maxBytes else none
          retentionDays: (form.retentionDays|whole if form.retentionDays else '') if 'retentionDays' in form else none
          browsers: (true if form.browsers else '') if 'origins' in form else none
          origins: ((form.origins|split|list or '') if form.browsers else '') if 'origins' in form else none
    then: url('/apps', path.project, 'resources', path.kind, path.name)

- path: /apps/{project}/resources/{kind}/{name}/backup-settings
  template: resource-backup-settings.html
  reads: {resource: getResource}
  action:
    call:
      operation: updateResource
      body:
        backupUrl: (form.backupUrl or '')|trim or none
        backupCa: (form.backupCa or '')|trim or none
        spec:
          backups:
            schedule: (form.schedule or '')|trim
            retention: (form.retention or '')|trim
            diskSpace: (form.diskSpace or '')|trim
    then: url('/apps', path.project, 'resources', path.kind, path.name)

- path: /apps/{project}/resources/{kind}/{name}/upgrade
  template: resource-upgrade.html
  reads: {resource: getResource}
  action:
    requires:
      that is not its name, so nothing was changed: query.step not in ['revert', 'delete'] or (form.name or '')|trim == path.name
    call:
      operation: upgradeDatabase
      body:
        version: none if query.step in ['cancel', 'delete'] else (form.major or '')|trim
        revert: query.step == 'revert'
        deleteKept: query.step == 'delete'
        cancel: query.step == 'cancel'
    then: url('/apps', path.project, 'resources', path.kind, path.name)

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
  template: data-restore.html
  reads:
    plan: {operation: checkRestore, query: {backup: query.backup or none}}
  action:
    call:
      operation: restoreDatabase
      body:
        as: form.new|trim
        backup: query.backup or none
        to: (form.to or '')|trim or none
        storage: (form.storage or '')|trim or none
        version: (form.major or '')|trim or none
        extensions: (form.extensions or '')|replace(',', ' ')|split|list or none
    then: url('/apps', path.project, 'resources', answer.kind, answer.name)

- path: /apps/{project}/resources/{kind}/{name}/delete
  template: data-delete.html
  reads:
    choices: {operation: checkDeletion, optional: true}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.name
    call: {operation: deleteResource, query: {deleteData: "form.data == 'on'"}}

- path: /apps/{project}/deleted-data
  template: deleted-data.html
  reads:
    deleted: {operation: listDeletedData, query: {refresh: true}}

- path: /apps/{project}/releases/{release}/restore
  template: restore-point.html
  reads:
    app: getAppOverview
    changes: getReleaseChanges
    review: {operation: checkRollback, query: {dataBefore: path.release|whole}, optional: true}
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

- path: /apps/{project}/volumes/{volume}/switch
  template: volume-switch.html
  reads:
    app: getAppOverview
    settings: getAppSettings
    data: {operation: getData, path: {kind: "'Volume'", name: path.volume}}
  action:
    call: {operation: switchVolume, body: {replace: form.replace or none}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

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
  template: data-delete.html
  reads:
    choices: {operation: checkDeletion, path: {kind: "'Volume'", name: path.volume}, optional: true}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.volume
    call: {operation: deleteVolume, query: {deleteData: "form.data == 'on'"}}
