// Compiles src twice: to ES modules in dist, and to CommonJS in dist/cjs. The first pass checks the types.

import { execSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";

const COMMON_JS = "--module commonjs --moduleResolution bundler --verbatimModuleSyntax false";

rmSync("dist", { recursive: true, force: true });
execSync("tsc", { stdio: "inherit" });
execSync(`tsc --noCheck --outDir dist/cjs ${COMMON_JS}`, { stdio: "inherit" });
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
