# GitHub Actions, with our Action. Copy to .github/workflows/; docs/farm/ci.md says how to get the Action.
# Once, in a clone of the repository: `bko-install credentials --no-token --no-client-cert --format github | sh`.
# The farm accepts identities and has a certificate for each daemon (docs/farm/start.md). For any other farm, add the
# inputs `cert`, `key` and `token`, as docs/farm/ci.md shows.
name: image
on:
  push:
    branches: [main]
permissions:
  contents: read
  packages: write
  # The job's identity, which limits it to the caches of this repository.
  id-token: write
jobs:
  image:
    runs-on: ubuntu-latest
    outputs:
      digest: ${{ steps.build.outputs.digest }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      - uses: docker/login-action@5e57cd118135c172c3672efd75eb46360885c0ef # v3.6.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - uses: ./.github/actions/build
        id: build
        with:
          url: ${{ vars.BUILDKIT_OPERATOR_BUILDD_URL }}
          ca: ${{ vars.BUILDKIT_OPERATOR_CA }}
          gateway-host: ${{ vars.BUILDKIT_OPERATOR_GATEWAY_HOST }}
          gateway-port: ${{ vars.BUILDKIT_OPERATOR_GATEWAY_PORT }}
          tags: ghcr.io/${{ github.repository }}:${{ github.sha }}
          push: true
