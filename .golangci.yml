# "make lint" runs this on every module, including the tests.
version: "2"

run:
  build-tags: [soak, deployment]

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck and unused
  enable:
    - asasalint
    - bidichk
    - bodyclose
    - copyloopvar
    - exptostd
    - forbidigo
    - gocheckcompilerdirectives
    - gocritic
    - mirror
    - misspell
    - modernize
    - nilnesserr
    - nolintlint
    - nosprintfhostport
    - predeclared
    - reassign
    - revive
    - sloglint
    - unconvert
    - usestdlibvars
    - usetesting
  settings:
    errcheck:
      exclude-functions:
        # These buffer their data, and Flush returns the first error.
        - (*bufio.Writer).Write
        - (*bufio.Writer).WriteString
        - (*github.com/cairndb/cairn/server/wire.Conn).Send
        # It fails only if the context is done, which the caller's next step detects.
        - github.com/cairndb/cairn/engine/wake.Sleep
    forbidigo:
      forbid:
        - pattern: ^synctest\.Test$
          msg: use bubble.Test, so that a failure is not retried
    gocritic:
      disabled-checks:
        - appendAssign # appending to a scratch buffer under another name is intended
        - exitAfterDefer # examples call log.Fatal
        - ifElseChain
    modernize:
      disable:
        - slicesbackward # turns index loops on hot paths into iterators
        - stringsbuilder # reports loops that join a few short strings
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: context-as-argument
          arguments: [{ allowTypesBefore: "*testing.T,testing.TB" }]
        - name: error-return
        - name: exported
        - name: package-comments
        - name: receiver-naming
        - name: time-equal
        - name: waitgroup-by-value
    staticcheck:
      checks: [all, -QF*] # the QF checks are editor refactorings
  exclusions:
    presets: [std-error-handling] # Close, Flush, Print and os.Remove
    rules:
      # S2 is part of the protocols between nodes, and existing backups have X25519 keys.
      - linters: [staticcheck]
        text: 'SA1019: .*(compress/s2\.Encode|age\.(GenerateX25519Identity|ParseRecipients)) is deprecated'

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
