//! `holdfast access`, and the first section of docs/operate/security.md.

use std::process::Command;

use holdfast_tests::{Cluster, LoopbackHost, Setup, holdfast};

use super::secured::Secured;

const PAGE: &str = include_str!("../../../../docs/operate/security.md");

fn blocks(text: &str, language: &str) -> String {
    text.split(&format!("```{language}\n")).skip(1).map(|rest| rest.split("```").next().unwrap()).collect()
}

/// Runs a script in an empty directory. Returns its standard output and its standard error.
fn shell(script: &str, variables: &[(&str, &str)]) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let path = format!("{}:{}", holdfast().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(&directory).env("PATH", path).env("HOLDFAST_TIMEOUT", "60s");
    let output = command.envs(variables.iter().copied()).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{stdout}{stderr}");
    (stdout, stderr)
}

#[test]
fn the_security_quick_start_prints_what_the_page_shows() {
    let (section, host) = (PAGE.split("\n## ").nth(1).unwrap(), LoopbackHost::choose());
    let node = host.reserve(1).remove(0);
    let script = blocks(section, "sh").replace("10.0.0.1", &node.client.ip().to_string());
    let variables = [
        ("HOLDFAST_LISTEN", &*node.client.to_string()),
        ("HOLDFAST_PEER_LISTEN", &node.peer.to_string()),
        ("HOLDFAST_ENDPOINTS", &format!("https://{}", node.client)),
    ];
    let (stdout, stderr) = shell(&format!("trap 'kill $!; wait' EXIT\n{script}"), &variables);
    assert!(stdout.ends_with(&blocks(section, "text")), "{stdout}{stderr}");
    holdfast_access::parse(&blocks(
        PAGE.split("\n## The access policy").nth(1).unwrap().split("\n## ").next().unwrap(),
        "toml",
    ))
    .unwrap();
}

#[tokio::test]
async fn diff_and_apply_show_when_the_default_permissions_are_removed_or_return() {
    let secured = Secured::start(Setup::nodes(1), &[]).await;
    let certs = secured.certs("olga");
    let variables = [("HOLDFAST_ENDPOINTS", &*secured.olga.url), ("HOLDFAST_CERTS", certs.to_str().unwrap())];
    let access = |policy: &str, command: &str| {
        shell(&format!("echo '{policy}' | holdfast access {command} -"), &variables)
    };
    let hold = r#"default for every client certificate or key: hold "*""#;
    for (policy, command, sign) in [
        ("[ops]", "diff", Some('-')),
        ("enforce = false", "apply", None),
        ("[ops]", "apply", Some('-')),
        ("[billing]", "apply", None),
        ("enforce = false", "apply", Some('+')),
    ] {
        let (stdout, stderr) = access(policy, command);
        let shown = stdout.lines().find(|line| line.ends_with(hold)).and_then(|line| line.chars().next());
        assert_eq!((shown, stderr.contains("warning")), (sign, sign.is_some()), "{policy}: {stdout}{stderr}");
    }
    let (stdout, stderr) = access("[ops]", "apply --json");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&stdout).unwrap()["revision"], 5);
    assert!(stderr.contains(&format!("- {hold}")) && stderr.contains("warning"), "{stderr}");
}

#[tokio::test]
async fn the_steps_for_the_first_policy_find_the_existing_clients() {
    let Some(_) = test_support::require_program("openssl") else { return };
    let secured = Secured::start(Setup::nodes(1), &[]).await;
    secured.apply("enforce = false").await;
    secured.certs("holdfast-metrics");
    secured.certificate("billing").get("/v1/locks/invoices").await.ok();
    let steps = blocks(PAGE.split("\n## ").nth(2).unwrap(), "sh")
        .replace("https://n1.example:7101", &secured.olga.url);
    let script = format!("cd '{}'/..\n{steps}", secured.certs("olga").display());
    let (stdout, _) = shell(&script, &[("no_proxy", "*")]);
    assert!(stdout.starts_with("billing\nholdfast-metrics\n"), "{stdout}");
    assert!(stdout.contains(r#"holdfast_access_would_refuse_total{caller="billing""#), "{stdout}");
}

#[tokio::test]
async fn without_tls_a_policy_must_keep_its_author_admin() {
    let cluster = Cluster::start(1).await;
    let script = r#"
        holdfast access key ops > made
        printf '\357\273\277[ops]\r\nkeys = ["%s"]\r\nadmin = true\r\n' "$(tail -1 made)" > text
        holdfast access apply text || echo refused
        holdfast access diff text --check > changes || echo differs
        grep -qx -e '- default for every client: admin' changes
        head -1 made > key
        export HOLDFAST_API_KEY_FILE=key
        holdfast access apply text | tail -1
        holdfast access apply text
        holdfast access show | cmp - text
        holdfast access diff text --check
        holdfast access try ops admin
        holdfast cluster backup file > /dev/null
        test "$(stat -c %a file)" = 600
        holdfast access try ops hold a || echo "status $?"
        echo '[ops]' | holdfast access apply - || echo refused
        echo 'enforce = false' | holdfast access apply - --replaces 7 || echo outdated
        HOLDFAST_API_KEY_FILE= holdfast get a || echo "status $?"
    "#;
    let (stdout, stderr) = shell(script, &[("HOLDFAST_ENDPOINTS", cluster.client(1).url())]);
    let expected = [
        "refused",
        "differs",
        "revision 1 replaces revision 0",
        "revision 1 already has this policy",
        "yes: line 3: admin = true",
        "no: the policy does not grant this permission to \"ops\"",
        "status 1",
        "refused",
        "outdated",
        "status 77",
    ];
    assert_eq!(stdout.lines().collect::<Vec<_>>(), expected, "{stderr}");
    assert_eq!(stderr.matches("would lock you out").count(), 2, "{stderr}");
}

#[test]
fn an_invalid_policy_is_explained_without_a_cluster() {
    for (content, cause) in [
        (r"[a]\nhold = 1", "text: line 2: a.hold"),
        (r"\377\376[\0", "line 1 is not UTF-8. Save the file as UTF-8"),
        (r"\n# \351", "line 2"),
        (r" \n", "is empty"),
    ] {
        let (stdout, stderr) = shell(
            &format!("printf '{content}' > text; holdfast access try a admin --file text || echo $?"),
            &[],
        );
        assert!(stdout == "64\n" && stderr.contains(cause), "{stderr}");
    }
}

#[tokio::test]
async fn restore_warns_that_removed_keys_come_back() {
    let cluster = Cluster::start(1).await;
    let script = r#"
        holdfast cluster backup open
        echo 'enforce = false' | holdfast access apply -
        holdfast cluster backup secured
        holdfast restore open --data-dir a --node-id 1
        holdfast restore secured --data-dir b --node-id 1
    "#;
    let (_, stderr) = shell(script, &[("HOLDFAST_ENDPOINTS", cluster.client(1).url())]);
    assert_eq!(stderr.matches("that were removed after the backup").count(), 1, "{stderr}");
}
