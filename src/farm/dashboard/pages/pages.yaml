- path: /
  aside: /farm
  template: overview.html
  nav: {group: Builds, label: Overview, icon: overview, order: 10}
  reads:
    farm: getFarmOverview
    history: {operation: getFarmHistory, optional: true, once: true, when: not farm.missing}
  live: {every: 2s}

- path: /projects
  template: projects.html
  nav: {group: Builds, label: Builders, icon: projects, order: 11}
  reads:
    list: {operation: searchFarmProjects, query: [q, phase, sort, page]}
  live: {every: 10s}

- path: /projects/{key}
  template: project.html
  reads:
    it: explainFarmProject
  live: {every: 5s}

- path: /projects/{key}/log
  template: log.html
  reads:
    project: getFarmProject
    log: getFarmDaemonLog

- path: /projects/{key}/{act}
  template: act.html
  reads:
    it: explainFarmProject
  action:
    call: {operation: actOnFarmProject, body: {act: path.act, because: form.because}}

- path: /builds
  template: builds.html
  nav: {group: Builds, label: Builds, icon: builds, order: 12}
  reads:
    list:
      operation: listFarmBuilds
      # The cursor is called `page` here, since a new order forgets that.
      query:
        q: query.q
        status: query.status
        project: query.project
        commit: query.commit
        who: query.who
        hours: query.hours
        since: query.since
        until: query.until
        sort: query.sort
        after: query.page
  live: {every: 3s, until: query.page}

- path: /builds/{build}
  template: build.html
  reads:
    it: {operation: getFarmBuild, query: [page]}
    # An app's repository is `apps/app-NAME/build-ID`.
    app:
      operation: getAppOverview
      path: {project: "it.build.row.deploy.app or '-'"}
      when: it.build.row.deploy and (it.build.row.repo or '')[:9] == 'apps/app-'
      optional: true
    log:
      operation: getFarmBuildLog
      once: true
      # A first visit gets fewer lines than a window has, and so stays light.
      query:
        from: query.from
        line: query.line
        before: query.before
        step: query.step
        q: query.q
        limit: none if query.from or query.line or query.before or query.step or query.q else 500
  live: {every: 500ms, until: not it.isLive}
  follows:
    call:
      operation: followFarmBuildLog
      query: {after: last, step: query.step, q: query.q}
      # A build that ends just after its page was made still owes its last lines.
      when: (it.isLive or last) and not (query.from or query.line or query.before)
    template: lines.html
    id: line.number

- path: /builds/{build}/erase
  template: erase.html
  reads:
    it: getFarmBuild
    plan: {operation: planFarmLogErasure, optional: true}
  action:
    call: {operation: eraseFarmBuildLog, body: {because: form.because}}
