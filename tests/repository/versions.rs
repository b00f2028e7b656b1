//! The binary, the clients, the chart and the changelog have the same version.

use std::path::Path;

use holdfast_core::VersionRange;

use crate::files;

#[test]
fn every_released_artifact_has_the_version_of_the_binary() {
    let version = env!("CARGO_PKG_VERSION");
    let places = [
        ("clients/python/src/holdfast/__init__.py", format!("__version__ = \"{version}\"")),
        ("clients/typescript/package.json", format!("\"version\": \"{version}\"")),
        ("clients/typescript/package-lock.json", format!("\n  \"version\": \"{version}\"")),
        ("deploy/helm/holdfast/Chart.yaml", format!("\nversion: {version}\nappVersion: \"{version}\"")),
        ("clients/java/pom.xml", format!("<version>{version}</version>")),
        ("clients/java/client/pom.xml", format!("<version>{version}</version>")),
        ("clients/java/example/pom.xml", format!("<version>{version}</version>")),
        ("clients/java/spring-boot-starter/pom.xml", format!("<version>{version}</version>")),
        ("clients/java/tests/pom.xml", format!("<version>{version}</version>")),
        ("docs/clients/java.md", format!("<version>{version}</version>")),
        ("docs/clients/typescript.md", format!("holdfast-client-{version}.tgz")),
        ("docs/operate/install.md", format!("holdfast_{version}_amd64.deb")),
        ("tests/apalis/Cargo.lock", format!("name = \"holdfast-client\"\nversion = \"{version}\"")),
        ("CHANGELOG.md", format!("\n## {version}\n")),
        ("README.md", format!("version {version}")),
    ];
    let outdated = places.iter().filter(|(path, text)| !files::text(Path::new(path)).contains(text));
    let findings: Vec<_> = outdated.map(|(path, text)| format!("{path} lacks {text:?}")).collect();
    files::none(&findings, "files with another version");
}

#[test]
fn the_status_in_the_manual_shows_the_versions_of_the_binary() {
    let VersionRange { oldest, newest } = VersionRange::SUPPORTED;
    let page = files::text(Path::new("docs/operate/cluster.md"));
    let words = page.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains(&format!(" version {} answered by ", newest.0)));
    assert!(words.contains(&format!(" {} {}-{} ", env!("CARGO_PKG_VERSION"), oldest.0, newest.0)));
}
