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
    call: {operation: createProject, body: {name: form.name|trim, inherit: form.inherit is defined}}
    then: >-
      none if answer.inherited or answer.events|selectattr('warning')|list
      else url('/apps', answer.project, 'stack', template=query.template) if query.template
      else url('/apps', answer.project, 'compose') if query.from == 'compose'
      else url('/apps', answer.project, 'deploy', from='image') if query.from == 'image'
      else url('/apps', answer.project, 'connect', new='true') if answer.isNew
      else url('/apps', answer.project)
