description: Holds the console's writes to the namespaces of projects, and the projects that the controller of apps makes to previews
family: console
# Before the rights that it limits, and so it goes after them.
runlevel: rc1
enabled: apps.enabled
