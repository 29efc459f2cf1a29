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
    then: &data url('/apps', path.project, 'data', path.kind, path.name)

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
    then: *data

- path: /apps/{project}/data/{kind}/{name}/accept-empty
  template: data-accept.html
  reads: {safety: listProjectData}
  action:
    requires:
      that is not its name, so nothing was changed: form.name|trim == path.name
    call: {operation: acceptEmpty}
    then: url('/apps', path.project)
