//! Checks the layering within crates: a module must not import from a higher layer.

use std::collections::BTreeSet;

use crate::files;
use crate::imports::{self, Imports, ModulePath};

/// The layers of `holdfast-replica`, from the top.
const REPLICA: [&str; 11] = [
    "start",
    "requests",
    "maintenance",
    "membership",
    "leader",
    "propose",
    "apply",
    "raft",
    "storage",
    "network",
    "runtime",
];

/// The layers of `redis` in `holdfast-service`, from the top.
const REDIS: [&str; 9] =
    ["upstream", "start", "cluster", "run", "waiters", "pubsub", "scripts", "connection", "errors"];

fn crates() -> impl Iterator<Item = (String, Imports)> {
    let directories = std::fs::read_dir(files::root().join("crates")).unwrap();
    let names = directories.map(|directory| directory.unwrap().file_name().into_string().unwrap());
    names.map(|name| (name.clone(), imports::of_crate(&name)))
}

fn reachable<'a>(imports: &'a Imports, from: &ModulePath) -> BTreeSet<&'a ModulePath> {
    let (mut found, mut next) = (BTreeSet::new(), Vec::from_iter(&imports[from]));
    while let Some(file) = next.pop() {
        if found.insert(file) {
            next.extend(&imports[file]);
        }
    }
    found
}

/// The sets of modules that import each other, directly or not.
fn cycles(imports: &Imports) -> BTreeSet<Vec<String>> {
    let cycle_of = |file| {
        let members =
            reachable(imports, file).into_iter().filter(|other| reachable(imports, other).contains(file));
        members.map(|member| member.join("/")).collect::<Vec<_>>()
    };
    imports.keys().map(cycle_of).filter(|cycle| cycle.len() > 1).collect()
}

#[test]
fn the_layers_of_the_replica_import_downwards() {
    let depth =
        |file: &ModulePath| REPLICA.iter().position(|layer| file.first().is_some_and(|top| top == layer));
    let mut findings = Vec::new();
    for (from, imported) in imports::of_crate("holdfast-replica") {
        let upwards = imported.iter().filter(|to| depth(to) < depth(&from));
        findings.extend(upwards.map(|to| format!("{} imports {}", from.join("/"), to.join("/"))));
    }
    files::none(&findings, "imports from a higher layer");
}

#[test]
fn the_layers_of_the_redis_port_import_downwards() {
    let depth = |file: &ModulePath| match &file[..] {
        [top, layer, ..] if top == "redis" && layer != "state" => {
            Some(REDIS.iter().position(|known| known == layer).expect("REDIS lists every layer"))
        }
        _ => None,
    };
    let mut findings = Vec::new();
    for (from, imported) in imports::of_crate("holdfast-service") {
        let upwards = imported.iter().filter(|to| depth(to).is_some() && depth(to) < depth(&from));
        findings.extend(upwards.map(|to| format!("{} imports {}", from.join("/"), to.join("/"))));
    }
    files::none(&findings, "imports from a higher layer");
}

#[test]
fn no_directories_import_each_other() {
    let mut findings = Vec::new();
    for (name, imports) in crates() {
        let top = |file: &ModulePath| file.iter().take(1).cloned().collect();
        let mut directories = Imports::new();
        for (from, imported) in &imports {
            directories.entry(top(from)).or_default().extend(imported.iter().map(top));
        }
        let is_directory = |top: &String| imports.keys().any(|file| file.len() > 1 && file[0] == *top);
        let of_directories = cycles(&directories).into_iter().filter(|cycle| cycle.iter().any(is_directory));
        findings.extend(of_directories.map(|cycle| format!("{name}: {}", cycle.join(", "))));
    }
    files::none(&findings, "folders that import each other");
}

#[test]
fn no_views_of_the_core_import_each_other() {
    let cycles = cycles(&imports::of_crate("holdfast-core"));
    let of_views = cycles.iter().filter(|cycle| cycle.iter().any(|file| file.starts_with("views/")));
    files::none(&of_views.map(|cycle| cycle.join(", ")).collect::<Vec<_>>(), "views that import each other");
}

#[test]
fn no_modules_of_the_peer_network_import_each_other() {
    let cycles = cycles(&imports::of_crate("holdfast-replica"));
    let of_network = cycles.iter().filter(|cycle| cycle.iter().any(|file| file.starts_with("network/")));
    files::none(
        &of_network.map(|cycle| cycle.join(", ")).collect::<Vec<_>>(),
        "modules that import each other",
    );
}
