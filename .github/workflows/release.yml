# Builds the packages for a tag such as v1.2.3. It publishes nothing: the files are an artifact of the workflow run.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  packages:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - name: The tag is the version in Cargo.toml
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: .ci/release
      - name: The installed program makes a valid run
        run: |
          sudo dpkg --install target/dist/*.deb
          cd "$RUNNER_TEMP"
          rafture run
      - uses: actions/upload-artifact@v7
        with: { name: packages, path: target/dist, if-no-files-found: error }
