name: A night of rafture
description: Searches a consensus system for bugs, and remembers the earlier nights.
inputs:
  system:
    description: The system, such as `etcd@3.7.4` or `mine.toml`.
  program:
    description: The path of a different build of that system.
  file:
    description: A campaign file, in place of `system`.
  time-budget:
    description: No run starts after this time. GitHub ends a job after 6 hours.
    default: 5h
  coverage:
    description: With `true`, the night reports which lines of the server ran.
  changed-since:
    description: A git revision. The job summary names the lines that have changed since then and never ran.
  sources:
    description: The folder with the server's source, if it is not in the workspace.
  name:
    description: Tells the memories and artifacts of several jobs apart.
    default: night
  archive:
    description: The path or the address of the archive of a release. Without it, rafture is built from source, and cached.
  sha256:
    description: The checksum of that archive. By default, it is read from the file `ARCHIVE.sha256`.
runs:
  using: composite
  steps:
    - id: program
      shell: bash
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ inputs.sha256 }}
      run: |
        key=$("$GITHUB_ACTION_PATH/install.sh" key)
        echo "key=$key" >>"$GITHUB_OUTPUT"
        echo "servers=${XDG_CACHE_HOME:-$HOME/.cache}/rafture/packages" >>"$GITHUB_OUTPUT"
        # A package with Python libraries names its interpreter, whose path can change with the runner's image.
        python=$( (python3 -c 'import sys; print(sys.executable, sys.version)' || true) | sha256sum | cut -c 1-8)
        echo "servers-key=rafture-servers/${ImageOS:-}-$python-$key" >>"$GITHUB_OUTPUT"
        echo "$PWD/.rafture-program" >>"$GITHUB_PATH"
    # `actions/cache` saves only after a successful job, and a night that finds a bug fails. So each cache is saved by a step of its own.
    - id: cached-program
      uses: actions/cache/restore@v5
      with:
        path: .rafture-program
        key: rafture-program/${{ steps.program.outputs.key }}
    - shell: bash
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ steps.program.outputs.key }}
      run: exec "$GITHUB_ACTION_PATH/install.sh"
    - if: steps.cached-program.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        path: .rafture-program
        key: rafture-program/${{ steps.program.outputs.key }}
    - id: cached-servers
      uses: actions/cache/restore@v5
      with:
        path: ${{ steps.program.outputs.servers }}
        key: ${{ steps.program.outputs.servers-key }}/${{ inputs.name }}/
        restore-keys: ${{ steps.program.outputs.servers-key }}/${{ inputs.name }}/
    # A cache never changes. So each night saves a new one, and restores the latest.
    - uses: actions/cache/restore@v5
      with:
        path: .rafture-memory
        key: rafture/${{ inputs.name }}/${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: rafture/${{ inputs.name }}/
    - shell: bash
      env:
        SYSTEM: ${{ inputs.system }}
        PROGRAM: ${{ inputs.program }}
        FILE: ${{ inputs.file }}
        TIME_BUDGET: ${{ inputs.time-budget }}
        LINE_COVERAGE: ${{ inputs.coverage }}
        CHANGED_SINCE: ${{ inputs.changed-since }}
        COVERAGE_SOURCES: ${{ inputs.sources }}
      run: exec "$GITHUB_ACTION_PATH/night.sh"
    - if: always()
      uses: actions/cache/save@v5
      with:
        path: .rafture-memory
        key: rafture/${{ inputs.name }}/${{ github.run_id }}-${{ github.run_attempt }}
    # The key follows from the installed servers, so the cache is saved again only if the night has installed another one.
    - id: servers
      if: always()
      shell: bash
      env:
        SERVERS: ${{ steps.program.outputs.servers }}
        PREFIX: ${{ steps.program.outputs.servers-key }}/${{ inputs.name }}/
      run: |
        if installed=$(ls "$SERVERS"/*/installed-by-rafture 2>/dev/null); then
          echo "key=$PREFIX$(sha256sum <<<"$installed" | cut -c 1-16)" >>"$GITHUB_OUTPUT"
        fi
    - if: always() && steps.servers.outputs.key && steps.servers.outputs.key != steps.cached-servers.outputs.cache-matched-key
      uses: actions/cache/save@v5
      with:
        path: ${{ steps.program.outputs.servers }}
        key: ${{ steps.servers.outputs.key }}
    - if: always()
      uses: actions/upload-artifact@v7
      with:
        name: rafture-${{ inputs.name }}
        path: runs
