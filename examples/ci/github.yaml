# GitHub Actions, with the executable. Copy to .github/workflows/.
# Once: `bko-install credentials --format github | sh` in a clone of the repository,
# and a variable BKO_INSTALL_URL: where you keep the executable.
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
    outputs:
      digest: ${{ steps.build.outputs.digest }}
    env:
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
      - uses: docker/login-action@5e57cd118135c172c3672efd75eb46360885c0ef # v3.6.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ secrets.GITHUB_TOKEN }}
      - name: Install bko-install
        env:
          BKO_INSTALL_URL: ${{ vars.BKO_INSTALL_URL }}
        run: |
          curl -fsSL --output "$RUNNER_TEMP/bko-install" "$BKO_INSTALL_URL"
          chmod +x "$RUNNER_TEMP/bko-install"
      - name: Build
        id: build
        env:
          BUILDKIT_OPERATOR_BUILDD_URL: ${{ vars.BUILDKIT_OPERATOR_BUILDD_URL }}
          BUILDKIT_OPERATOR_CA: ${{ vars.BUILDKIT_OPERATOR_CA }}
          BUILDKIT_OPERATOR_CERT: ${{ vars.BUILDKIT_OPERATOR_CERT }}
          BUILDKIT_OPERATOR_KEY: ${{ secrets.BUILDKIT_OPERATOR_KEY }}
          BUILDKIT_OPERATOR_TOKEN: ${{ secrets.BUILDKIT_OPERATOR_TOKEN }}
          BUILDKIT_OPERATOR_REPO: github.com/${{ github.repository }}
        run: |
          image=$(printf %s "$IMAGE:$GITHUB_SHA" | tr '[:upper:]' '[:lower:]')
          "$RUNNER_TEMP/bko-install" build --push --tag "$image" --digest-file "$RUNNER_TEMP/digest" .
          echo "digest=$(cat "$RUNNER_TEMP/digest")" >>"$GITHUB_OUTPUT"
