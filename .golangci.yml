# For packaging/lint.sh, which pins the version. That script ignores the findings of errcheck and errorlint in old lines.
version: "2"

run:
  build-tags: [grpcnotrace, release, kernels]
  tests: true

linters:
  default: none
  # One program runs them all, so that the packages are loaded once. unused is staticcheck's check U1000.
  enable: [errcheck, errorlint, govet, staticcheck, unused]
  settings:
    errcheck:
      # Output for people: there is nowhere to report its failure.
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    govet:
      # Without this one, the analyzers are the same as in go vet.
      disable: [inline]
    staticcheck:
      # These are the default checks of the program staticcheck.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    # govet and staticcheck also check generated files.
    generated: disable
    rules:
      - linters: [errcheck, errorlint]
        path: '(\.pb|\.connect|_bpfe[bl])\.go$'
      # Code that writes a file closes it explicitly and checks that error.
      - linters: [errcheck]
        source: '^\s*defer [\w.]+\.Close\(\)'
      # golangci-lint does not read this file's lint:ignore comments, which give the reason.
      - linters: [staticcheck]
        path: internal/linux/procfs/socket_linux\.go
        text: 'SA1019: .*NetTCP'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  # An ignored finding must not hide another linter's finding in the same line.
  uniq-by-line: false
