//! `holdfast whoami`: shows the authenticated caller and its permissions.

use clap::Args;
use holdfast_api::WhoAmI;

use crate::api::{ClientArgs, OutputArgs, call_and_print, client};
use crate::output::exit::Failure;
use crate::output::print;

#[derive(Debug, Args)]
pub(crate) struct WhoamiArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(args: &WhoamiArgs) -> Result<(), Failure> {
    call_and_print(client(&args.client)?.whoami(), &args.output, text)
}

fn text(who: &WhoAmI) -> String {
    let yes_or_no = |is_so| if is_so { "yes" } else { "no" }.to_owned();
    let locks =
        |patterns: &[String]| if patterns.is_empty() { "no locks".into() } else { patterns.join(", ") };
    let caller = who.caller.as_ref().map(|caller| format!("{caller}, by its {}", who.proof));
    print::pairs(&[
        ("caller", caller.unwrap_or_else(|| "unauthenticated".into())),
        ("enforced", yes_or_no(who.enforced)),
        ("read", locks(&who.read)),
        ("hold", locks(&who.hold)),
        ("operate", locks(&who.operate)),
        ("admin", yes_or_no(who.admin)),
        ("metrics", yes_or_no(who.metrics)),
    ])
}
