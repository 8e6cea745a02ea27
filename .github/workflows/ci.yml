# All logic is in `.ci/run` and `cargo xtask`, so that any machine can run the same CI.
name: CI
on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
jobs:
  test:
    runs-on: ubuntu-latest
    # Each change of Cargo.lock starts from an empty cache. On two slow cores that takes over an hour.
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 150 }}
    env:
      # Incremental state would more than fill the cache.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade and the manual's examples come from the last release's commit.
          fetch-depth: 0
      # Only this release's warnings fail clippy: see LINT_RUST_VERSION in xtask/src/step.rs.
      - run: rustup toolchain install 1.95 --profile default && rustup default 1.95
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/ottla
            ~/.cache/ottla-ci/target/*
            !~/.cache/ottla-ci/target/clusters
            !~/.cache/ottla-ci/target/nodes
            !~/.cache/ottla-ci/target/sim-failures
            !~/.cache/ottla-ci/target/xtask-logs
          key: build-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}-${{ github.run_id }}
          restore-keys: build-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}-
      # No step may be skipped, and some need root for network namespaces and Debian's packages.
      - if: github.event_name != 'schedule'
        run: |
          trap 'sudo chown -R "$USER:" ~/.cache ~/.cargo' EXIT
          sudo --preserve-env env "HOME=$HOME" "PATH=$PATH" bash .ci/run
      - if: github.event_name == 'schedule'
        run: |
          sudo apt-get update && sudo apt-get install --yes kcat
          bash .ci/run --full
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: sim-failures
          path: ~/.cache/ottla-ci/target/sim-failures
          if-no-files-found: ignore

  # No test runs on macOS, but its users' editors check every crate.
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo check --locked --all-targets --package ottla-launcher --package ottla-xtask --package ottla-bench

  # An advisory appears without a commit, so it fails the night and not somebody's pull request.
  advisories:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny@0.19.0
      - run: cargo deny --workspace --locked check advisories

  # The job `test` repeats the same seeds. This one draws new ones every night.
  fresh-seeds:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    env:
      CARGO_INCREMENTAL: "0"
      # Two hours of seeds repay the longer build.
      CARGO_PROFILE_SIM_OPT_LEVEL: "3"
      CARGO_PROFILE_SIM_LTO: "false"
    steps:
      - uses: actions/checkout@v4
      - run: cargo xtask sim fresh --minutes 120
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: sim-failures-of-fresh-seeds
          path: target/sim-failures
