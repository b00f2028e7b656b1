//! Warns when a release build gets the features of the tests.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        println!(
            "cargo::warning=This build enables test features in dependencies. To build a binary for production, add `--package holdfast`."
        );
    }
}
