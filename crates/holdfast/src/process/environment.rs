//! Empty environment variables. Build systems and Compose pass unset variables on as empty ones.

use clap::Command;
use clap::builder::{OsStr, Resettable};

/// Makes all options ignore their variable if it is empty.
pub(crate) fn without_empty_variables(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let is_empty =
            arg.get_env().is_some_and(|name| std::env::var_os(name).is_some_and(|value| value.is_empty()));
        if is_empty { arg.env(Resettable::<OsStr>::Reset) } else { arg }
    });
    command.mut_subcommands(without_empty_variables)
}
