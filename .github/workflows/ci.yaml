name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The end-to-end tests install Debian's packages, and start kubelets as root in network namespaces.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host
      # containerd's root is below /var/tmp. Its overlay mounts do not work on the container's own overlay.
      volumes: [/var/tmp]
    steps:
    - uses: actions/checkout@v4
    - run: git config --global --add safe.directory "$PWD"
    - run: apt-get -qq update && apt-get -qq install -y --no-install-recommends iproute2
    - run: .ci/run
