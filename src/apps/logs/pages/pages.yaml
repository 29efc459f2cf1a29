- path: /apps/{project}/logs
  template: logs.html
  reads:
    app: getAppOverview
    log:
      operation: searchLogs
      query: [of, q, context]
      when: not (query.since or query.until)
      optional: true
      once: true
    stored:
      operation: searchStoredLogs
      query: [of, q, context, since, until]
      when: query.since or query.until
      optional: true
      once: true
  live: {every: 5s}
  follows:
    call:
      operation: searchLogs
      when: not (query.since or query.until)
      query: {follow: true, after: last, of: query.of, q: query.q, context: query.context}
    template: lines.html
    id: line.line.id

- path: /apps/{project}/drains
  template: drains.html
  reads: {app: getAppOverview, all: listDrains}
  # Each viewer's `listDrains` asks the API server.
  live: {every: 15s, until: not all.drains}

- path: /apps/{project}/drains/add
  template: drain-add.html
  reads: {app: getAppOverview}
  action:
    requires:
      give the header a value, or leave its name out: form.value or not (form.header or '')|trim
    call:
      operation: addDrain
      body:
        url: form.url|trim
        name: (form.name or '')|trim or none
        format: form.format or none
        headers: "{(form.header or '')|trim or 'Authorization': form.value} if form.value else {}"
    then: url('/apps', path.project, 'drains')

- path: /apps/{project}/drains/{drain}/remove
  template: drain-remove.html
  reads: {app: getAppOverview}
  action:
    call: {operation: removeDrain}
    then: url('/apps', path.project, 'drains')
