# GitHub Actions, with curl and docker buildx alone. Copy to .github/workflows/,
# and build-curl.sh to ci/.
# Once: `bko-install credentials --format github | sh` in a clone of the repository.
name: image
on:
  push:
    branches: [main]
permissions:
  contents: read
  packages: write
  # The job's identity. A token is shown before it: for a farm that takes identities
  # (docs/farm/identity.md), leave the secret BUILDKIT_OPERATOR_TOKEN out, or delete it.
  id-token: write
jobs:
  image:
    runs-on: ubuntu-latest
    env:
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      - uses: docker/login-action@5e57cd118135c172c3672efd75eb46360885c0ef # v3.6.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - name: Build
        env:
          BUILDKIT_OPERATOR_BUILDD_URL: ${{ vars.BUILDKIT_OPERATOR_BUILDD_URL }}
          BUILDKIT_OPERATOR_CA: ${{ vars.BUILDKIT_OPERATOR_CA }}
          BUILDKIT_OPERATOR_CERT: ${{ vars.BUILDKIT_OPERATOR_CERT }}
          BUILDKIT_OPERATOR_KEY: ${{ secrets.BUILDKIT_OPERATOR_KEY }}
          BUILDKIT_OPERATOR_TOKEN: ${{ secrets.BUILDKIT_OPERATOR_TOKEN }}
          BUILDKIT_OPERATOR_REPO: github.com/${{ github.repository }}
        run: |
          image=$(printf %s "$IMAGE:$GITHUB_SHA" | tr '[:upper:]' '[:lower:]')
          sh ci/build-curl.sh --push --tag "$image" .
