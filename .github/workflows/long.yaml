name: Long tests

on:
  schedule:
  - cron: "43 3 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
    - uses: actions/checkout@v4
    - id: list
      run: echo "parts=$(make long-parts | jq --raw-input --compact-output 'split(" ")')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # ci.yaml has the reasons for this container.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host
      volumes: [/var/tmp]
    env:
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
      ORION_E2E_CLUSTER: own
      PART: ${{ matrix.part }}
    steps:
    # The upgrades build an earlier release from the history.
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0
    - run: git config --global --add safe.directory "$PWD"
    - run: apt-get -qq update && apt-get -qq install -y --no-install-recommends iproute2
    - run: make "long-$PART"
