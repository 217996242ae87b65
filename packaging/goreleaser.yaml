# The archives of `make release`, which sets the variables. The Debian packages come from deb.sh.
# Times, owners and modes are fixed, so that the same commit gives the same bytes.
version: 2
project_name: myelin
dist: bin/goreleaser

snapshot:
  version_template: '{{ trimprefix .Env.VERSION "v" }}'

builds:
  - main: ./cmd/myelin
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["{{ .Env.LDFLAGS }}"]
    mod_timestamp: "{{ .CommitTimestamp }}" # an mtime in builds_info has no effect
    targets: [linux_amd64, linux_arm64, linux_arm_7, linux_386, darwin_amd64, darwin_arm64, windows_amd64, windows_arm64]

archives:
  - name_template: "myelin_{{ .Version }}_{{ .Os }}_{{ .Arch }}{{ with .Arm }}v{{ . }}{{ end }}"
    formats: [tar.gz]
    format_overrides:
      - {goos: windows, formats: [zip]}
    builds_info: {owner: root, group: root, mode: 0755}
    files:
      - src: LICENSE
        info: &text {owner: root, group: root, mode: 0644, mtime: "{{ .Env.COMMIT_DATE }}"}
      - {src: README.md, info: *text}
      - {src: CHANGELOG.md, info: *text}
      - {src: docs, info: *text}

checksum:
  name_template: SHA256SUMS
  extra_files:
    - glob: bin/*.deb

release:
  disable: true
