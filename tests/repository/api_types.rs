//! The Rust client exposes the types of `holdfast-api`. `docs/design/compatibility.md` says how they may be extended.

use std::path::Path;

use crate::files;

#[test]
fn new_api_types_are_non_exhaustive_or_have_a_private_field() {
    let released = files::text(Path::new("crates/holdfast-client/tests/client/released/shapes.rs"));
    let mut findings = Vec::new();
    for path in files::with_ending(".rs").iter().filter(|path| path.starts_with("crates/holdfast-api/src")) {
        for name in files::text(path).split("\n\n").filter_map(exhaustive_type) {
            if !released.contains(&format!(" {name} {{")) {
                findings.push(format!("{}: {name}", path.display()));
            }
        }
    }
    files::none(&findings, "new types that need `#[non_exhaustive]` or a private field");
}

/// The name of the type that an item declares, if programs can list all its fields or variants.
fn exhaustive_type(item: &str) -> Option<&str> {
    let (head, body) = item.split_once(" {\n")?;
    if head.contains("#[non_exhaustive]") {
        return None;
    }
    let declaration = head.lines().last()?;
    let is_private =
        |line: &str| !["pub ", "//", "#", "}"].iter().any(|start| line.trim_start().starts_with(start));
    let public_struct = declaration.strip_prefix("pub struct ").filter(|_| !body.lines().any(is_private));
    public_struct.or(declaration.strip_prefix("pub enum "))
}
