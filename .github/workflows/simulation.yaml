name: Simulation

on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
    - uses: actions/checkout@v4
    # Each run takes seeds that no earlier run has had. A failure prints the command that repeats it.
    - run: make simulate SEED="$((GITHUB_RUN_NUMBER * 1000))" SEEDS=100
