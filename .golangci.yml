# For packaging/lint.sh, which pins the version.
version: "2"

run:
  build-tags: [hashicorpmetrics, grpcnotrace, release, kernels]
  tests: true

linters:
  default: none
  enable: [errcheck, errorlint]
  settings:
    errcheck:
      # Output for people: there is nowhere to report its failure.
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
  exclusions:
    rules:
      # Code that writes a file closes it explicitly and checks that error.
      - linters: [errcheck]
        source: '^\s*defer [\w.]+\.Close\(\)'

issues:
  # Only lines that were added or changed since this commit.
  new-from-rev: 2bc412c10be86af6c80aa894226b3c161dae0641
  max-issues-per-linter: 0
  max-same-issues: 0
