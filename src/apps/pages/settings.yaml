- path: /apps/{project}/settings
  template: settings.html
  reads:
    app: getAppOverview
    settings: getAppSettings
    volumes: listVolumes
    measured: {operation: listVolumeUse, optional: true}

- path: /apps/{project}/processes/-/new
  template: process-new.html
  reads: {app: getAppOverview, settings: getAppSettings, sizes: listSizes}
  action:
    requires:
      give a name and a command: (form.name or '')|trim and (form.command or '')|trim
      the app has a process type of this name already: not settings.processes|selectattr('name', 'eq', (form.name or '')|trim)|list
    call:
      operation: changeProcess
      path: {process: form.name|trim}
      body:
        command: form.command
        size: form.size
        schedule: form.schedule
        timeZone: form.timeZone
        timeout: form.runTimeout
        stopTimeout: form.stopTimeout
    then: &follow url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

# A field that the form of this type lacks is undefined, so its setting stays.
- path: /apps/{project}/processes/{process}
  template: process.html
  reads: {app: getAppOverview, settings: getAppSettings, sizes: listSizes}
  action:
    call:
      operation: changeProcess
      body:
        command: form.command
        size: form.size
        schedule: form.schedule
        timeZone: form.timeZone
        timeout: form.runTimeout
        stopTimeout: form.stopTimeout
        port: (form.port|whole or 0) if form.port is defined else none
        protocol: form.protocol
        healthCheck:
          path: form.checkPath
          host: form.checkHost
          command: form.checkCommand
          tcp: form.tcp == 'on'
          disabled: form.unchecked == 'on'
          interval: form.interval
          timeout: form.timeout
          gracePeriod: form.gracePeriod
          shutdownDelay: form.shutdownDelay
        autoscale: {min: (form.min or '')|whole, max: (form.max or '')|whole, cpuPercent: (form.cpuPercent or '')|whole}
        sleepAfter: form.sleepAfter
        resuming: form.resuming if (form.sleepAfter or '')|trim else none
    then: *follow

- path: /apps/{project}/processes/{process}/reset
  template: process-reset.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: resetProcess}
    then: *follow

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
    then: &settings url('/apps', path.project, 'settings')

- path: /apps/{project}/volumes/{volume}/grow
  template: volume-grow.html
  reads: {volumes: listVolumes}
  action:
    call: {operation: resizeVolume, query: {wait: true}, body: {size: form.size|trim}}
    then: *settings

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
    then: *follow

- path: /apps/{project}/processes/{process}/volumes/{volume}/unmount
  template: volume-unmount.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: changeProcess, body: {unmount: path.volume}}
    then: *follow

- path: /apps/{project}/volumes/{volume}/delete
  template: volume-delete.html
  reads: {volumes: listVolumes}
  action:
    requires:
      that is not its name, so nothing was deleted: form.name|trim == path.volume
    call: {operation: deleteVolume}
    then: *settings

# Only a source is built, so only there is a change to follow.
- path: /apps/{project}/settings/build
  template: settings-build.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body:
        build:
          strategy: form.strategy
          dockerfile: form.dockerfile
          target: form.target
          builder: form.builder
          buildpacks: (form.buildpacks or '')|replace(',', ' ')|split|list
          secrets: (form.secrets or '')|replace(',', ' ')|split|list
          arch: form.arch
          timeout: form.timeout
          root: form.root == 'always' if form.root else none
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed and not (app.image or app.isImageless) else url('/apps', path.project, 'settings')

- path: /apps/{project}/settings/rollout
  template: settings-rollout.html
  reads: {settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body: {rollout: {onFailure: form.onFailure, deadline: form.deadline, watch: form.watch}}
    then: *settings

- path: /apps/{project}/settings/allow
  template: settings-allow.html
  reads: {settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body:
        allow: (form.allow or '')|replace(',', ' ')|split|list
    then: *settings

- path: /apps/{project}/settings/edge
  template: settings-edge.html
  reads: {settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body:
        edge:
          affinity: form.affinity == 'on'
          redirect: form.redirect or none
          compress: form.compress == 'on'
          hsts: form.hsts in ['hosts', 'subdomains']
          hstsSubdomains: form.hsts == 'subdomains'
          cdn: form.cdn == 'on'
          requestHeaders: form.requestHeaders == 'always' if form.requestHeaders else none
    then: *settings

- path: /apps/{project}/env/set
  template: env-set.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changeEnv, body: {set: "{form.name|trim: form.value}", forBuild: query.of == 'build'}}
    then: &variable url('/apps', path.project, 'changes', answer.handle) if app.isDeployed and not (query.of == 'build' and (app.image or app.isImageless)) else url('/apps', path.project, 'settings')

- path: /apps/{project}/env/unset
  template: env-unset.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: changeEnv, body: {unset: [query.name], forBuild: query.of == 'build'}}
    then: *variable

# Warnings keep the browser here, so that they are read.
- path: /apps/{project}/config/paste
  template: config-paste.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    call: {operation: importConfigVars, body: {dotenv: form.dotenv}}
    then: none if answer.warnings else url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')
