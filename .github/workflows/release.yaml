# Makes a release of a tag such as v1.2.3: docs/develop/releasing.md.
# Only the last two jobs may sign or write, and they start when the install script and both archives have passed on a real k3s.
name: release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+*']
permissions: {}
# One release at a time, because each extends the list of the one before.
concurrency: release
defaults:
  run:
    shell: bash
env:
  # Where this release's files are served. It is written into install.sh.
  BKO_RELEASES_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
  # Where installations look for the list of releases, and the keys that they pin. Both are built into the executable.
  BKO_RELEASE_LIST_URL: ${{ github.server_url }}/${{ github.repository }}/releases/latest/download
  BKO_RELEASE_PUBLIC_KEYS: ${{ vars.RELEASE_PUBLIC_KEYS }}

jobs:
  archive:
    strategy:
      matrix:
        include:
          - {cpu: x86_64, runner: ubuntu-24.04}
          - {cpu: aarch64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Check the tag against the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "error: the tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version" >&2
            exit 1
          fi
      - name: Check that there is a key to pin
        run: |
          if [ -z "$BKO_RELEASE_PUBLIC_KEYS" ]; then
            echo "error: the variable RELEASE_PUBLIC_KEYS is not set; see docs/develop/releasing.md" >&2
            exit 1
          fi
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install --no-self-update
      - run: make release
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: archive-${{ matrix.cpu }}
          path: target/dist/*.tar.gz*
          if-no-files-found: error

  # Each runner knows only its own archive, so the script with both digests is written here.
  script:
    needs: archive
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          pattern: archive-*
          merge-multiple: true
          path: dist
      - run: tests/tools/install-script.sh dist "${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: release
          path: dist/
          if-no-files-found: error

  # The command of docs/apps/server.md, without a domain: sslip.io resolves the names to the runner's own address, and
  # the platform's own authority signs the certificates. A test compares the command with the guide's.
  k3s:
    needs: script
    strategy:
      fail-fast: false
      matrix:
        include:
          - {cpu: x86_64, runner: ubuntu-24.04}
          - {cpu: aarch64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      # Nothing is published yet, so the runner serves the files that will be.
      BKO_RELEASES_URL: http://127.0.0.1:8765
    steps:
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
          path: dist
      - name: Serve the release
        run: |
          python3 -m http.server --bind 127.0.0.1 --directory dist "${BKO_RELEASES_URL##*:}" >server.log 2>&1 &
          curl -fsS --head --retry 10 --retry-delay 1 --retry-connrefused "$BKO_RELEASES_URL/install.sh"
      - name: Free disk space
        run: |
          # Builds are stopped when less than 18% of the disk is free, and a runner's is nearly full of other tools.
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/share/swift /usr/local/.ghcup /opt/hostedtoolcache
          df -h /
      - name: Install the executable, k3s and the platform
        run: curl -fsSL "$BKO_RELEASES_URL/install.sh" | sudo --preserve-env=BKO_RELEASES_URL sh -s -- setup --yes
      - name: Repeat the setup on the installed server
        run: sudo bko-install cluster setup --yes
      - run: sudo bko-install cluster verify --builder --verbose
      - name: Describe the cluster
        if: failure()
        run: |
          sudo k3s kubectl get nodes,pods --all-namespaces --output wide || true
          sudo k3s kubectl events --all-namespaces --types Warning || true
          sudo journalctl --unit k3s --lines 200 --no-pager

  # Shows whether the client compiles and runs on a Mac. Nothing of it is published, and no job waits for it.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - run: cargo build --locked --bin bko-install
      - run: target/debug/bko-install export --image registry.example.org/bko-install:1 --dir "$RUNNER_TEMP/export"

  # Only this job has the private key, and it runs neither the compiler nor the new executable.
  list:
    needs: k3s
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
          path: dist
      - name: Fetch the list of the last release or pre-release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          last=$(gh release list --exclude-drafts --json tagName,publishedAt --jq 'max_by(.publishedAt).tagName // empty')
          if [ -n "$last" ]; then
            gh release download "$last" --pattern releases.json --dir dist
            gh release download "$last" --pattern releases.json.sig --dir dist
          fi
      - name: Verify that list, add this release, and sign it
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
          BKO_RELEASE_KEY: ${{ runner.temp }}/release-key.pem
        run: |
          trap 'rm -f "$BKO_RELEASE_KEY"' EXIT
          (umask 077 && printenv KEY >"$BKO_RELEASE_KEY")
          unset KEY
          tests/tools/release-list.sh add dist "${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: list
          path: dist/releases.json*
          if-no-files-found: error

  publish:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the release
      packages: write # the image
      id-token: write # the signatures
    steps:
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
          path: dist
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: list
          path: dist
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
      - name: Sign the archives, their checksums and the install script
        working-directory: dist
        run: |
          cat ./*.sha256 >SHA256SUMS
          sha256sum --check SHA256SUMS
          for file in *.tar.gz SHA256SUMS install.sh; do
            cosign sign-blob --yes --bundle "$file.sigstore.json" "$file"
            cosign verify-blob --bundle "$file.sigstore.json" "$file" \
              --certificate-identity "$GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF" \
              --certificate-oidc-issuer https://token.actions.githubusercontent.com
          done
      - uses: docker/login-action@5e57cd118135c172c3672efd75eb46360885c0ef # v3.6.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push the image, sign it, and then give it the version's tag
        id: image
        run: |
          version=${GITHUB_REF_NAME#v} image=ghcr.io/${GITHUB_REPOSITORY,,}
          for archive in dist/*.tar.gz; do tar --extract --file "$archive"; done
          push() {
            "./bko-install-$version-x86_64-linux/bko-install" image --json --push "$1" \
              --executable "arm64=bko-install-$version-aarch64-linux/bko-install" | jq --raw-output --exit-status .digest
          }
          digest=$(push "$image")
          cosign sign --yes "$image@$digest"
          cosign verify "$image@$digest" \
            --certificate-identity "$GITHUB_SERVER_URL/$GITHUB_WORKFLOW_REF" \
            --certificate-oidc-issuer https://token.actions.githubusercontent.com
          tagged=$(push "$image:$version")
          [ "$tagged" = "$digest" ]
          echo "reference=$image:$version@$digest" >>"$GITHUB_OUTPUT"
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          IMAGE: ${{ steps.image.outputs.reference }}
        run: |
          source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          cat >notes.md <<END
          See [what has changed]($source/CHANGELOG.md), and [how to verify these files]($source/docs/develop/releasing.md).

          Set up a server, as root: \`curl -fsSL $BKO_RELEASES_URL/install.sh | sh -s -- setup\`

          The image for amd64 and arm64 is \`$IMAGE\`.
          END
          flags=(--verify-tag --title "${GITHUB_REF_NAME#v}" --notes-file notes.md)
          # Installations read the list of the latest release, so that must be the one that was published last.
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); else flags+=(--latest); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" dist/*
      - name: Install from the address in the published script
        if: ${{ !github.event.repository.private }}
        run: curl -fsSL "$BKO_RELEASES_URL/install.sh" | BKO_RELEASES_URL='' BKO_INSTALL_DIR="$RUNNER_TEMP/bin" sh
