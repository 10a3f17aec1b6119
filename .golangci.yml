version: "2"
run:
  timeout: 60m # make ci gives the linter only idle time
linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - copyloopvar
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - gochecknoinits
    - govet
    - ineffassign
    - misspell
    - nilerr
    - noctx
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unused
    - usetesting
  settings:
    errcheck:
      check-type-assertions: true
    errorlint:
      errorf: true
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      forbid:
        - pattern: ^(fmt\.Print(|f|ln)|print|println)$
          msg: write to a writer that was passed in, or log
        - pattern: ^time\.Sleep$
          msg: wait for the event
        - pattern: ^os\.Exit$
          msg: return an exit code to main
        - pattern: ^crc32\.(ChecksumIEEE|IEEETable|NewIEEE)$
          msg: use pkg/ieeecrc, which does not lower the processor's clock
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: context-as-argument
        - name: error-return
        - name: error-strings
        - name: indent-error-flow
        - name: receiver-naming
        - name: unreachable-code
    sloglint:
      no-mixed-args: true
      static-msg: true
      key-naming-case: snake
  exclusions:
    generated: strict
    paths:
      - gen
    rules:
      - path: (main\.go|deploy/e2e/|services/tandemctl/)
        linters: [forbidigo]
      - path: (_test\.go|pkg/ieeecrc/)
        linters: [forbidigo]
        text: pkg/ieeecrc
      - path: _test\.go
        linters: [noctx, errcheck, bodyclose]
formatters:
  enable:
    - gofumpt
  exclusions:
    paths:
      - gen
