- path: /apps/{project}/pipeline
  template: pipeline.html
  reads:
    app: getAppOverview
    repository: getConnection
    all: listPreviews
    vars: {operation: listPreviewVars, when: all.connected}
    data: listPreviewData
    way: getPipeline
    site: getConfig
  # Each viewer's reads ask the API server.
  live: {every: 10s}

# With `new` in the query, the app has just been created.
- path: /apps/{project}/connect
  template: connect.html
  reads: {app: getAppOverview, repository: getConnection, all: listCredentials, site: getConfig}
  action:
    call:
      operation: connect
      body:
        url: form.url|trim
        forge: form.forge or none
        token: form.token or none
        branch: (form.branch or '')|trim or none
        path: (form.folder or '')|trim or none
        watch: (form.watch or '')|lines|map('trim')|select|list
        waitForChecks: form.wait is defined
        checks: (form.checks or '')|lines|map('trim')|select|list
        previews: (form.previews is defined) if form.hasPreviews else none
        deploy: form.deploy is defined
    then: >-
      none if answer.events|selectattr('warning')|list
      else url('/apps', path.project, 'changes', answer.submitted.handle) if answer.submitted
      else url('/apps', path.project, 'pipeline')

- path: /apps/{project}/disconnect
  template: disconnect.html
  reads: {app: getAppOverview, repository: getConnection}
  action:
    call: {operation: disconnect}
    then: none if answer.events|selectattr('warning')|list else url('/apps', path.project, 'pipeline')

- path: /apps/{project}/previews/settings
  template: previews-settings.html
  reads: {all: listPreviews}
  action:
    # Switching them off changes nothing else, so that it works whatever is wrong with the settings.
    call:
      operation: setPreviews
      body:
        enabled: form.enabled is defined
        max: form.max|whole if form.enabled and form.max else none
        ttl: form.ttl|trim if form.enabled and form.ttl else none
        sleepAfter: form.sleepAfter|trim if form.enabled and form.sleepAfter else none
        access: form.access if form.enabled else none
        dataFrom: (form.dataFrom or '')|trim if form.enabled else none
    then: &back url('/apps', path.project, 'pipeline')

# The form names the commit that it has shown, so a push meanwhile is not approved with it.
- path: /apps/{project}/previews/{number}/approve
  template: preview-approve.html
  reads: {all: listPreviews}
  action:
    call: {operation: approvePreview, body: {number: path.number|whole, commit: form.commit}}
    then: *back

- path: /apps/{project}/previews/set
  template: preview-set.html
  reads: {vars: listPreviewVars}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changePreviewVars, body: {set: "{form.name|trim: form.value}"}}
    then: *back

- path: /apps/{project}/previews/unset
  template: preview-unset.html
  reads: {vars: listPreviewVars}
  action:
    call: {operation: changePreviewVars, body: {unset: [query.name]}}
    then: *back

- path: /apps/{project}/previews/data/allow
  template: preview-data-allow.html
  reads: {data: listPreviewData}
  action:
    requires:
      name the app, and give the SQL: form.parent and form.scrub
    call:
      operation: allowPreviewData
      path: {parent: form.parent|trim}
      body: {database: (form.database or '')|trim or none, into: (form.into or '')|trim or none, scrub: form.scrub}
    then: *back

- path: /apps/{project}/previews/data/{parent}/revoke
  template: preview-data-revoke.html
  reads: {data: listPreviewData}
  action:
    call: {operation: revokePreviewData}
    then: *back

- path: /apps/{project}/promote
  template: promote.html
  reads:
    app: getAppOverview
    way: getPipeline
    plan: {operation: getPromotion, query: [from], when: query.from, optional: true}
  action:
    requires:
      choose the app to promote from: query.from and form.release
    call: {operation: promote, body: {from: query.from, release: form.release|whole, note: form.note or none}}
    then: url('/apps', path.project, 'changes', answer.handle)
