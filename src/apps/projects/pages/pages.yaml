# `listProjects` and `listData` are answered from the console's watches, so no visit lists anything at the API server.
- path: /
  template: home.html
  nav: {group: Apps, label: Home, icon: overview, order: 1}
  reads:
    apps: listProjects
    openable: listOpenableApps
    controller: {operation: getControllerState, optional: true}
    failed_addons: {operation: listFailedResources, optional: true}
    safety: {operation: listData, optional: true}
    guide: {operation: getSetupGuide, optional: true}
  live: {every: 5s}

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
    permissions: {operation: getPermissions, when: app.ports}
    resources: {operation: listResources, optional: true, once: true}
    site: {operation: getConfig, when: not app.isDeployed}
  live: {every: 2s}

- path: /apps/{project}/destroy
  template: destroy.html
  reads: {app: getAppOverview, remains: getRemains}
  action:
    requires:
      that is not the app's name, so nothing was deleted: form.name|trim == path.project
    call: {operation: destroyProject, query: {deleteData: "form.data == 'on'"}}
    then: url('/apps', destroyed=path.project, data='deleted' if form.data == 'on' else 'kept')

- path: /apps/{project}/members/add
  template: member-add.html
  action:
    requires:
      choose a role: form.role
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
    trail: {operation: listProjectAudit, query: [actor, action, outcome, tokenId, after]}

# `listProjects` is answered from the console's watch, so its interval does not decide the load on the API server.
- path: /apps
  template: list.html
  nav: {group: Apps, label: Apps, icon: apps, order: 20}
  reads:
    apps: listProjects
    openable: listOpenableApps
    controller: {operation: getControllerState, optional: true}
    failed_addons: {operation: listFailedResources, optional: true}
    kept: {operation: listKeptProjects, optional: true}
  live: {every: 5s}

# No app can be named "-".
- path: /apps/-/new
  template: create.html
  reads:
    kept: {operation: getKeptProject, path: {project: query.name}, when: query.name, optional: true}
  action:
    call: {operation: createProject, body: {name: form.name|trim, inherit: form.inherit is defined, onlyNew: true}}
    then: >-
      none if answer.inherited
      else url('/apps', answer.project, 'stack', template=query.template) if query.template
      else url('/apps', answer.project, 'compose') if query.from == 'compose'
      else url('/apps', answer.project, 'deploy', from='image') if query.from == 'image'
      else url('/apps', answer.project, 'connect', new='true')

- path: /apps/{project}/quota
  template: quota.html
  reads: {app: getAppOverview, quota: getQuota}

- path: /apps/{project}/quota/set
  template: quota-set.html
  reads: {quota: getQuota}
  action:
    requires:
      choose a resource, and give its limit: form.resource and (form.limit or '')|trim
    call:
      operation: changeQuota
      body: {set: "{(form.other or '')|trim or form.resource: form.limit|trim}"}
    then: url('/apps', path.project, 'quota')

- path: /apps/{project}/quota/unset
  template: quota-unset.html
  reads: {quota: getQuota}
  action:
    call: {operation: changeQuota, body: {unset: [query.resource]}}
    then: url('/apps', path.project, 'quota')

- path: /apps/{project}/quota/reset
  template: quota-reset.html
  reads: {quota: getQuota}
  action:
    call: {operation: resetQuota}
    then: url('/apps', path.project, 'quota')

- path: /apps/{project}/permissions
  template: permissions.html
  reads: {app: getAppOverview, permissions: getPermissions}

# Overview shows how a deploy that needed root continues.
- path: /apps/{project}/permissions/root
  template: root.html
  reads: {app: getAppOverview, permissions: getPermissions}
  action:
    call: {operation: allowRoot, body: {allowed: form.allowed == 'true'}}
    then: >-
      url('/apps', path.project) if form.allowed == 'true' and (app.cause or answer.effect == 'deployResumes')
      else url('/apps', path.project, 'permissions', effect=answer.effect)
