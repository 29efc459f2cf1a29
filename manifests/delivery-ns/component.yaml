description: The namespaces of the delivery server and of its cells, all restricted
family: delivery
runlevel: rc0
enabled: namespaces.create
