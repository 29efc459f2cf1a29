description: The Cells of delivery.cells
family: delivery
# After the server: a GitOps tool waits for each level, and only the server makes a Cell ready.
runlevel: rc4
