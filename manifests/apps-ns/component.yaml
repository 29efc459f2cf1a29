description: The namespaces of the apps controller, the registry and the node agents
family: apps
runlevel: rc0
enabled: namespaces.create
