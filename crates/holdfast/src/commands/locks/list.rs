//! `holdfast list`: the locks that are in use.

use clap::Args;
use clap::builder::{FalseyValueParser, NonEmptyStringValueParser};
use holdfast_api::latest::Overview;
use holdfast_client::{Page, Search};

use crate::api::{ClientArgs, OutputArgs, ReadArgs, client, consistency, given, parse_list_limit, read};
use crate::output::exit::{Failure, note};
use crate::output::{contention, print};

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Only names with this prefix; it overrides --prefix
    #[arg(value_name = "PREFIX")]
    leading_prefix: Option<String>,
    /// Only locks that this owner holds; HOST also matches the owners HOST:PID. It has no variable
    // `holdfast lock` sets HOLDFAST_OWNER, which must not narrow a list that its command asks for.
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    owner: Option<String>,
    /// Only locks that have waiters
    #[arg(long, env = "HOLDFAST_WAITING", value_parser = FalseyValueParser::new())]
    waiting: bool,
    /// Rank the contended locks by waiters, refusals and time waited, as the web page and `top` do
    #[arg(long, env = "HOLDFAST_CONTENDED", value_parser = FalseyValueParser::new(), conflicts_with = "after")]
    contended: bool,
    /// Only locks with this text in their name or in an owner, in any case
    #[arg(long, env = "HOLDFAST_SEARCH", value_name = "TEXT")]
    search: Option<String>,
    /// Only names with this prefix
    #[arg(long, env = "HOLDFAST_PREFIX", value_name = "TEXT")]
    prefix: Option<String>,
    /// Only names that sort after this one
    #[arg(long, env = "HOLDFAST_AFTER", value_name = "NAME")]
    after: Option<String>,
    /// The page size, 1 to 1000; default 100
    #[arg(long, env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_list_limit)]
    limit: Option<usize>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(args: &ListArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let prefix = given(args.leading_prefix.clone().or_else(|| args.prefix.clone()));
    let page = Page { prefix, after: given(args.after.clone()), limit: args.limit };
    let search =
        Search { text: given(args.search.clone()), owner: args.owner.clone(), has_waiters: args.waiting };
    let consistency = consistency(&args.read);
    if args.contended {
        return read(client.overview(&page, &search, "contention", consistency), &args.output, ranking);
    }
    let mut unlisted = 0;
    let list = async {
        if search.text.is_none() && search.owner.is_none() && !search.has_waiters {
            return client.list(&page, consistency).await;
        }
        let list = client.search(&page, &search, consistency).await?;
        if args.waiting && !args.output.json {
            let all = Search { has_waiters: false, ..search.clone() };
            let overview = client.overview(&page, &all, "contention", consistency).await;
            let contended = overview.iter().flat_map(|overview| &overview.contended);
            unlisted = contended.filter(|lock| lock.waiting == 0).count();
        }
        Ok(list)
    };
    read(list, &args.output, print::list)?;
    if unlisted > 0 {
        note("other locks refuse callers that do not wait: see `holdfast list --contended`");
    }
    Ok(())
}

fn ranking(overview: &Overview) -> String {
    let mut rows = vec![["NAME"].into_iter().chain(contention::HEADINGS).map(String::from).collect()];
    rows.extend(
        overview.locks.iter().filter(|lock| lock.contended).map(|lock| contention::cells(lock).to_vec()),
    );
    let verdict = contention::verdict(overview, rows.len() - 1).map(|verdict| format!("\n{verdict}"));
    print::table(&rows) + &verdict.unwrap_or_default()
}
