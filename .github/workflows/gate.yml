name: Gate

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      targets:
        description: The make targets to run instead of the gate
        type: string
        default: ""

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04 # has Redis 7.0, with which the tests compare Cairn
    timeout-minutes: ${{ inputs.targets && 360 || 90 }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # root has its own build cache
      - uses: actions/setup-node@v5
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: sudo env "PATH=$PATH" make ci "TARGETS=$TARGETS"
        env:
          TARGETS: ${{ inputs.targets }}
