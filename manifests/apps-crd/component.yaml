description: The custom resources of apps
family: apps
runlevel: rc0
