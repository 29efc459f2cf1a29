- path: /apps/{project}/terminal
  template: terminal.html
  reads:
    app: getAppOverview
    resources: {operation: listResources, optional: true}
  terminal: {operation: openShell}
