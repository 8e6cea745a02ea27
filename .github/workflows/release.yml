# A tag such as v0.1.0 publishes the packages and the container image of that commit.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - name: Check that the tag is the version in Cargo.toml
        run: |
          version=$(cargo metadata --no-deps --format-version 1 |
            jq -r '.packages[] | select(.name == "ottla-broker") | .version')
          if [[ "$GITHUB_REF_NAME" != "v$version" ]]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version"
            exit 1
          fi

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked cargo-deny@0.19.0
      - run: cargo deny --workspace --locked check advisories

  packages:
    needs: [version, advisories]
    runs-on: ubuntu-latest
    # The binary needs the glibc that it was linked with, or a newer one. This image has 2.35, and a
    # GCC with the C++20 that RocksDB needs.
    container: ubuntu:22.04
    # The profile-guided build is two optimised builds of up to 130 CPU minutes, and ends on one core.
    timeout-minutes: 330
    env:
      DEBIAN_FRONTEND: noninteractive
      OTTLA_COMMIT: ${{ github.sha }}
      # The package's Maintainer field, from the repository's variables.
      DEBFULLNAME: ${{ vars.DEBFULLNAME }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      - name: Install the build's prerequisites
        run: |
          apt-get update
          apt-get install -y --no-install-recommends build-essential libclang-dev git ca-certificates curl procps \
            python3 python3-venv openjdk-17-jdk-headless maven
          curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --component llvm-tools
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
      - uses: actions/checkout@v4
      - run: cargo xtask dist --complete
      - run: 'cargo xtask test "install: packages"'
        env:
          OTTLA_PACKAGED: target/pgo/ottla
      - name: Check that libstdc++ is linked statically
        run: "! ldd target/pgo/ottla | grep -F libstdc++"
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/dist/
          if-no-files-found: error

  image:
    # Nothing is pushed unless the packages work.
    needs: packages
    runs-on: ubuntu-latest
    # It repeats the profile-guided build, against the image's glibc.
    timeout-minutes: 330
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
      - name: Build the image
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          echo "IMAGE=$image" >> "$GITHUB_ENV"
          docker build --file broker/deploy/Dockerfile --build-arg "OTTLA_COMMIT=$GITHUB_SHA" --build-arg PROFILE=pgo \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --tag "$image" .
      - name: Export its symbols
        run: |
          docker build --file broker/deploy/Dockerfile --build-arg "OTTLA_COMMIT=$GITHUB_SHA" --build-arg PROFILE=pgo \
            --target symbols --output "$RUNNER_TEMP/symbols" .
      - uses: actions/upload-artifact@v4
        with:
          name: image-symbols
          path: ${{ runner.temp }}/symbols/
          if-no-files-found: error
      - name: Check its version
        run: |
          printed=$(docker run --rm --entrypoint ottla "$IMAGE" --version)
          echo "$printed"
          [[ "$printed" == "ottla ${GITHUB_REF_NAME#v} (${GITHUB_SHA:0:12})" ]]
      - name: Push it
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          docker push "$IMAGE"

  release:
    needs: [packages, image]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
          path: dist
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes \
            --prerelease=${{ contains(github.ref_name, '-') }}
