//! The options for certificates.

use std::path::PathBuf;

use holdfast_tls::{NamePattern, NodeTls, RoleNames, TlsMode};

/// Opens the certificate directory, if there is one. The error has the option's key and what is wrong with it.
pub(super) fn resolve(
    certs: Option<PathBuf>,
    mode: Option<String>,
    peer_names: Option<String>,
    operator_names: Option<String>,
) -> Result<Option<NodeTls>, (&'static str, String)> {
    let mode = mode.map(|text| text.parse().map_err(|what| ("tls", what))).transpose()?;
    let roles = RoleNames {
        peers: patterns(peer_names).map_err(|what| ("peer_names", what))?,
        operators: patterns(operator_names).map_err(|what| ("operator_names", what))?,
    };
    match certs {
        Some(directory) => NodeTls::open(&directory, mode.unwrap_or(TlsMode::Only), roles)
            .map(Some)
            .map_err(|error| ("certs", format!("cannot be used: {error}"))),
        None if mode.is_none() && roles == RoleNames::default() => Ok(None),
        None => {
            let what = "is required when tls, peer_names or operator_names is set: specify the node's certificate directory";
            Err(("certs", what.to_owned()))
        }
    }
}

fn patterns(text: Option<String>) -> Result<Vec<NamePattern>, String> {
    text.iter().flat_map(|text| text.split(',')).map(str::parse).collect()
}

/// Changes `http://` to `https://` under `tls = "only"`, so that `advertise` and `join` need no edit for the switch.
pub(super) fn upgrade_url(url: String, tls: Option<&NodeTls>) -> String {
    match (url.strip_prefix("http://"), tls.map(NodeTls::mode)) {
        (Some(rest), Some(TlsMode::Only)) => format!("https://{rest}"),
        _ => url,
    }
}

#[cfg(test)]
mod tests {
    use crate::config::ServeOptions;

    #[test]
    fn an_invalid_tls_option_is_reported_and_never_falls_back_to_plaintext() {
        for (line, key) in [
            ("tls = 'only'", "certs"),
            ("tls = 'on'", "tls"),
            ("certs = '/no/such/folder'", "certs"),
            ("peer_names = ['a.example', '*.b.example']", "certs"),
            ("peer_names = ['a.example', '*']", "peer_names"),
            ("operator_names = 'olga,,piet'", "operator_names"),
            ("health_listen = '7100'", "health_listen"),
        ] {
            let options = ServeOptions::from_toml(&format!("node_id = 1\ndata_dir = 'd'\n{line}")).unwrap();
            assert_eq!(options.resolve().unwrap_err().key, key, "{line}");
        }
    }
}
