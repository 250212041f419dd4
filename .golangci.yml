# SPDX-License-Identifier: Apache-2.0
version: "2"

run:
  # What CI checks is what is committed.
  modules-download-mode: readonly

linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - misspell
    - modernize
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unused
  settings:
    depguard:
      # The layers of our own packages are held by test/treetest, which
      # also sees what a package reaches through others. Here: what nobody
      # imports, with what to take instead.
      rules:
        retired:
          files: [$all]
          deny:
            - {pkg: github.com/pkg/errors, desc: "errors and fmt wrap"}
            - {pkg: github.com/golang/protobuf, desc: "google.golang.org/protobuf"}
            - {pkg: github.com/google/cel-go, desc: "its path is cel.dev/cel-go since v0.32"}
            - {pkg: gopkg.in/yaml.v3, desc: "goccy/go-yaml keeps line and column"}
            - {pkg: io/ioutil, desc: "os and io"}
            - {pkg: math/rand$, desc: "math/rand/v2"}
            - {pkg: log$, desc: "log/slog, passed in"}
            - {pkg: github.com/stretchr/testify, desc: "go-cmp: one style of assertion"}
        tests:
          files: [$all, "!$test", "!**/*test/*.go", "!**/*fake/*.go", "!**/internal/testing/history/*.go"]
          deny:
            - {pkg: testing, desc: "tests only"}
            - {pkg: github.com/google/go-cmp, desc: "tests only"}
            - {pkg: pgregory.net/rapid, desc: "tests only"}
            - {pkg: github.com/cockroachdb/datadriven, desc: "tests only"}
            - {pkg: github.com/anishathalye/porcupine, desc: "tests only"}
            - {pkg: go.uber.org/goleak, desc: "tests only"}
            - {pkg: github.com/rogpeppe/go-internal/testscript, desc: "tests only"}
    errcheck:
      exclude-functions:
        # What is read is not lost when closing fails; files that are written
        # are closed with a check.
        - (io.Closer).Close
        - (*os.File).Close
        # Written to a terminal or a buffer; nobody could be told.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Clean-up of temporary files.
        - os.Remove
        - os.RemoveAll
    govet:
      enable-all: true
      disable:
        # err is shadowed on purpose in `if err := …`; the mistakes that it
        # would find, staticcheck and ineffassign find.
        - shadow
        # Order of fields follows meaning. Structs that exist a million times
        # are measured by benchmarks.
        - fieldalignment
    modernize:
      # An embedded field may be named in a literal, as in a selector.
      disable: [embedlit]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      # The default rules without: exported and package-comments (most of their
      # reports repeat the name; test/treetest wants package docs),
      # unused-parameter (interfaces), redefines-builtin-id (min, max, cap are
      # good names for fields of a range), time-naming (backoffMin is the least
      # backoff and no number of minutes).
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: datarace
        - name: defer
          arguments: [[loop, method-call, immediate-recover, return]]
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-equal
        - name: unconditional-recursion
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
        - name: waitgroup-by-value
    sloglint:
      # Passed in, never global; the message is constant and values are
      # attributes, so that logs can be searched.
      no-global: all
      static-msg: true
      no-mixed-args: true
      key-naming-case: snake
    staticcheck:
      checks:
        - all
        # Names and comments of packages: test/treetest.
        - -ST1000
        # Comment form of exported names: a comment may begin with an article.
        - -ST1020
        - -ST1021
        - -ST1022
        # Embedded fields may be named where that reads better.
        - -QF1008
  exclusions:
    generated: strict
    rules:
      # A test may leave the clean-up of its temporary files to the runner.
      - path: _test\.go
        linters: [errcheck]
        text: (Close|Remove|RemoveAll|Setenv|Fprint.*)
      # Kept answers are stored as S2. newParquet in internal/data/export says why it takes this writer.
      - linters: [staticcheck]
        text: 'SA1019: .*(s2\.Encode|parquet-go\.Writer is)'

formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/volley-batch/volley)"]
    gofumpt:
      module-path: github.com/volley-batch/volley
  exclusions:
    generated: strict

issues:
  # All of them: a limit hides the rest behind the first fifty.
  max-issues-per-linter: 0
  max-same-issues: 0
