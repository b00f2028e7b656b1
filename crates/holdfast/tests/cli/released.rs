//! Everything that version 0.1.0 offered to users and scripts still exists.
//!
//! The lists in `tests/released` come from that program: its help, its OpenAPI description and its metrics. They never change.

use serde_json::Value;

use crate::dev::Dev;
use crate::processes::{holdfast, run};

/// Each line of a list is `SUBJECT: WORD WORD …`.
fn entries(list: &str) -> impl Iterator<Item = (&str, &str)> {
    list.lines().map(|line| line.split_once(':').unwrap())
}

#[track_caller]
fn assert_has_words(subject: &str, text: &str, words: &str) {
    let known: Vec<_> = text.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_').collect();
    let missing: Vec<_> = words.split_whitespace().filter(|word| !known.contains(word)).collect();
    assert!(missing.is_empty(), "{subject} has lost {missing:?}");
}

async fn stdout(arguments: &str) -> String {
    let mut command = holdfast("");
    command.env_remove("HOLDFAST_ENDPOINTS").args(arguments.split_whitespace());
    let output = run(command).await;
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn released_commands_options_variables_and_configuration_keys_exist() {
    for (command, words) in entries(include_str!("../released/commands.txt")) {
        let help = stdout(&format!("{command} --help")).await;
        // Only declarations count, not mentions in the text.
        let options = help
            .lines()
            .map(str::trim)
            .filter(|line| line.starts_with('-'))
            .filter_map(|line| line.split("  ").next());
        let variables = help.split("[env: ").skip(1).filter_map(|rest| rest.split(['=', ']']).next());
        assert_has_words(command, &options.chain(variables).collect::<Vec<_>>().join(" "), words);
    }
    let reference = stdout("config-reference").await;
    let keys: String = reference.lines().filter_map(|row| row.split('|').nth(3)).collect();
    assert_has_words("the configuration", &keys, include_str!("../released/configuration.txt"));
}

#[tokio::test]
async fn released_routes_fields_codes_and_metrics_exist() {
    let dev = Dev::start().await;
    dev.client().lock("db").acquire().await.unwrap().release().await.unwrap();
    let get = async |path| crate::page_at(&format!("{}{path}", dev.urls[0])).await;
    let api: Value = serde_json::from_str(&get("/openapi.json").await).unwrap();
    for (route, parameters) in entries(include_str!("../released/routes.txt")) {
        let (method, path) = route.split_once(' ').unwrap();
        let operation = api["paths"][path].get(method).unwrap_or_else(|| panic!("{route} is gone"));
        let names = operation["parameters"].as_array().into_iter().flatten().map(|it| it["name"].to_string());
        assert_has_words(route, &names.collect::<String>(), parameters);
    }
    for (name, members) in entries(include_str!("../released/schemas.txt")) {
        let schema = &api["components"]["schemas"][name];
        let fields: Vec<_> = schema["properties"].as_object().into_iter().flat_map(|it| it.keys()).collect();
        assert_has_words(name, &format!("{fields:?} {}", schema["enum"]), members);
    }
    // Some metrics appear only after a rare event. The system tests compare the page with what nodes report.
    let metrics = get("/metrics").await + include_str!("../../../../docs/reference/metrics.md");
    assert_has_words("/metrics", &metrics, include_str!("../released/metrics.txt"));
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}
