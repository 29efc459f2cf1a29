# GitLab CI, with curl and docker buildx alone. Include it, or copy to .gitlab-ci.yml,
# and build-curl.sh to ci/.
# Once: `bko-install credentials --no-token --no-client-cert --format gitlab | sh` in a clone of the repository.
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
    - apk add --quiet --no-progress curl
    - mkdir -p "${DOCKER_CONFIG:=$HOME/.docker}"
    - auth=$(printf '%s:%s' "$CI_REGISTRY_USER" "$CI_REGISTRY_PASSWORD" | base64 | tr -d '\n')
    - printf '{"auths":{"%s":{"auth":"%s"}}}\n' "$CI_REGISTRY" "$auth" >"$DOCKER_CONFIG/config.json"
  script:
    - sh ci/build-curl.sh --push --tag "$CI_REGISTRY_IMAGE:$CI_COMMIT_SHA" .
