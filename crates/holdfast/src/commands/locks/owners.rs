//! `holdfast force-release-all`: ends what a dead client holds and waits for.

use std::net::IpAddr;

use clap::Args;
use clap::builder::{FalseyValueParser, NonEmptyStringValueParser};
use holdfast_api::{ForceReleaseAllRequest, OwnerHold, OwnerHolds, OwnerReleased};
use holdfast_client::{Answer, CallError, Client};

use super::force::InterventionArgs;
use crate::api::{ClientArgs, OutputArgs, call_and_print, client, given};
use crate::output::duration;
use crate::output::exit::{DENIED, Failure, note};
use crate::output::print::{row, table};

/// The owner of the holds that a take-over copied from Redis.
const COPIED_OWNER: &str = "redis@upstream";
const COPIED_WARNING: &str = "the holds of redis@upstream can include ordinary data that the take-over's patterns copied. \
    Releasing them deletes that data from the cluster, and a later hand-back deletes it from Redis too";

#[derive(Debug, Args)]
pub(crate) struct ForceReleaseAllArgs {
    /// The owner label; HOST also matches the owners HOST:PID
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    owner: String,
    /// List the affected holds and waits without changing them, and show when each hold was last renewed
    #[arg(long, env = "HOLDFAST_DRY_RUN", value_parser = FalseyValueParser::new())]
    dry_run: bool,
    /// Only holds up to this fence, as --dry-run shows it; default: the holds that exist now. All of the owner's waits are
    /// cancelled, including newer ones
    #[arg(long, env = "HOLDFAST_MAX_FENCE", value_name = "N")]
    max_fence: Option<u64>,
    /// Only names with this prefix
    #[arg(long, env = "HOLDFAST_PREFIX", value_name = "TEXT")]
    prefix: Option<String>,
    #[command(flatten)]
    intervention: InterventionArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn force_release_all(args: &ForceReleaseAllArgs) -> Result<(), Failure> {
    let (client, prefix) = (client(&args.client)?, given(args.prefix.clone()));
    if args.owner.parse::<IpAddr>().is_ok() {
        note(&format!("the Redis clients at this address have a separate owner: redis@{}", args.owner));
    }
    let is_copied = args.owner == COPIED_OWNER;
    if is_copied && args.output.json {
        note(COPIED_WARNING);
    }
    let warning = if is_copied { format!("\nwarning: {COPIED_WARNING}") } else { String::new() };
    if args.dry_run {
        let text = |found: &OwnerHolds| preview(found) + &warning;
        return call_and_print(client.holds_of(&args.owner, prefix.as_deref()), &args.output, text);
    }
    let request = ForceReleaseAllRequest {
        owner: args.owner.clone(),
        reason: args.intervention.reason.clone(),
        max_fence: args.max_fence,
        prefix,
        by: Some(args.intervention.by()),
    };
    let mut skipped = 0;
    let ending = async { end_all(&client, request).await.inspect(|ended| skipped = ended.skipped) };
    call_and_print(ending, &args.output, |ended: &OwnerReleased| match (ended.released, ended.left) {
        (0, 0) => format!("no holds or waits of {} were ended", args.owner),
        (holds, waits) => {
            let ended = holds_and_waits(holds, waits);
            format!(
                "ended {ended} of {}; holders will find out when they next renew or release{warning}",
                args.owner
            )
        }
    })?;
    match skipped {
        0 => Ok(()),
        _ => Err(Failure::new(
            DENIED,
            format!("skipped {skipped} more because you do not have the operate permission for those locks"),
        )),
    }
}

/// Repeats the request until nothing remains, and sums the results. The maximum fence is chosen first, so that later
/// requests cannot revoke a newer hold.
async fn end_all(
    client: &Client,
    mut request: ForceReleaseAllRequest,
) -> Result<Answer<OwnerReleased>, CallError> {
    if request.max_fence.is_none() {
        let seen = client.holds_of(&request.owner, request.prefix.as_deref()).await?;
        request.max_fence = Some(seen.max_fence.unwrap_or(1));
    }
    let (mut released, mut left) = (0, 0);
    loop {
        let mut response = client.force_release_all(&request).await?;
        (released, left) = (released + response.released, left + response.left);
        if response.remaining == 0 {
            response.value = OwnerReleased { released, left, ..response.value };
            response.json = serde_json::json!(response.value).to_string().into();
            return Ok(response);
        }
    }
}

fn preview(found: &OwnerHolds) -> String {
    let mut rows = vec![row(["NAME", "OWNER", "FENCE", "RENEWAL"])];
    rows.extend(
        found
            .holds
            .iter()
            .map(|hold| row([&hold.name, &hold.owner, &hold.fence.to_string(), &renewal(hold)])),
    );
    rows.extend(found.waits.iter().map(|wait| row([&wait.name, &wait.owner, "waiting", "-"])));
    let all = holds_and_waits(found.holds_total, found.waits_total);
    let exactly = found.max_fence.map(|fence| format!("; --max-fence {fence} excludes newer holds"));
    let connections = found.redis_connections.map(|open| {
        format!(
            "\nRedis connections: {} acquired these locks, and this owner has {open} open",
            found.redis_takers
        )
    });
    format!(
        "{}\n{all} would end{}{}{}",
        table(&rows),
        exactly.unwrap_or_default(),
        connections.unwrap_or_default(),
        living_warning(found).unwrap_or_default()
    )
}

fn renewal(hold: &OwnerHold) -> String {
    match (hold.renewed_ms_ago, hold.renewal.as_str()) {
        (Some(ms), _) => format!("renewed {} ago", duration::text(ms)),
        (None, "overdue") => "overdue".into(),
        (None, "not_due") => "not due yet".into(),
        (None, _) => "unknown".into(),
    }
}

/// One crashed process does not show that its host is dead.
fn living_warning(found: &OwnerHolds) -> Option<String> {
    let holds = |count| if count == 1 { "1 hold is".into() } else { format!("{count} holds are") };
    let fact = match (found.renewed_total, found.holds_total.saturating_sub(found.overdue_total)) {
        (0, 0) => return None,
        (0, others) => format!("{} not known to be overdue", holds(others)),
        (1, _) => "1 hold was renewed and is not overdue".into(),
        (renewed, _) => format!("{renewed} holds were renewed and are not overdue"),
    };
    Some(format!(
        "\n{fact}, so a running process may be affected. To target only one process, pass its full OWNER"
    ))
}

fn holds_and_waits(holds: u64, waits: u64) -> String {
    let plural = |count| if count == 1 { "" } else { "s" };
    format!("{holds} hold{} and {waits} wait{}", plural(holds), plural(waits))
}
