- path: /apps/-/open
  template: launcher.html
  reads: {openable: listOpenableApps}
