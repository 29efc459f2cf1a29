apiVersion: v2
name: buildkit-operator
description: Stands for the reference's chart in tests; the names, labels and values are its own, and our executable plays its programs.
version: 0.21.0
appVersion: 0.21.0
