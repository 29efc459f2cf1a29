# shellcheck shell=bash
# metrics-server, built from its module.

fetch() { go_tools metrics-server; }
