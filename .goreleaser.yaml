# What make dist builds. An archive has the paths of a clone after make build, so the manual's commands fit both.
version: 2
project_name: tandem

snapshot:
  version_template: "{{ .Env.TANDEM_RELEASE }}"

builds:
  - &program
    id: broker
    main: ./services/broker
    binary: bin/broker
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["{{ .Env.TANDEM_LDFLAGS }}"]
  - {<<: *program, id: tandemctl, main: ./services/tandemctl, binary: bin/tandemctl}
  - {<<: *program, id: storage, main: ./services/storage, binary: bin/storage}
  - {<<: *program, id: configsync, main: ./services/configsync, binary: bin/configsync}
  - {<<: *program, id: proxy, main: ./services/proxy, binary: bin/proxy}
  - {<<: *program, id: ledger, main: ./services/ledger, binary: bin/ledger}
  - {<<: *program, id: windows, main: ./services/tandemctl, binary: bin/tandemctl, goos: [windows], goarch: [amd64]}

archives:
  - name_template: "{{ .ProjectName }}-{{ .Version }}-{{ .Os }}-{{ .Arch }}"
    formats: [tar.gz]
    # The archive for Windows has only tandemctl.
    allow_different_binary_count: true
    format_overrides:
      - {goos: windows, formats: [zip]}
    wrap_in_directory: true
    builds_info: {owner: root, group: root, mode: 0o755}
    files:
      - {src: LICENSE, info: &file {owner: root, group: root, mode: 0o644}}
      - {src: README.md, info: *file}
      - {src: .github/SECURITY.md, info: *file}
      - {src: deploy/THIRD_PARTY_LICENSES, dst: licenses/THIRD_PARTY_LICENSES, info: *file}
      - {src: deploy/config, info: *file}
      - {src: deploy/docs, info: *file}
      - {src: deploy/helm, info: *file}
      - {src: proto/google, info: *file}
      - {src: proto/tandem, info: *file}
      # In a clone, deploy/monitoring is a link to this folder.
      - {src: deploy/helm/monitoring, dst: deploy/monitoring, info: *file}

checksum:
  name_template: "{{ .ProjectName }}-{{ .Version }}-checksums.txt"

release:
  disable: true

changelog:
  disable: true
