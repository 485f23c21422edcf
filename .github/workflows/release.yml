# SPDX-License-Identifier: Apache-2.0
# A tag such as v1.2.3 publishes a release. A manual run only builds twice and compares.
# docs/internals/publishing.md. Users verify signatures against the name of this file, so do not rename it.
name: Release

on:
  push:
    tags: ['v[0-9]*']
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

env:
  REGISTRY: ghcr.io/${{ github.repository_owner }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - if: github.event_name == 'push'
        run: scripts/publish check "$GITHUB_REF_NAME"

  test:
    if: github.event_name == 'push'
    needs: check
    uses: ./.github/workflows/ci.yml

  # The two builds share no machine and no cache, and can neither sign nor publish. They start after the tests
  # have ended, because any job of a run can replace its artifacts, and the tests run programs from many sources.
  build:
    needs: [check, test]
    if: ${{ !failure() && !cancelled() }}
    strategy:
      matrix:
        copy: [first, second]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
      options: --privileged # buildah makes mounts.
    steps:
      - name: Install git, without which the checkout is no repository
        run: |
          apt-get -qq update
          apt-get -qq -y upgrade # The image and the enclaves contain this system's libraries.
          apt-get -qq -y --no-install-recommends install ca-certificates git
          git config --global --add safe.directory "$PWD"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # With this, scripts/release installs the GCC 16 that scripts/gcc pins.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: scripts/packages release
      - run: scripts/packages gramine
      - run: scripts/packages guest
      - name: Download the current kernel for the guest images
        run: |
          package=$(apt-cache depends linux-image-6.12-cloud-amd64 | awk '$1 == "Depends:" { print $2; exit }')
          apt-get -qq download "$package"
      - run: scripts/debian-source --from trixie openssl
      - run: scripts/release --registry "$REGISTRY" --kernel ./linux-image-*.deb --openssl ./openssl_*.dsc --sources
      - uses: actions/upload-artifact@v7
        with:
          name: build-${{ matrix.copy }}
          path: build-release/
          if-no-files-found: error
          overwrite: true
          retention-days: 30

  compare:
    needs: build
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: build-*
      - run: scripts/publish compare build-first build-second

  publish:
    if: github.event_name == 'push'
    needs: [test, compare]
    runs-on: ubuntu-24.04 # It has conda, gh and skopeo.
    timeout-minutes: 30
    permissions:
      contents: write # the release's page
      packages: write # the image and the chart
      id-token: write # the certificate from Sigstore
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: build-*
      - name: Install cosign
        run: |
          "$CONDA/bin/conda" create --yes --quiet --prefix "$RUNNER_TEMP/cosign" \
            --override-channels --channel conda-forge cosign=3.0.4
          echo "$RUNNER_TEMP/cosign/bin" >>"$GITHUB_PATH"
      - name: Sign and publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          echo "$GH_TOKEN" | cosign login "${REGISTRY%%/*}" --username "$GITHUB_ACTOR" --password-stdin
          scripts/publish upload "$GITHUB_REF_NAME" build-first build-second --registry "$REGISTRY"

  # The manual of the release replaces the one on GitHub Pages. The job that builds it may not publish.
  website:
    if: github.event_name == 'push'
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container:
      image: debian:12
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: scripts/packages website
      - run: scripts/website
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build-site/

  publish-website:
    needs: website
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write # proves to GitHub Pages which run deploys
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
