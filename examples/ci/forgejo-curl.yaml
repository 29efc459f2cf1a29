# Forgejo Actions, with curl and docker buildx alone. Copy to .forgejo/workflows/,
# and build-curl.sh to ci/.
# Once: store `url` and `ca` of `bko-install credentials --no-token --no-client-cert --format json` as the variables
# BUILDKIT_OPERATOR_BUILDD_URL and BUILDKIT_OPERATOR_CA.
# The farm accepts identities and has a certificate for each daemon (docs/farm/start.md). For any other farm, add the
# shared credentials to the step's `env`, as docs/farm/ci.md shows.
name: image
on:
  push:
    branches: [main]
# The job's identity, which limits it to the caches of this repository.
enable-openid-connect: true
jobs:
  image:
    runs-on: docker
    container:
      image: code.forgejo.org/oci/ci:1
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: https://code.forgejo.org/actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - name: Log in to the registry
        env:
          REGISTRY_USER: ${{ forgejo.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          config=${DOCKER_CONFIG:-$HOME/.docker}
          mkdir -p "$config"
          auth=$(printf '%s:%s' "$REGISTRY_USER" "$REGISTRY_PASSWORD" | base64 | tr -d '\n')
          printf '{"auths":{"%s":{"auth":"%s"}}}\n' "$REGISTRY" "$auth" >"$config/config.json"
      - name: Build
        env:
          BUILDKIT_OPERATOR_BUILDD_URL: ${{ vars.BUILDKIT_OPERATOR_BUILDD_URL }}
          BUILDKIT_OPERATOR_CA: ${{ vars.BUILDKIT_OPERATOR_CA }}
          BUILDKIT_OPERATOR_REPO: ${{ forgejo.server_url }}/${{ forgejo.repository }}
        run: |
          image=$(printf %s "$REGISTRY/$GITHUB_REPOSITORY:$GITHUB_SHA" | tr '[:upper:]' '[:lower:]')
          sh ci/build-curl.sh --push --tag "$image" .
