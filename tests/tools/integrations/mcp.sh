# shellcheck shell=bash
# Read by install.sh: the Model Context Protocol's own client from npm, as tests/tools/mcp pins it.

fetch() { npm_packages tools/mcp; }
