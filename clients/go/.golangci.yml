version: "2"

linters:
  default: standard
  enable: [copyloopvar, durationcheck, errname, errorlint, misspell, nolintlint, revive, unconvert, unparam, usestdlibvars]
  settings:
    errcheck:
      exclude-functions:
        # `defer held.Release(ctx)` is the idiom, and the client logs a failed release.
        - (*holdfast.example/holdfast.Held).Release
    misspell:
      mode: restricted
  exclusions:
    presets: [std-error-handling]
    rules:
      # The suffix means "minimum", not "minutes".
      - linters: [revive]
        text: 'time-naming: .* suffix "Min"'

formatters:
  enable: [gofmt]
