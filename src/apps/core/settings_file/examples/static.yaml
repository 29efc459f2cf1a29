app: site
build:
  stack: full
  buildpacks: [nginx]
  workspace: apps/site
  builder: shpyrd
  env:
    BP_WEB_SERVER_ROOT: dist
globals: true
