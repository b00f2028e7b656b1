//! The exchanges that Terraform and OpenTofu make with an HTTP backend that locks.

use serde_json::{Value, json};

use crate::client::{Reply, Service, token};

/// The lock info and headers that Terraform and OpenTofu send.
fn request(method: &str, path: &str, info: Option<&Value>) -> String {
    let body = info.map(Value::to_string).unwrap_or_default();
    let len = body.len();
    format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nUser-Agent: Go-http-client/1.1\r\nContent-Length: {len}\r\n\
         Content-Md5: 1B2M2Y8AsgTpgAmY7PhCfg==\r\nContent-Type: application/json\r\nAccept-Encoding: gzip\r\n\
         Connection: close\r\n\r\n{body}"
    )
}

fn info(id: &str, who: &str) -> Value {
    json!({
        "ID": id, "Operation": "OperationTypeApply", "Info": "", "Who": who, "Version": "1.9.5",
        "Created": "2026-03-01T08:12:31.224591Z", "Path": ""
    })
}

async fn lock(service: &Service, path: &str, info: &Value) -> Reply {
    service.raw(request("LOCK", path, Some(info))).await
}

async fn unlock(service: &Service, info: Option<&Value>) -> Reply {
    service.raw(request("UNLOCK", "/v1/terraform/prod", info)).await
}

const PROD: &str = "/v1/terraform/prod";
const OLGA: &str = "9f0c2f1e-6a83-4c5f-b1a4-2d7c0b7a6b10";
const PIET: &str = "0d1c9a55-2f6e-95a1-7f30-0d6a4c2bd0f9";

#[tokio::test]
async fn a_second_run_sees_the_lock_info_and_locks_after_the_unlock() {
    let service = Service::start().await;
    let (olga, piet) = (info(OLGA, "olga@laptop"), info(PIET, "piet@ci"));
    let fence = lock(&service, PROD, &olga).await.ok()["fence"].clone();
    // A client that lost the response sends the same again.
    assert_eq!(lock(&service, PROD, &olga).await.ok()["fence"], fence);
    let held = lock(&service, PROD, &piet).await;
    assert_eq!((held.status, held.json()), (423, olga.clone()));
    let holder = service.get("/v1/locks/prod").await.ok()["holders"][0].clone();
    assert_eq!((&holder["owner"], &holder["ttl_ms"]), (&json!("olga@laptop"), &json!(43_200_000)));
    for _ in 0..2 {
        unlock(&service, Some(&olga)).await.ok();
    }
    lock(&service, PROD, &piet).await.ok();
    // Olga no longer holds the lock, and her unlock does not release Piet's hold.
    unlock(&service, Some(&olga)).await.ok();
    assert_eq!(lock(&service, PROD, &olga).await.status, 409);
    assert_eq!(service.get("/v1/locks/prod").await.ok()["holders"][0]["owner"], "piet@ci");
    service.stop().await;
}

#[tokio::test]
async fn every_form_of_force_unlock_frees_the_state() {
    let service = Service::start().await;
    for by in [None, Some(json!({"ID": OLGA, "Who": "", "Created": "0001-01-01T00:00:00Z"}))] {
        let run = info(OLGA, "olga@laptop");
        let lock_path = format!("/v1/terraform/{}", if by.is_none() { "prod" } else { "stage" });
        lock(&service, &lock_path, &run).await.ok();
        service.raw(request("UNLOCK", &lock_path, by.as_ref())).await.ok();
        assert_eq!(service.get(&lock_path.replace("terraform", "locks")).await.ok()["state"], "free");
    }
    let past = service.get("/v1/locks/prod/history").await.ok();
    assert_eq!(
        (&past["endings"][0]["ended"], &past["endings"][0]["by"]),
        (&json!("forced"), &json!("force-unlock"))
    );
    // The run whose lock was taken away is told so.
    unlock(&service, Some(&info(OLGA, "olga@laptop"))).await.problem("lease_forced");
    // There is nothing left to free.
    unlock(&service, None).await.ok();
    service.stop().await;
}

#[tokio::test]
async fn the_url_sets_the_ttl_and_other_holders_appear_as_lock_info() {
    let service = Service::start().await;
    lock(&service, "/v1/terraform/prod?ttl_ms=3600000", &info(OLGA, "olga@laptop")).await.ok();
    assert_eq!(service.get("/v1/locks/prod").await.ok()["holders"][0]["ttl_ms"], 3_600_000);
    let too_long = lock(&service, "/v1/terraform/x?ttl_ms=1", &info(OLGA, "olga@laptop")).await;
    assert!(too_long.detail("invalid_argument").starts_with("`ttl_ms`"));
    assert!(lock(&service, PROD, &json!({"Who": "x"})).await.detail("invalid_argument").starts_with("`ID`"));
    assert_eq!(service.get(PROD).await.header("allow"), Some("LOCK, UNLOCK, OPTIONS"));

    service.post("/v1/locks/net/acquire", json!({"owner": "cron", "token": token('a')})).await.ok();
    let held = lock(&service, "/v1/terraform/net", &info(PIET, "piet@ci")).await;
    let told = held.json();
    assert_eq!(
        (held.status, &told["Who"], &told["Created"]),
        (423, &json!("cron"), &json!("0001-01-01T00:00:00Z"))
    );
    assert!(!told["ID"].as_str().unwrap().is_empty());
    service.stop().await;
}
