# Before you install this, render Kata's chart into the folder nodes. See docs/operate/kata.md.
description: The build farm, with each untrusted build in a virtual machine of Kata Containers
extends: default
values:
  forks:
    sandbox:
      runtimeClass: kata-clh
components:
  - name: kata
    path: ./nodes
    # The nodes are ready before the farm's server starts, in rc3.
    runlevel: rc2
    values:
      vcpus: 4
      memoryMi: 4096
      image: {type: image, default: "docker.io/library/busybox:1.37"}
