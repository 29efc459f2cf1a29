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
  reads:
    app: getAppOverview
    check:
      operation: checkDeploy
      when: query.image or query.git
      optional: true
      query: {settingsFromSource: query.settings != 'keep'}
      body:
        image: query.image or none
        subPath: query.folder or none
        git: "{'url': query.git, 'revision': query.revision or none, 'credentialsSecret': query.secret or none} if query.git else none"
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

- path: /apps/{project}/changes/{handle}
  template: change.html
  reads:
    change: getRequestState
    app: getAppOverview
    vars: {operation: listConfigVars, when: change.hasEnded}
    permissions:
      operation: getPermissions
      when: change.isEarlier and change.cause and change.cause.reason == 'RootImage'
  live: {every: 1s, until: change.hasEnded}

- path: /apps/{project}/retry
  template: retry.html
  reads: {app: getAppOverview}
  action:
    call: {operation: retry}
    then: url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/restart
  template: restart.html
  reads: {app: getAppOverview}
  action:
    call: {operation: restart}
    then: url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/rollback
  template: rollback.html
  reads:
    app: getAppOverview
    changes: {operation: checkRollback, query: [release, images]}
  action:
    requires:
      name the release to go back to: form.release
    call:
      operation: rollback
      body: {release: form.release|whole, images: query.images == 'true', config: form.config or none, note: form.note or none}
    then: url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/cancel
  template: cancel.html
  reads: {app: getAppOverview}
  action:
    # Only a call that waits learns that it came too late.
    call: {operation: cancel, query: {wait: true}}
    then: url('/apps', path.project, 'changes', query.change) if query.change else url('/apps', path.project)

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

- path: /apps/{project}/update
  template: update.html
  reads:
    app: getAppOverview
    plan: {operation: getUpdate, when: app.live}
  action:
    requires:
      a registry has not answered, so nothing was updated: not plan.images|selectattr('error')|list
      a tag has moved since this page was loaded, so nothing was updated; review the new digests and confirm again: form.digests == plan.updates|map(attribute='digest')|join(' ')
    call:
      operation: updateImages
      body:
        release: form.release|whole
        images: plan.updates
        noBackup: true if form.noBackup else false
        noRehearsal: true if form.noRehearsal else false
        note: form.note or none
    then: url('/apps', path.project, 'changes', answer.handle)
