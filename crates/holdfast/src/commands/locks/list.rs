//! `holdfast list`: the locks that are in use.

use clap::Args;
use clap::builder::{FalseyValueParser, NonEmptyStringValueParser};
use holdfast_client::api::{LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, Lock, LockList};
use holdfast_client::{Answer, CallError, Client, Page};
use serde_json::Value;

use crate::api::{ClientArgs, OutputArgs, ReadArgs, answer, client, consistency, given, parse_list_limit};
use crate::output::exit::Failure;
use crate::output::print;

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
    match args.waiting || args.owner.is_some() {
        true => answer(search(&client, page, args), &args.output, print::list),
        false => answer(client.list(&page, consistency(&args.read)), &args.output, print::list),
    }
}

/// Reads pages until it has one page of matches, or has seen every lock. The answer's JSON has only the matches, and the
/// `seq` of the first page, so that a watch from there misses nothing.
async fn search(client: &Client, page: Page, args: &ListArgs) -> Result<Answer<LockList>, CallError> {
    let limit = page.limit.unwrap_or(LIST_LIMIT_DEFAULT);
    let mut page = Page { limit: Some(LIST_LIMIT_MAX), ..page };
    let (mut found, mut first_seq) = (Vec::new(), None);
    loop {
        let mut answer = client.list(&page, consistency(&args.read)).await?;
        let seq = *first_seq.get_or_insert(answer.seq);
        let mut json: Value = answer.parse()?;
        let matches = answer.locks.iter().enumerate().filter(|(_, lock)| args.matches(lock));
        found.extend(matches.map(|(at, _)| json["locks"][at].take()));
        page.after = answer.next.clone();
        if found.len() > limit || page.after.is_none() {
            json["next"] = if found.len() > limit { found[limit - 1]["name"].clone() } else { Value::Null };
            found.truncate(limit);
            json["locks"] = found.into();
            json["seq"] = seq.into();
            answer.json = json.to_string().into();
            answer.value = answer.parse()?;
            return Ok(answer);
        }
    }
}

impl ListArgs {
    fn matches(&self, lock: &Lock) -> bool {
        let is_held_by = |owner: &String| {
            let mut rests = lock.holders.iter().filter_map(|holder| holder.owner.strip_prefix(owner));
            rests.any(|rest| rest.is_empty() || rest.starts_with(':'))
        };
        (!self.waiting || lock.queue_length > 0) && self.owner.as_ref().is_none_or(is_held_by)
    }
}
