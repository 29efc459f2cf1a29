- path: /apps/{project}/rehearsals/{rehearsal}
  template: rehearsal.html
  reads: {report: getRehearsalReport}
  live: {every: 3s, until: "report.phase not in ['Pending', 'Running'] and not report.canAccept"}

- path: /apps/{project}/rehearsals/{rehearsal}/accept
  template: rehearsal-accept.html
  reads: {app: getAppOverview, report: getRehearsalReport}
  action:
    call: {operation: acceptRehearsal}
    then: url('/apps', path.project, 'releases', report.release)

- path: /apps/{project}/rehearsals/{rehearsal}/reject
  template: rehearsal-reject.html
  reads: {report: getRehearsalReport}
  action:
    call: {operation: cancel, query: {wait: true, release: report.release}}
    then: url('/apps', path.project, 'releases', report.release)
