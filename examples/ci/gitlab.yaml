# GitLab CI, with the executable. Include it, or copy to .gitlab-ci.yml.
# Once: `bko-install credentials --no-token --no-client-cert --format gitlab | sh` in a clone of the repository,
# and a variable BKO_INSTALL_URL: where you keep the executable.
# The farm accepts identities and has a certificate for each daemon (docs/farm/start.md). For any other farm, leave
# out the flags that docs/farm/ci.md names.
build-image:
  image: docker:29-cli
  # The job's identity, which limits it to the caches of this repository.
  id_tokens:
    BUILDKIT_OPERATOR_ID_TOKEN:
      aud: buildkit-operator
  variables:
    BUILDKIT_OPERATOR_REPO: $CI_PROJECT_URL
  before_script:
    - mkdir -p "${DOCKER_CONFIG:=$HOME/.docker}"
    - auth=$(printf '%s:%s' "$CI_REGISTRY_USER" "$CI_REGISTRY_PASSWORD" | base64 | tr -d '\n')
    - printf '{"auths":{"%s":{"auth":"%s"}}}\n' "$CI_REGISTRY" "$auth" >"$DOCKER_CONFIG/config.json"
    # Outside of the checkout, which is the build's context.
    - tools=$(mktemp -d)
    - trap 'rm -r "$tools"' EXIT
    - wget -q -O "$tools/bko-install" "$BKO_INSTALL_URL"
    - chmod +x "$tools/bko-install"
    - PATH=$tools:$PATH
  script:
    - bko-install build --push --tag "$CI_REGISTRY_IMAGE:$CI_COMMIT_SHA" .
