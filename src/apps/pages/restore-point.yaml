- path: /apps/{project}/releases/{release}/restore
  template: restore-point.html
  reads: {app: getAppOverview, changes: getReleaseChanges}
  action:
    call: {operation: rollBackData, body: {config: form.config or none, note: form.note or none}}
    then: url('/apps', path.project, 'changes', answer.handle)
