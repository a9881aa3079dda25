# Each job only calls make, so that it can be repeated on any machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "23 2 * * *"

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        # Together, these are all parts of .ci/run.
        parts: [short, root, compat mixed, modules, seeds race, lint]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tests install Debian's packages, and make network namespaces as root.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests build the latest release
      - run: git config --system --add safe.directory '*' # the checkout belongs to another user
      # An entry never changes, so each week begins a new one. It does not grow beyond one build.
      - id: week
        run: echo "week=$(date +%G-%V)" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/go-build
            /go/pkg/mod
          key: ${{ matrix.parts }}-${{ steps.week.outputs.week }}-${{ hashFiles('**/go.sum', '.ci/flags') }}
      - run: go clean -testcache # builds are reused, results are not
      - run: make ci PARTS='${{ matrix.parts }}'

  fresh-seeds:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        suites: [faults, shards, requests stops drains forward jobs late, containment operator expect]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: golang:1.27-bookworm # tests/repeat patches this release of Go
    steps:
      - uses: actions/checkout@v5
      - run: git config --system --add safe.directory '*'
      - run: make seeds FROM=$(date +%s) SEEDS=200 SUITES='${{ matrix.suites }}'
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: failed seeds of ${{ matrix.suites }}
          path: bin/_artifacts

  short:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - run: git config --global core.autocrlf false # tests compare files byte for byte
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - if: runner.os == 'Windows'
        run: choco install make
      - run: make test

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: make vulncheck ONLINE=1
