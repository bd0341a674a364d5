# A tag builds and publishes a release. Started by hand, this workflow only builds.
# CONTRIBUTING.md describes the variables and the secret.
name: Release

on:
  push:
    tags: ['v[0-9]*']
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

defaults:
  run:
    # Naming the shell turns on pipefail.
    shell: bash

jobs:
  # Finds mistakes before the long builds start.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.version.outputs.version }}
    steps:
    - uses: actions/checkout@v4
    - name: Compare the tag with the version
      id: version
      env:
        TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
      run: |
        version=$(.ci/version ${TAG:+"$TAG"})
        echo "version=$version" >>"$GITHUB_OUTPUT"
    - name: Log in to the registry
      if: vars.REGISTRY != ''
      env: &registry
        REGISTRY: ${{ vars.REGISTRY }}
        REGISTRY_USER: ${{ vars.REGISTRY_USER }}
        REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
      run: &login |
        : "${REGISTRY_USER:?set this variable in the repository}"
        : "${REGISTRY_PASSWORD:?set this secret in the repository}"
        docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"

  archive:
    needs: check
    strategy:
      matrix:
        include:
        # The container decides which glibc the archive needs. The runner's own is too new for many systems.
        - {runner: ubuntu-24.04, container: 'rust:1.100-bookworm'}
        - {runner: ubuntu-24.04-arm, container: 'rust:1.100-bookworm'}
        - {runner: macos-15, container: ''}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    # CI does not build for macOS, so a failure there must not hold back a release for Linux.
    continue-on-error: ${{ startsWith(matrix.runner, 'macos') }}
    timeout-minutes: 120
    steps:
    - uses: actions/checkout@v4
    - run: rustup toolchain install --no-self-update
    - run: make package
    - name: Install the archive and run a query
      run: |
        . tests/packaging/common.sh
        ./install.sh --prefix "${work:?}/prefix" target/package/orion-*.tar.gz
        expect_server "$work/prefix/bin/orion"
    - uses: actions/upload-artifact@v4
      with:
        name: archive-${{ matrix.runner }}
        path: target/package/*
        if-no-files-found: error

  # The Dockerfile runs the server to profile it, so each architecture needs a runner of its own.
  images:
    needs: check
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, architecture: amd64}
        - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    env:
      VERSION: ${{ needs.check.outputs.version }}
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
    - uses: actions/checkout@v4
    - run: make images
    - name: Run and save the images
      run: |
        docker run --rm "orion:$VERSION" --version
        docker run --rm "orion-operator:$VERSION" --version
        docker save "orion:$VERSION" "orion-operator:$VERSION" | gzip >"orion-images-$VERSION-$ARCHITECTURE.tar.gz"
    - uses: actions/upload-artifact@v4
      with:
        name: images-${{ matrix.architecture }}
        path: orion-images-*.tar.gz
        if-no-files-found: error

  chart:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
    - uses: actions/checkout@v4
    - run: make chart
      env:
        HELM: helm
        REGISTRY: ${{ vars.REGISTRY }}
    - uses: actions/upload-artifact@v4
      with:
        name: chart
        path: target/package/*
        if-no-files-found: error

  # The images have no package manager that a scanner could ask, so the list of their crates comes from Cargo.lock.
  sbom:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    env:
      VERSION: ${{ needs.check.outputs.version }}
    steps:
    - uses: actions/checkout@v4
    - uses: anchore/sbom-action/download-syft@v0
    - run: syft scan file:Cargo.lock --source-name orion --source-version "$VERSION" --output "spdx-json=orion-$VERSION.spdx.json"
    - uses: actions/upload-artifact@v4
      with:
        name: sbom
        path: orion-*.spdx.json
        if-no-files-found: error

  # Only this job can write, and it compiles nothing.
  publish:
    if: github.event_name == 'push'
    needs: [check, archive, images, chart, sbom]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      # cosign signs with the identity of this workflow, so there is no key to keep.
      id-token: write
    env:
      VERSION: ${{ needs.check.outputs.version }}
    steps:
    - uses: actions/checkout@v4
    - uses: actions/download-artifact@v4
      with:
        path: release
        merge-multiple: true
    - uses: sigstore/cosign-installer@v4.0.0
    - name: Write and sign the checksums
      working-directory: release
      run: |
        sha256sum --check -- *.sha256
        cp ../install.sh .
        sha256sum -- *.tar.gz *.tgz *.spdx.json install.sh >SHA256SUMS
        cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
    - name: Log in to the registry
      if: vars.REGISTRY != ''
      env: *registry
      run: *login
    - name: Push and sign the images, and attach the SBOM
      if: vars.REGISTRY != ''
      env:
        REGISTRY: ${{ vars.REGISTRY }}
      run: |
        for architecture in amd64 arm64; do
          docker load --input "release/orion-images-$VERSION-$architecture.tar.gz"
          for name in orion orion-operator; do
            docker tag "$name:$VERSION" "${REGISTRY%/}/$name:$VERSION-$architecture"
            docker push "${REGISTRY%/}/$name:$VERSION-$architecture"
          done
        done
        for name in orion orion-operator; do
          image=${REGISTRY%/}/$name:$VERSION
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
          cosign sign --yes --recursive "${REGISTRY%/}/$name@$digest"
          cosign attest --yes --type spdxjson --predicate "release/orion-$VERSION.spdx.json" "${REGISTRY%/}/$name@$digest"
        done
    # The chart has the name of the server's image, so it needs a path of its own.
    - name: Push and sign the chart
      if: vars.REGISTRY != ''
      env:
        REGISTRY: ${{ vars.REGISTRY }}
      run: |
        helm push "release/orion-$VERSION.tgz" "oci://${REGISTRY%/}/charts" --registry-config ~/.docker/config.json 2>&1 | tee pushed
        digest=$(sed -n 's/^Digest: //p' pushed)
        cosign sign --yes "${REGISTRY%/}/charts/orion@${digest:?}"
    - name: Create the release
      env:
        GH_TOKEN: ${{ github.token }}
        IS_PRERELEASE: ${{ contains(needs.check.outputs.version, '-') }}
      run: |
        gh release create "v$VERSION" release/* --repo "$GITHUB_REPOSITORY" --title "Orion $VERSION" \
          --verify-tag --generate-notes --prerelease="$IS_PRERELEASE"
