- path: /apps/{project}/scale
  template: scale.html
  reads: {app: getAppOverview}
  action:
    requires:
      name a process type and a number of instances: query.process and query.count
    call: {operation: scale, body: {processes: "{query.process: query.count|whole}"}}
    then: url('/apps', path.project, 'changes', answer.handle)

- path: /apps/{project}/schedules/{process}/run
  template: schedule-run.html
  reads: {app: getAppOverview}
  action:
    call: {operation: startRun}
    then: url('/apps', path.project)

- path: /apps/{project}/schedules/{process}/stop
  template: schedule-stop.html
  reads: {app: getAppOverview}
  action:
    call: {operation: stopRun}
    then: url('/apps', path.project)

- path: /apps/{project}/schedules/{process}/pause
  template: schedule-pause.html
  reads: {app: getAppOverview}
  action:
    call: {operation: pauseSchedule}
    then: url('/apps', path.project)

- path: /apps/{project}/schedules/{process}/resume
  template: schedule-resume.html
  reads: {app: getAppOverview}
  action:
    call: {operation: resumeSchedule}
    then: url('/apps', path.project)

- path: /apps/{project}/terminal
  template: terminal.html
  reads:
    app: getAppOverview
    resources: {operation: listResources, optional: true}
  terminal: {operation: openShell}
