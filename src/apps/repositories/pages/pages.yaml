- path: /apps/{project}/credentials
  template: credentials.html
  reads: {app: getAppOverview, all: listCredentials}

# With `deploy` in the query it leads back to that form. An address that was accepted holds no credentials.
- path: /apps/{project}/credentials/set
  template: credential-set.html
  reads: {app: getAppOverview}
  action:
    call:
      operation: setCredential
      body:
        kind: form.kind
        address: form.address|trim
        username: (form.username or '')|trim or none
        token: form.token
    then: >-
      url('/apps', path.project, 'credentials') if not query.deploy
      else url('/apps', path.project, 'deploy', git=form.address|trim) if form.kind == 'git'
      else url('/apps', path.project, 'deploy', from='image')

- path: /apps/{project}/credentials/{kind}/{host}/remove
  template: credential-remove.html
  reads: {app: getAppOverview}
  action:
    call: {operation: removeCredential}
    then: url('/apps', path.project, 'credentials')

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
      url('/apps', path.project, 'changes', answer.submitted.handle) if answer.submitted
      else url('/apps', path.project, 'pipeline')

- path: /apps/{project}/disconnect
  template: disconnect.html
  reads: {app: getAppOverview, repository: getConnection}
  action:
    call: {operation: disconnect}
    then: url('/apps', path.project, 'pipeline')
