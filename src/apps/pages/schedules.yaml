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
