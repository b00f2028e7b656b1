//! The program has every option that the unit, the compose file, the image and the manifests use.

use std::collections::BTreeSet;

use crate::tools::{holdfast, repository, succeeds, text};

/// Variables that only the compose file reads.
const OF_COMPOSE: [&str; 9] = [
    "HOLDFAST_MEMORY_LIMIT",
    "HOLDFAST_CERTS_OUT",
    "HOLDFAST_IMAGE",
    "HOLDFAST_PORT_1",
    "HOLDFAST_PORT_2",
    "HOLDFAST_PORT_3",
    "HOLDFAST_RUNTIME_IMAGE",
    "HOLDFAST_BUILDER_IMAGE",
    "HOLDFAST_CARGO_PROFILE",
];

/// The deployment files that run or configure `holdfast`.
fn files() -> Vec<String> {
    let mut files = vec!["docker-compose.yml".into(), "Dockerfile".into()];
    for directory in ["deploy/kubernetes", "deploy/systemd"] {
        let entries = std::fs::read_dir(repository(directory)).unwrap();
        files.extend(
            entries.map(|entry| format!("{directory}/{}", entry.unwrap().file_name().to_str().unwrap())),
        );
    }
    files
}

fn variables_in(text: &str) -> BTreeSet<&str> {
    let is_of_name = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let words = text.split(|c| !is_of_name(c));
    words.filter(|word| word.strip_prefix("HOLDFAST_").is_some_and(|rest| !rest.is_empty())).collect()
}

#[test]
fn every_variable_that_the_manifests_set_is_one_that_a_node_reads() {
    let table = succeeds(holdfast().arg("config-reference"));
    let known = variables_in(&table);
    assert!(known.contains("HOLDFAST_NODE_ID"));
    let mut count = 0;
    for file in files() {
        for variable in variables_in(&text(&file)) {
            count += 1;
            assert!(known.contains(variable) || OF_COMPOSE.contains(&variable), "{file}: {variable}");
        }
    }
    assert!(count > 10);
}

#[test]
fn compose_builds_with_the_same_defaults_as_the_dockerfile() {
    let dockerfile = text("Dockerfile");
    let arguments: Vec<_> =
        dockerfile.lines().filter_map(|line| line.strip_prefix("ARG ")?.split_once('=')).collect();
    assert_eq!(arguments.len(), 3);
    let compose = text("docker-compose.yml");
    for (name, default) in arguments {
        let line = format!("{name}: ${{HOLDFAST_{name}:-{default}}}");
        assert!(compose.lines().any(|it| it.trim() == line), "docker-compose.yml lacks {line}");
    }
}

#[test]
fn the_packaged_configuration_file_has_only_valid_node_options() {
    let file = text("deploy/holdfast.toml");
    // Commented-out example settings are checked too.
    let all: String = file
        .lines()
        .map(|line| {
            format!("{}\n", line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line))
        })
        .collect();
    assert!(all.contains("\njoin = ") && all.contains("\ncerts = "));
    // These two are only parsed: `join` excludes `initial_cluster`, and `certs` needs an existing directory.
    let given = all.replace("\njoin = ", "\n#join = ").replace("\ncerts = ", "\n#certs = ");
    for text in [&file, &all] {
        holdfast_server::ServeOptions::from_toml(text).unwrap();
    }
    let config = holdfast_server::ServeOptions::from_toml(&given).unwrap().resolve().unwrap();
    assert_eq!((config.node_id, config.initial_cluster.len()), (1, 3));
    let missing = holdfast_server::ServeOptions::from_toml(&file).unwrap().resolve().unwrap_err();
    assert_eq!(missing.key, "node_id", "as it is packaged, a node does not start");
}
