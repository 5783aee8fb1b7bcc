use openapi::apis::{configuration::Configuration, kv_api, leases_api, Error};
use openapi::models::{self, Command, JsonBytes, SimpleCommand, StoredValue};

fn text(value: &str) -> JsonBytes {
    JsonBytes::String(value.into())
}

/// This generator takes a binary body as a file.
async fn put(api: &Configuration, key: &str, value: &[u8]) {
    std::fs::write("value", value).unwrap();
    kv_api::put_key(api, key, "value".into(), None, None, None, None, None, None)
        .await
        .unwrap();
}

/// The error is the status of the response.
async fn get(api: &Configuration, key: &str) -> Result<JsonBytes, u16> {
    let accept = Some("application/json");
    match kv_api::get_key(api, key, None, None, None, None, accept, None).await {
        Err(Error::ResponseError(response)) => Err(response.status.as_u16()),
        entry => Ok(*entry.unwrap().value),
    }
}

async fn propose(api: &Configuration, commands: Vec<Command>) -> Vec<models::Result> {
    let proposal = models::Proposal::new(commands);
    let response = kv_api::propose(api, proposal, None, None, None).await;
    response.unwrap().results
}

/// Grants a lease that writes the key if it is absent.
async fn grant(api: &Configuration, key: &str) -> models::GrantResponse {
    let mut write = models::FirstWrite::new(text(key), text("x"));
    write.expect_absent = Some(true);
    let mut request = models::GrantRequest::new(600_000);
    request.first_write = Some(write.into());
    let response = leases_api::grant_lease(api, request, None, None, None).await;
    response.unwrap()
}

async fn lock(api: &Configuration) -> models::LockResponse {
    let mut request = models::LockRequest::new(text("lock"), text("me"), 600_000);
    request.wait_ms = Some(0.0);
    let response = leases_api::request_lock(api, request, None, None, None).await;
    response.unwrap()
}

async fn revoke(api: &Configuration, id: &str) {
    leases_api::revoke_lease(api, id, None, None).await.unwrap();
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let api = &Configuration {
        base_path: std::env::args().nth(1).unwrap(),
        ..Default::default()
    };
    put(api, "a/b+c", b"hello").await;
    if let Ok(JsonBytes::String(value)) = get(api, "a/b+c").await {
        println!("text {value}");
    }
    assert_eq!(get(api, "a/b c").await, Err(400));
    put(api, "bytes", b"\xff\x00").await;
    if let Ok(JsonBytes::Base64Bytes(value)) = get(api, "bytes").await {
        println!("binary {}", value.base64);
    }

    let read = |key| Command::Get(models::GetCommand::new(Default::default(), text(key)).into());
    let set = |key, value| models::SetCommand::new(Default::default(), text(key), value).into();
    let delete = Command::Set(set("bytes", None));
    let results = propose(api, vec![read("a/b+c"), delete, read("bytes")]).await;
    assert_eq!(results[2].value, Some(None));
    if let StoredValue::String(value) = *results[0].value.clone().flatten().unwrap() {
        println!("proposal {value} {}", results[1].version.unwrap());
    }

    for is_absent in [true, false] {
        let mut check = models::Check::new(text("txn"));
        check.expect_absent = Some(true);
        let write = SimpleCommand::Set(set("txn", Some(StoredValue::String("x".into()))));
        let mut txn = models::TxnCommand::new(Default::default(), vec![write]);
        txn.checks = Some(vec![check]);
        let results = propose(api, vec![Command::Txn(txn.into())]).await;
        assert_eq!(results[0].ok, is_absent);
        assert_eq!(grant(api, "first").await.first_write.unwrap().ok, is_absent);
    }

    let (held, refused) = (lock(api).await, lock(api).await);
    revoke(api, &held.id).await;
    let token = lock(api).await.token.unwrap();
    println!("lock {} {}", refused.ok, token > held.token.unwrap());

    let lease = grant(api, "leased").await;
    assert_eq!(get(api, "leased").await, Ok(text("x")));
    let renewed = leases_api::renew_lease(api, &lease.id, None, None).await;
    revoke(api, &lease.id).await;
    let (ttl_ms, status) = (renewed.unwrap().ttl_ms, get(api, "leased").await);
    println!(
        "lease {} {ttl_ms} {}",
        lease.token_base,
        status.unwrap_err()
    );
}
