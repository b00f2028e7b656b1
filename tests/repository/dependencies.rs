//! The allowed dependencies between crates.

use std::path::Path;

use crate::files;

/// The workspace crates that each crate may depend on, besides `holdfast-os`.
const ALLOWED: &[(&str, &[&str])] = &[
    ("holdfast-core", &[]),
    ("holdfast-access", &[]),
    ("holdfast-api", &["holdfast-core"]),
    ("holdfast-redis", &["holdfast-core"]),
    ("holdfast-lua", &["holdfast-core", "holdfast-redis"]),
    ("holdfast-replica", &["holdfast-core", "holdfast-tls"]),
    (
        "holdfast-server",
        &[
            "holdfast-access",
            "holdfast-api",
            "holdfast-core",
            "holdfast-redis",
            "holdfast-service",
            "holdfast-tls",
        ],
    ),
    (
        "holdfast-service",
        &[
            "holdfast-access",
            "holdfast-api",
            "holdfast-core",
            "holdfast-lua",
            "holdfast-redis",
            "holdfast-replica",
            "holdfast-tls",
        ],
    ),
    ("holdfast-client", &["holdfast-api", "holdfast-core", "holdfast-tls"]),
    ("holdfast-bench", &["holdfast-api", "holdfast-client", "holdfast-tls"]),
    ("holdfast-history", &[]),
    ("holdfast-os", &[]),
    ("holdfast-tls", &[]),
    (
        "holdfast",
        &[
            "holdfast-access",
            "holdfast-api",
            "holdfast-bench",
            "holdfast-client",
            "holdfast-core",
            "holdfast-history",
            "holdfast-server",
            "holdfast-tls",
        ],
    ),
];

/// The crates that only `holdfast-replica` may depend on directly, as named in a manifest.
const REPLICA_ONLY: [&str; 5] = ["openraft", "openraft-macros", "openraft-rt", "openraft-rt-tokio", "sled"];

/// The crates in a manifest's `[dependencies]` section.
fn dependencies(manifest: &str) -> Vec<String> {
    let section = manifest.split("\n[").find(|section| section.starts_with("dependencies]"));
    let names = section.into_iter().flat_map(|section| section.lines().skip(1));
    names
        .filter_map(|line| line.split(['.', '=', ' ']).next())
        .filter(|name| !name.is_empty() && !name.starts_with('#'))
        .map(str::to_owned)
        .collect()
}

#[test]
fn dependencies_point_one_way() {
    let mut findings = Vec::new();
    for path in files::with_ending("Cargo.toml").into_iter().filter(|path| path.starts_with("crates")) {
        let name = path.iter().nth(1).unwrap().to_str().unwrap();
        let (_, allowed) =
            ALLOWED.iter().find(|(listed, _)| *listed == name).expect("ALLOWED lists every crate");
        for dependency in dependencies(&files::text(&path)) {
            let is_ours = dependency.starts_with("holdfast") && dependency != "holdfast-os";
            if is_ours && !allowed.contains(&dependency.as_str()) {
                findings.push(format!("{name} depends on {dependency}"));
            }
        }
    }
    files::none(&findings, "dependencies that the architecture does not allow");
}

#[test]
fn only_the_replica_names_openraft_and_the_storage() {
    let mut findings = Vec::new();
    for path in files::with_ending(".rs").into_iter().chain(files::with_ending("Cargo.toml")) {
        let is_allowed = path.starts_with("crates/holdfast-replica")
            || path.starts_with("tests/repository")
            || path == Path::new("Cargo.toml");
        if is_allowed {
            continue;
        }
        for (number, line) in (1..).zip(files::text(&path).lines()) {
            // Strings do not count, because a log filter may name a module of these libraries.
            let code: String = line.split("//").next().unwrap().split('"').step_by(2).collect();
            let names = match path.extension().is_some_and(|ending| ending == "toml") {
                true => code.split(['.', ' ', '=']).next().is_some_and(|name| REPLICA_ONLY.contains(&name)),
                false => ["openraft::", "openraft_rt::", "sled::"].iter().any(|path| code.contains(path)),
            };
            if names {
                findings.push(format!("{}:{number}: {}", path.display(), line.trim()));
            }
        }
    }
    files::none(&findings, "the consensus library or the storage is named outside the replica");
}

#[test]
fn only_the_os_crate_uses_linux_specific_apis() {
    let names = ["os::linux", "libc::CLOCK_BOOTTIME", "prctl(", "statx(", "SIGRTMIN", "set_tcp_user_timeout"];
    let mut findings = Vec::new();
    for path in files::with_ending(".rs") {
        let is_source = path.starts_with("crates") && path.iter().nth(2).is_some_and(|it| it == "src");
        if is_source && !path.starts_with("crates/holdfast-os") {
            let text = files::text(&path);
            let found = names.iter().filter(|name| text.contains(**name));
            findings.extend(found.map(|name| format!("{}: {name}", path.display())));
        }
    }
    files::none(&findings, "code that macOS cannot compile: move it to holdfast-os");
}

#[test]
fn the_state_machine_has_no_dependency_that_reads_a_clock_or_does_io() {
    let manifest = files::text(Path::new("crates/holdfast-core/Cargo.toml"));
    let allowed = ["arcstr", "imbl", "postcard", "serde", "thiserror", "triomphe"];
    let others: Vec<_> =
        dependencies(&manifest).into_iter().filter(|name| !allowed.contains(&name.as_str())).collect();
    files::none(&others, "dependencies of the state machine");
}

#[test]
fn the_service_has_no_http_dependency_and_keeps_the_replica_private() {
    let manifest = files::text(Path::new("crates/holdfast-service/Cargo.toml"));
    let is_protocol =
        |name: &String| ["axum", "hyper", "http", "tower", "utoipa"].iter().any(|it| name.starts_with(it));
    files::none(
        &dependencies(&manifest).into_iter().filter(is_protocol).collect::<Vec<_>>(),
        "protocols in the service",
    );
    let mut findings = Vec::new();
    for path in
        files::with_ending(".rs").iter().filter(|path| path.starts_with("crates/holdfast-service/src"))
    {
        let text = files::text(path);
        let public = text.lines().filter(|line| line.trim_start().starts_with("pub "));
        let leaks = public
            .filter(|line| line.contains("Replica") || line.contains(" open,") || line.contains(" open}"));
        findings.extend(leaks.map(|line| format!("{}: {line}", path.display())));
    }
    files::none(&findings, "access to the replica from outside the service");
}

#[test]
fn no_mutex_of_the_service_can_be_poisoned() {
    let is_poisonable = |line: &str| line.contains("std::sync::") && line.contains("Mutex");
    let mut findings = Vec::new();
    for path in files::with_ending(".rs") {
        if path.starts_with("crates/holdfast-service/src") && files::text(&path).lines().any(is_poisonable) {
            findings.push(path.display().to_string());
        }
    }
    files::none(&findings, "mutexes of the standard library: use parking_lot's");
}

/// The public methods in a directory of the service, each with its file and its text.
fn public_methods(directory: &str) -> Vec<(String, String)> {
    let directory = Path::new("crates/holdfast-service/src").join(directory);
    let mut methods = Vec::new();
    for path in files::with_ending(".rs").iter().filter(|path| path.starts_with(&directory)) {
        for rest in files::text(path)
            .split("\n    pub ")
            .filter(|rest| rest.starts_with("async fn") || rest.starts_with("fn"))
        {
            methods.push((path.display().to_string(), rest.split("\n    }\n").next().unwrap().to_owned()));
        }
    }
    methods
}

#[test]
fn every_public_operation_runs_through_the_checks() {
    const CHECKS: [&str; 10] = [
        // `AUTH` admits the caller with its new credentials.
        ".with_credentials(",
        // The mirror only repeats subscriptions that the service has checked, and adds the old Redis's own check.
        "self.upstream.admit(",
        "self.follow(",
        // The router passes a command on to the service, or to its own checked relay.
        "self.upstream.permit(",
        "self.forward(",
        "self.run(context, Operation::",
        "self.run_acquire(context, Operation::",
        "self.admit",
        "self.service.admit(",
        "self.command_check(",
    ];
    let is_command = |text: &str| {
        text.starts_with("async fn")
            && text
                .split('{')
                .next()
                .is_some_and(|head| head.contains("RedisCaller") && head.contains("Reply"))
    };
    let commands = public_methods("redis").into_iter().filter(|(_, text)| is_command(text));
    let all = public_methods("operations").into_iter().chain(commands);
    let unchecked = all.filter(|(_, text)| !CHECKS.iter().any(|check| text.contains(check)));
    let findings: Vec<_> =
        unchecked.map(|(path, text)| format!("{path}: {}", text.lines().next().unwrap())).collect();
    files::none(&findings, "operations without a permission check");
}
