//! Numbered permits over HTTP.

use holdfast_api::{SLOTS_GRANTED_MAX, SLOTS_LISTED_MAX};
use serde_json::{Value, json};

use crate::client::{Service, token};

async fn acquire(service: &Service, letter: char, permits: usize) -> Value {
    let body = json!({"token": token(letter), "limit": 1_000_000, "permits": permits});
    service.post("/v1/locks/gpus/acquire", body).await.ok()
}

#[tokio::test]
async fn grants_renewals_listings_and_the_history_show_slots() {
    let service = Service::start().await;
    let call = async |verb: &str, letter| {
        service.post(&format!("/v1/locks/gpus/{verb}"), json!({"token": token(letter)})).await.ok()
    };
    assert_eq!(acquire(&service, 'a', 1).await["slots"], json!([0]));
    assert_eq!(acquire(&service, 'b', 1).await["slots"], json!([1]));
    call("release", 'a').await;
    assert_eq!(call("renew", 'b').await["slots"], json!([1]));
    assert_eq!(call("attempt", 'b').await["slots"], json!([1]));
    assert_eq!(service.get("/v1/locks").await.ok()["locks"][0]["holders"][0]["slots"], json!([1]));
    assert_eq!(service.get("/v1/locks/gpus/history").await.ok()["endings"][0]["slots"], json!([0]));

    let locks = json!([{"name": "db"}, {"name": "gpus", "limit": 1_000_000, "permits": 2}]);
    let many = service.post("/v1/acquire", json!({"locks": locks})).await.ok();
    assert_eq!((many["grants"][0].get("slots"), &many["grants"][1]["slots"]), (None, &json!([0, 2])));
    service.stop().await;
}

#[tokio::test]
async fn a_very_large_hold_occupies_slots_that_responses_omit() {
    let service = Service::start().await;
    let len = |hold: &Value| hold["slots"].as_array().map(Vec::len);
    assert_eq!(len(&acquire(&service, 'a', SLOTS_LISTED_MAX).await), Some(SLOTS_LISTED_MAX));
    assert_eq!(len(&acquire(&service, 'b', SLOTS_GRANTED_MAX).await), Some(SLOTS_GRANTED_MAX));
    assert_eq!(len(&acquire(&service, 'c', 900_000).await), None);
    assert_eq!(acquire(&service, 'd', 1).await["slots"], json!([911_000]));
    let lock = service.get("/v1/locks/gpus").await.ok();
    let listed: Vec<_> = lock["holders"].as_array().unwrap().iter().map(len).collect();
    assert_eq!(listed, [Some(SLOTS_LISTED_MAX), None, None, Some(1)]);
    service.stop().await;
}
