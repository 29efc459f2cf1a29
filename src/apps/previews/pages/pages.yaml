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
    then: url('/apps', path.project, 'pipeline')

# The form names the commit that it has shown, so a push meanwhile is not approved with it.
- path: /apps/{project}/previews/{number}/approve
  template: preview-approve.html
  reads: {all: listPreviews}
  action:
    call: {operation: approvePreview, body: {number: path.number|whole, commit: form.commit}}
    then: url('/apps', path.project, 'pipeline')

- path: /apps/{project}/previews/set
  template: preview-set.html
  reads: {vars: listPreviewVars}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changePreviewVars, body: {set: "{form.name|trim: form.value}"}}
    then: url('/apps', path.project, 'pipeline')

- path: /apps/{project}/previews/unset
  template: preview-unset.html
  reads: {vars: listPreviewVars}
  action:
    call: {operation: changePreviewVars, body: {unset: [query.name]}}
    then: url('/apps', path.project, 'pipeline')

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
    then: url('/apps', path.project, 'pipeline')

- path: /apps/{project}/previews/data/{parent}/revoke
  template: preview-data-revoke.html
  reads: {data: listPreviewData}
  action:
    call: {operation: revokePreviewData}
    then: url('/apps', path.project, 'pipeline')
