//! No log, listing, error, metric or file contains a token.

use std::fs;
use std::time::Duration;

use bytes::Bytes;
use holdfast_tests::{Attempt, Cluster, PATIENCE, Setup, eventually, new_token};
use hyper::Method;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_in_no_listing_error_metric_log_or_file() {
    let cluster = Setup { log_level: "debug,openraft=trace".into(), ..Setup::nodes(3) }.start().await;
    let mut tokens = Vec::new();
    let mut said = String::new();
    for number in 0..6 {
        let lock = format!("db-{number}");
        let holder = Attempt::at(&lock).owner("holder").ttl_ms(600_000);
        cluster.retrying_client(number).acquire(&holder).await.ok();
        let waiter = Attempt::at(&lock).owner("waiter").wait_ms(60_000);
        let (client, attempt) = (cluster.retrying_client(number + 1), waiter.clone());
        tokio::spawn(async move { client.acquire(&attempt).await });
        eventually(PATIENCE, "it waits", async || {
            (cluster.retrying_client(0).lock(&lock).await.body["queue_length"] == 1).then_some(())
        })
        .await;
        let refused = Attempt::at(&lock);
        let client = cluster.client(1 + (number % 3) as u64);
        for response in [
            client.acquire(&refused).await.unwrap(),
            client.acquire(&Attempt::at(&lock).with_token(&holder.token)).await.unwrap(),
            client.renew(&refused).await.unwrap(),
            client.release(&refused).await.unwrap(),
            client.acquire(&Attempt::at(&lock).with_token(format!("{}!", holder.token))).await.unwrap(),
            client.lock(&lock).await.unwrap(),
        ] {
            said.push_str(&format!("{response:?}\n"));
        }
        let wrong = json!({ "token": [holder.token], "owner": 1 });
        let response =
            client.post(&format!("/v1/locks/{lock}/acquire"), &wrong, Duration::ZERO).await.unwrap();
        said.push_str(&format!("{response:?}\n"));
        let looked_up = json!({ "token": holder.token });
        for (path, body) in [("attempt", Some(&looked_up)), ("why", None), ("history", None)] {
            let path = format!("/v1/locks/{lock}/{path}");
            let response = match body {
                Some(body) => client.post(&path, body, Duration::ZERO).await.unwrap(),
                None => client.get(&path).await.unwrap(),
            };
            said.push_str(&format!("{response:?}\n"));
        }
        tokens.extend([holder.token, waiter.token, refused.token]);
    }
    for id in cluster.ids() {
        for path in ["/v1/locks", "/v1/cluster", "/metrics", "/openapi.json", "/debug/digest", "/readyz"] {
            said.push_str(&format!("{:?}\n", cluster.client(id).get(path).await.unwrap()));
        }
    }
    let endpoints = cluster.ids().into_iter().map(|id| cluster.client(id).url().to_owned());
    let watch = holdfast_client::Client::builder().endpoints(endpoints).build().unwrap();
    let mut watch = watch.watch("", Some(0));
    for _ in 0..12 {
        said.push_str(&format!("{:?}\n", watch.next().await.unwrap()));
    }
    cluster.kill_all();
    for node in cluster.nodes() {
        let log = node.log();
        assert!(log.contains("name=\"db-"), "the log is as talkative as it can be");
        said.push_str(&log);
        for entry in fs::read_dir(node.data_dir()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_file() {
                said.push_str(&String::from_utf8_lossy(&fs::read(path).unwrap()));
            }
        }
    }
    for token in &tokens {
        let at = said.find(token.as_str());
        assert!(at.is_none(), "a token is here: {:?}", at.map(|at| said.split_at(at).0.lines().last()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_token_itself_releases_or_renews() {
    let cluster = Cluster::start(3).await;
    let former = Attempt::at("db").owner("me");
    cluster.client(1).acquire(&former).await.unwrap().ok();
    cluster.client(1).release(&former).await.unwrap().ok();
    let hold = Attempt::at("db").owner("me").ttl_ms(600_000);
    let fence = cluster.client(1).acquire(&hold).await.unwrap().ok().fence();
    let other_case: String =
        hold.token.chars().map(|c| if c.is_ascii_lowercase() { c.to_ascii_uppercase() } else { c }).collect();
    let guesses = [former.token.clone(), hold.token[..16].into(), other_case, format!("{}0", hold.token)];
    for token in guesses.into_iter().filter(|token| *token != hold.token) {
        let guess = Attempt::at("db").with_token(token);
        for id in cluster.ids() {
            let renewed = cluster.client(id).renew(&guess).await.unwrap();
            assert!(matches!(renewed.code(), "not_holder" | "lease_released"), "{renewed:?}");
            let released = cluster.client(id).release(&guess).await.unwrap();
            // A former holder's repeated release succeeds and changes nothing.
            assert!(released.is_ok() == (guess.token == former.token), "{released:?}");
            assert_eq!(cluster.client(id).lock("db").await.unwrap().ok().held_fence(), Some(fence));
        }
    }
}

/// The stored hashes of a token, in each form that a log could print.
fn hashes(lock: &str, token: &str) -> Vec<String> {
    let len = u32::try_from(lock.len()).unwrap().to_be_bytes();
    let attempt = [b"holdfast attempt 1\n", &len[..], lock.as_bytes(), token.as_bytes()].concat();
    let many = [b"holdfast many 1\n", token.as_bytes()].concat();
    let session = [b"holdfast session 1\n", token.as_bytes()].concat();
    let written = |of: Vec<u8>| {
        let hash = Sha256::digest(of);
        let hex: String = hash[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let numbers: Vec<_> = hash[..8].iter().map(u8::to_string).collect();
        let escaped = format!("{:?}", Bytes::copy_from_slice(&hash[..16]));
        [hex, numbers.join(", "), numbers.join(","), escaped.trim_matches(['b', '"']).to_owned()]
    };
    [attempt, many, session].into_iter().flat_map(written).collect()
}

/// Puts a token wherever a client may think of putting it.
async fn send_misplaced_token(cluster: &Cluster, node: u64, lock: &str, token: &str) {
    let client = cluster.client(node);
    let with_token = json!({ "token": token });
    let bearer = format!("Bearer {token}");
    let headers = [
        ("content-type", "application/json"),
        ("authorization", &*bearer),
        ("x-token", token),
        ("cookie", token),
        ("user-agent", token),
    ];
    for (method, path, body) in [
        (Method::POST, format!("/v1/locks/{lock}/renew"), with_token.clone()),
        (Method::POST, format!("/v1/locks/{lock}/renew"), json!({"token": [token]})),
        (Method::POST, format!("/v1/locks/{lock}/renew"), json!({"token": token, "ttl_ms": token})),
        (Method::POST, format!("/v1/locks/{lock}/renew"), json!({"token": token, token: 1})),
        (Method::POST, format!("/v1/locks/{token}/release"), with_token.clone()),
        (Method::POST, format!("/v1/locks/{lock}/renew/{token}"), with_token.clone()),
        (Method::POST, format!("/v1/locks/{lock}/{token}"), with_token.clone()),
        (Method::POST, format!("/v1/sessions/{token}/renew"), with_token.clone()),
        (Method::POST, "/v1/release".into(), with_token.clone()),
        (Method::POST, format!("/v1/locks/{lock}/attempt"), with_token.clone()),
    ] {
        let body = Bytes::from(body.to_string());
        client.send_with(method, &path, &headers, body, Duration::ZERO).await.unwrap();
    }
    let quiet = &headers[1..];
    for (method, path, body) in [
        (Method::GET, format!("/v1/locks/{lock}?token={token}"), Value::Null),
        (Method::GET, format!("/v1/locks?after={token}&token={token}"), Value::Null),
        (Method::GET, format!("/v1/events?prefix={token}&since={token}"), Value::Null),
        (Method::GET, format!("/{token}"), Value::Null),
        (Method::GET, format!("/v1/sessions/{token}"), Value::Null),
        (Method::DELETE, format!("/v1/cluster/members/{token}"), Value::Null),
        (Method::PATCH, format!("/v1/locks/{lock}/{token}"), Value::Null),
        (Method::POST, format!("/v1/locks/{lock}/renew"), json!(token)),
        (
            Method::POST,
            format!("/v1/locks/{lock}/acquire"),
            json!({"metadata": {"token": token}, "owner": 1}),
        ),
    ] {
        let body = Bytes::from(if body.is_null() { String::new() } else { body.to_string() });
        client.send_with(method, &path, quiet, body, Duration::ZERO).await.unwrap();
    }
    for bytes in [
        format!("{token}\r\n\r\n"),
        format!("GET /{token} HTTP/9.9\r\n\r\n"),
        format!("POST /v1/locks/{lock}/renew HTTP/1.1\r\nhost: x\r\ncontent-length: {token}\r\n\r\n{token}"),
        // HTTP/2 with prior knowledge, and no frame behind it.
        format!("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n{token}{token}"),
    ] {
        let mut stream = TcpStream::connect(cluster.node(node).addresses().client).await.unwrap();
        stream.write_all(bytes.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut response = Vec::new();
        let read = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut response)).await;
        drop(read.expect("it is answered or cut")); // A cut connection is a response, too.
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_log_level_shows_a_token_or_its_hash() {
    for format in ["text", "json"] {
        let mut setup = Setup { log_level: "trace".into(), ..Setup::nodes(3) };
        setup.args = ["--log-format", format, "--slow-request", "1ms"].map(Into::into).into();
        let cluster = setup.start().await;
        let mut secrets = Vec::new();
        for id in cluster.ids() {
            let lock = format!("db-{id}");
            let holder = Attempt::at(&lock).ttl_ms(600_000);
            cluster.client(id).acquire(&holder).await.unwrap().ok();
            cluster.client(id).renew(&holder).await.unwrap().ok();
            let waiter = Attempt::at(&lock).wait_ms(50);
            cluster.client(id).acquire(&waiter).await.unwrap();
            let several = json!({"locks": [{"name": format!("a-{id}")}, {"name": format!("b-{id}")}], "token": new_token()});
            cluster.client(id).post("/v1/acquire", &several, Duration::ZERO).await.unwrap().ok();
            let session = json!({"token": new_token()});
            let opened =
                cluster.client(id).post("/v1/sessions", &session, Duration::ZERO).await.unwrap().ok();
            let path = format!("/v1/sessions/{}/end", opened.body["id"].as_str().unwrap());
            cluster.client(id).post(&path, &session, Duration::ZERO).await.unwrap().ok();
            send_misplaced_token(&cluster, id, &lock, &holder.token).await;
            cluster.client(id).release(&holder).await.unwrap();
            let of_bodies = [&several, &session].map(|body| body["token"].as_str().unwrap().to_owned());
            secrets.extend(
                [holder.token, waiter.token].into_iter().chain(of_bodies).map(|token| (lock.clone(), token)),
            );
        }
        cluster.kill_all();
        for node in cluster.nodes() {
            let log = node.log();
            assert!(log.contains("openraft") && log.contains("/v1/locks/{name}/renew"), "it is talkative");
            for (lock, token) in &secrets {
                let hidden = hashes(lock, token).into_iter().chain([token.clone()]);
                for secret in hidden {
                    let line = log.lines().find(|line| line.contains(&secret));
                    assert_eq!(line, None, "{secret} of {token} at {lock}");
                }
            }
        }
    }
}
