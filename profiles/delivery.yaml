description: Delivery of data packages alone, without the build farm
extends: default
values:
  farm:
    enabled: false
  delivery:
    enabled: true
