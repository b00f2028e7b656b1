//! `holdfast list`: the locks that are in use.

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_api::Overview;
use holdfast_client::Page;

use crate::api::{
    ClientArgs, FilterArgs, OutputArgs, ReadArgs, client, consistency, given, note_if_stale,
    parse_list_limit, read,
};
use crate::output::exit::{Failure, note};
use crate::output::{contention, print};

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Rank the contended locks by their time without progress, as the console and `top` do
    #[arg(long, env = "HOLDFAST_CONTENDED", value_parser = FalseyValueParser::new(), conflicts_with = "after")]
    contended: bool,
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
    let page = Page { prefix: args.filter.prefix(), after: given(args.after.clone()), limit: args.limit };
    let mut query = args.filter.query();
    let needs_scan = query.iter().any(|(parameter, value)| *parameter != "prefix" && value.is_some());
    query.extend([("after", page.after.clone()), ("limit", page.limit.map(|limit| limit.to_string()))]);
    let consistency = consistency(&args.read);
    if args.contended {
        return read(client.read::<Overview>("/v1/overview", &query, consistency), &args.output, ranking);
    }
    let mut unlisted = 0;
    let list = async {
        if !needs_scan {
            return client.list(&page, consistency).await;
        }
        let list = client.read("/v1/locks", &query, consistency).await?;
        if args.filter.waiting && !args.output.json {
            query.retain(|(parameter, _)| *parameter != "waiting");
            let overview = client.read::<Overview>("/v1/overview", &query, consistency).await;
            let contended = overview.iter().flat_map(|overview| &overview.contended);
            unlisted = contended.filter(|lock| lock.waiting == 0).count();
        }
        Ok(list)
    };
    read(list, &args.output, print::list)?;
    note_if_stale(&args.read, &args.output);
    if unlisted > 0 {
        note("other locks are contended but have no waiters: see `holdfast list --contended`");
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
