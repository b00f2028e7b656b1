//! What the build profiles promise.

use std::path::Path;

use toml::{Table, Value};

use crate::files;

/// `dist` inherits the exceptions of `release`, so a forgotten crate would be unoptimised in the packages.
#[test]
fn the_dist_profile_optimises_every_crate_fully() {
    let manifest: Table = files::text(Path::new("Cargo.toml")).parse().unwrap();
    let (release, dist) = (&manifest["profile"]["release"], &manifest["profile"]["dist"]);
    assert_eq!(dist["opt-level"], Value::Integer(3));
    let mut findings = Vec::new();
    for (name, exceptions) in release["package"].as_table().unwrap() {
        for setting in exceptions.as_table().unwrap().keys() {
            let wanted = dist.get(setting).or(release.get(setting));
            if dist["package"].get(name).and_then(|settings| settings.get(setting)) != wanted {
                findings.push(format!("{name}.{setting}"));
            }
        }
    }
    files::none(&findings, "exceptions of `release` that [profile.dist.package] does not undo");
}
