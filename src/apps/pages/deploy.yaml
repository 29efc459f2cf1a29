# What is typed gets into an address only once the check has found no credentials in it.
- path: /apps/{project}/deploy
  template: deploy.html
  reads: {app: getAppOverview, all: listCredentials}
  action:
    requires:
      name an image or a repository: (form.image or form.git or '')|trim
    call:
      operation: checkDeploy
      body:
        image: form.image|trim if form.image else none
        git: "{'url': form.git|trim, 'revision': form.revision|trim or none, 'credentialsSecret': (form.secret or '')|trim or none} if form.git else none"
    then: url('/apps', path.project, 'deploy', 'confirm', image=form.image|trim, git=form.git|trim, revision=form.revision|trim, secret=(form.secret or '')|trim, folder=(form.folder or '')|trim, settings=form.settings or '')

- path: /apps/{project}/deploy/confirm
  template: deploy-confirm.html
  reads: {app: getAppOverview}
  action:
    call:
      operation: deploy
      query: {settingsFromSource: query.settings != 'keep'}
      body:
        image: query.image
        subPath: query.folder or none
        git: "{'url': query.git, 'revision': query.revision or none, 'credentialsSecret': query.secret or none} if query.git else none"
        note: form.note or none
    then: url('/apps', path.project, 'changes', answer.handle)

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
