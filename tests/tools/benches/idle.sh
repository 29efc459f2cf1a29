#!/bin/sh
# The bench runs on the k3s node.
exec "$(dirname "$0")/../k3s.sh"
