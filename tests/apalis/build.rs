//! Copies the manual's program with other schedules, so that a test does not have to wait for the morning.

use std::path::Path;
use std::{env, fs, io};

const REPLACEMENTS: [(&str, &str); 2] = [
    // A leap day's period does not end during a test.
    (r#"DUE: &str = "0 0 4 * * *""#, r#"DUE: &str = "0 0 4 29 2 *""#),
    (r#"TRIGGER: &str = "0 0 4-7 * * *""#, r#"TRIGGER: &str = "*/2 * * * * *""#),
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=src/recipe.rs");
    let mut program = fs::read_to_string("src/recipe.rs")?;
    for (shown, tested) in REPLACEMENTS {
        assert!(program.contains(shown), "src/recipe.rs does not contain {shown}");
        program = program.replace(shown, tested);
    }
    let directory = env::var_os("OUT_DIR").expect("cargo sets it for build scripts");
    fs::write(Path::new(&directory).join("recipe.rs"), program)
}
