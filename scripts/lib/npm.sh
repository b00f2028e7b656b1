# shellcheck shell=bash
# The tools from npm: TypeScript, and Biome, which lints all JavaScript of the repository.
# Sourced, with the repository as the current directory.

has_node_26() { node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)'; }

# Puts the tools of clients/typescript/package-lock.json into PATH. Installs them first, unless they are up to date.
use_npm_tools() {
  local package=$PWD/clients/typescript
  (
    cd "$package" || exit
    # Several stages of scripts/test may get here at the same time.
    exec 9<.
    flock 9
    are_npm_tools_current . && exit
    npm ci --include=dev --ignore-scripts --no-audit --no-fund || exit
    cat package.json package-lock.json >node_modules/.installed-from
  ) || return
  export PATH=$package/node_modules/.bin:$PATH
}

# Puts those tools into PATH only if they are up to date. Fetches nothing.
use_installed_npm_tools() {
  local package=$PWD/clients/typescript
  if command -v node >/dev/null && are_npm_tools_current "$package"; then export PATH=$package/node_modules/.bin:$PATH; fi
}

are_npm_tools_current() {
  [[ -x $1/node_modules/.bin/tsc ]] && cat "$1"/package{,-lock}.json | cmp --silent - "$1/node_modules/.installed-from"
}
