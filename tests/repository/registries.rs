//! Packages come from the registry or mirror that the machine is set up for, so no lock file, POM or script names one.

use std::path::Path;

use crate::files;

const SCRIPT_DIRECTORIES: [&str; 6] = ["benches", "clients", "deploy", "examples", "scripts", "tests"];
/// The hosts of the public registries, and the settings that select any other registry.
const SIGNS: [&str; 13] = [
    "anaconda.org",
    "deb.debian.org",
    "maven.org",
    "npmjs.org",
    "proxy.golang.org",
    "pypi.org",
    "pythonhosted.org",
    "repo.maven.apache.org",
    "\"resolved\": \"http",
    "index-url",
    "<mirror>",
    "<pluginRepository>",
    "<repository>",
];

fn may_install_packages(path: &Path) -> bool {
    let is_in_script_directory = SCRIPT_DIRECTORIES.iter().any(|directory| path.starts_with(directory));
    let extension = path.extension().and_then(|it| it.to_str());
    is_in_script_directory && matches!(extension, None | Some("json" | "py" | "sh" | "toml" | "txt" | "xml"))
}

#[test]
fn no_lock_file_pom_or_script_names_a_registry() {
    let mut paths = files::with_ending("");
    paths.retain(|path| may_install_packages(path));
    assert!(paths.contains(&"clients/typescript/package-lock.json".into()));
    paths.push(".ci/run".into());

    let mut findings = Vec::new();
    for path in paths {
        let bytes = std::fs::read(files::root().join(&path)).unwrap();
        let text = String::from_utf8_lossy(&bytes);
        for sign in SIGNS.iter().filter(|sign| text.contains(**sign)) {
            findings.push(format!("{} has {sign}", path.display()));
        }
    }
    files::none(&findings, "files that name a registry");
}
