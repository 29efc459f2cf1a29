description: The custom resources of delivery
family: delivery
runlevel: rc0
