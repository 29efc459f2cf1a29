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
