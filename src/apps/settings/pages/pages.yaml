- path: /apps/{project}/config
  template: config.html
  reads: {app: getAppOverview, vars: listConfigVars}

- path: /apps/{project}/config/set
  template: config-set.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changeConfigVars, body: {set: "{form.name|trim: form.value}"}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')

- path: /apps/{project}/config/unset
  template: config-unset.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    call: {operation: changeConfigVars, body: {unset: [query.name]}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')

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
      give a name and a command: (form.name or '')|trim and ((form.command or '')|trim or (form.image or '')|trim)
      the app has a process type of this name already: not settings.processes|selectattr('name', 'eq', (form.name or '')|trim)|list
    call:
      operation: changeProcess
      path: {process: form.name|trim}
      body:
        image: (form.image or '')|trim or none
        imageOf: none if (form.image or '')|trim else form.imageOf or none
        command: form.command
        size: form.size
        schedule: form.schedule
        timeZone: form.timeZone
        timeout: form.runTimeout
        stopTimeout: form.stopTimeout
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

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
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

- path: /apps/{project}/processes/{process}/reset
  template: process-reset.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: resetProcess}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'settings')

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
    then: url('/apps', path.project, 'settings')

- path: /apps/{project}/settings/allow
  template: settings-allow.html
  reads: {settings: getAppSettings}
  action:
    call:
      operation: changeAppSettings
      body:
        allow: (form.allow or '')|replace(',', ' ')|split|list
    then: url('/apps', path.project, 'settings')

- path: /apps/{project}/env/set
  template: env-set.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    requires:
      give a name and a value: form.name and form.value is defined
    call: {operation: changeEnv, body: {set: "{form.name|trim: form.value}", forBuild: query.of == 'build'}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed and not (query.of == 'build' and (app.image or app.isImageless)) else url('/apps', path.project, 'settings')

- path: /apps/{project}/env/unset
  template: env-unset.html
  reads: {app: getAppOverview, settings: getAppSettings}
  action:
    call: {operation: changeEnv, body: {unset: [query.name], forBuild: query.of == 'build'}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed and not (query.of == 'build' and (app.image or app.isImageless)) else url('/apps', path.project, 'settings')

- path: /apps/{project}/config/paste
  template: config-paste.html
  reads: {app: getAppOverview, vars: listConfigVars}
  action:
    call: {operation: importConfigVars, body: {dotenv: form.dotenv}}
    then: url('/apps', path.project, 'changes', answer.handle) if app.isDeployed else url('/apps', path.project, 'config')
