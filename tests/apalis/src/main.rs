//! The manual's program, with a report that does what the file `behaviour` says.

include!(concat!(env!("OUT_DIR"), "/recipe.rs"));

async fn write_report(fence: u64) -> std::io::Result<()> {
    let behaviour = std::fs::read_to_string("behaviour")?;
    println!("writing with fence {fence}");
    match behaviour.as_str() {
        "succeed" => Ok(()),
        "hang" => std::future::pending().await,
        _ => Err(std::io::Error::other("the database is down")),
    }
}
