description: The namespaces of apps' controller and registry, and of what prepares the nodes
family: apps
runlevel: rc0
enabled: namespaces.create
