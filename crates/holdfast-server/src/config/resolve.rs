//! Validates the options of `holdfast serve`, and fills in their defaults.

use std::path::PathBuf;
use std::time::Duration;

use holdfast_core::ClusterVersion;
use holdfast_service::node::{MetricPrefixes, PoisonEntry, Promotion, Timing};

use super::address::{check_host_port, parse_base_url, parse_initial_cluster};
use super::audit;
use super::issuers;
use super::tls::{self, upgrade_url};
use super::{
    BackupPlan, ConfigError, LISTEN_DEFAULT, LOG_LEVEL_DEFAULT, LogFormat, OtelVariables,
    PEER_LISTEN_DEFAULT, PortConfig, RedisConfig, ServeConfig, ServeOptions, TableBudget, TraceConfig, given,
    given_path, upstream,
};

/// The default threshold for logging slow requests.
const SLOW_REQUEST_DEFAULT: Duration = Duration::from_secs(1);
/// Node ids fit into a JSON number.
const NODE_ID_MAX: u64 = (1 << 53) - 1;
const HEARTBEAT_MS: std::ops::RangeInclusive<u64> = 10..=10_000;
const BACKUP_EVERY_MS: std::ops::RangeInclusive<u64> = 1_000..=366 * 24 * 3_600_000;
/// Longer than the idle timeouts of load balancers (60 to 600 s). If the node closed first, a request could be lost.
const IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(660);
const IDLE_TIMEOUT_MS: std::ops::RangeInclusive<u64> = 10_000..=24 * 3_600_000;
const BACKUPS_KEPT: std::ops::RangeInclusive<u64> = 1..=10_000;
const BACKUPS_KEPT_DEFAULT: u64 = 24;
const ELECTION_MAX_MS: u64 = 120_000;
/// A follower must miss several heartbeats before it calls for an election.
const HEARTBEATS_MISSED_MIN: u64 = 3;

impl ServeOptions {
    /// Checks everything and fills in the defaults.
    ///
    /// # Errors
    /// The first option that cannot be used.
    pub fn resolve(self) -> Result<ServeConfig, ConfigError> {
        self.resolve_with(&mut OtelVariables::default())
    }

    /// Like [`ServeOptions::resolve`], and takes the options for traces that are not given from these variables.
    ///
    /// # Errors
    /// The first option that cannot be used. A variable causes at most a warning.
    pub fn resolve_with(self, otel: &mut OtelVariables) -> Result<ServeConfig, ConfigError> {
        let join = join(self.join)?;
        if !join.is_empty() && self.initial_cluster.is_some() {
            let what = "cannot be used together with initial_cluster: a node forms a cluster or joins one";
            return Err(ConfigError::new("join", what));
        }
        let node_id = node_id(self.node_id)?;
        let data_dir = given_path(self.data_dir).ok_or_else(|| {
            ConfigError::new("data_dir", "is missing: give the node a directory of its own")
        })?;
        let tls = tls::resolve(
            given_path(self.certs),
            given(self.tls),
            given(self.peer_names),
            given(self.operator_names),
        )
        .map_err(|(key, what)| ConfigError::new(key, what))?;
        Ok(ServeConfig {
            node_id,
            listen: host_port("listen", self.listen)?.unwrap_or_else(|| LISTEN_DEFAULT.into()),
            peer_listen: host_port("peer_listen", self.peer_listen)?
                .unwrap_or_else(|| PEER_LISTEN_DEFAULT.into()),
            advertise: base_url(self.advertise)?.map(|url| upgrade_url(url, tls.as_ref())),
            peer_advertise: host_port("peer_advertise", self.peer_advertise)?,
            data_dir,
            table_budget: TableBudget::parse(given(self.table_max_memory).as_deref())?,
            initial_cluster: initial_cluster(node_id, self.initial_cluster)?,
            join: join.into_iter().map(|url| upgrade_url(url, tls.as_ref())).collect(),
            promotion: if self.learner == Some(true) { Promotion::Never } else { Promotion::WhenCaughtUp },
            leader_priority: self.leader_priority.unwrap_or_default(),
            max_cluster_version: max_cluster_version(self.max_cluster_version)?,
            timing: timing(self.heartbeat_interval, self.election_timeout, self.election_timeout_max)?,
            log_format: log_format(self.log_format)?,
            log_level: given(self.log_level).unwrap_or_else(|| LOG_LEVEL_DEFAULT.into()),
            slow_request: duration_ms("slow_request", self.slow_request)?
                .map_or(SLOW_REQUEST_DEFAULT, Duration::from_millis),
            audit: audit::resolve(given(self.audit), given_path(self.audit_file))?,
            issuers: issuers::resolve(self.issuers)?,
            traces: TraceConfig::resolve(self.otlp_endpoint, self.trace_sample_ratio, otel)?,
            metric_prefixes: metric_prefixes(self.metrics_prefixes)?,
            backups: backups(self.backup_every, self.backup_dir, self.backup_keep)?,
            idle_timeout: idle_timeout(self.idle_timeout)?,
            skip_entries: skip_entries(self.skip_entries)?,
            page_hosts: page_hosts(self.page_hosts)?,
            page_urls: page_urls(self.page_urls)?,
            tls,
            is_insecure: self.insecure == Some(true),
            health_listen: host_port("health_listen", self.health_listen)?,
            redis_upstream: upstream::resolve(
                self.redis_upstream,
                self.redis_upstream_password_file,
                self.redis_upstream_ca_file,
                given(self.redis_listen.clone()).is_some(),
            )?,
            redis: RedisConfig::new(
                PortConfig {
                    listen: host_port("redis_listen", self.redis_listen)?,
                    advertise: host_port("redis_advertise", self.redis_advertise)?,
                },
                PortConfig {
                    listen: host_port("sentinel_listen", self.sentinel_listen)?,
                    advertise: host_port("sentinel_advertise", self.sentinel_advertise)?,
                },
                given(self.redis_max_memory),
                given(self.redis_trusted_proxies),
            )?,
            allows_flush: false,
        })
    }
}

fn node_id(id: Option<u64>) -> Result<u64, ConfigError> {
    match id {
        Some(id) if (1..=NODE_ID_MAX).contains(&id) => Ok(id),
        Some(id) => {
            let what = format_args!("must be a whole number between 1 and {NODE_ID_MAX}, got {id}");
            Err(ConfigError::new("node_id", what))
        }
        None => {
            Err(ConfigError::new("node_id", "is missing: give each node of a cluster its own number, from 1"))
        }
    }
}

fn host_port(key: &'static str, text: Option<String>) -> Result<Option<String>, ConfigError> {
    let Some(text) = given(text) else { return Ok(None) };
    check_host_port(&text).map_err(|what| ConfigError::new(key, what))?;
    Ok(Some(text))
}

fn base_url(text: Option<String>) -> Result<Option<String>, ConfigError> {
    let url = given(text).map(|text| parse_base_url(&text)).transpose();
    url.map_err(|what| ConfigError::new("advertise", what))
}

fn join(text: Option<String>) -> Result<Vec<String>, ConfigError> {
    let text = given(text).unwrap_or_default();
    let urls = text.split(',').map(str::trim).filter(|url| !url.is_empty()).map(parse_base_url);
    urls.collect::<Result<_, _>>().map_err(|what| ConfigError::new("join", what))
}

fn initial_cluster(node_id: u64, text: Option<String>) -> Result<Vec<(u64, String)>, ConfigError> {
    // Reject an empty list. Treating it as unset would make each node form its own cluster.
    let Some(text) = text else { return Ok(Vec::new()) };
    let error = |what: String| ConfigError::new("initial_cluster", what);
    let members = parse_initial_cluster(&text).map_err(error)?;
    if members.iter().all(|(id, _)| *id != node_id) {
        return Err(error(format!("does not include this node, whose node_id is {node_id}")));
    }
    Ok(members)
}

fn timing(
    heartbeat: Option<String>,
    election_min: Option<String>,
    election_max: Option<String>,
) -> Result<Timing, ConfigError> {
    let default = Timing::default();
    let heartbeat_ms = duration_ms("heartbeat_interval", heartbeat)?.unwrap_or(default.heartbeat_ms);
    let election_min = duration_ms("election_timeout", election_min)?;
    let election_min_ms = election_min.unwrap_or(default.election_min_ms);
    let election_max_ms = duration_ms("election_timeout_max", election_max)?.unwrap_or(match election_min {
        Some(ms) => ms.saturating_mul(2).min(ELECTION_MAX_MS),
        None => default.election_max_ms,
    });
    if !HEARTBEAT_MS.contains(&heartbeat_ms) {
        let (min, max) = (HEARTBEAT_MS.start(), HEARTBEAT_MS.end());
        let what = format_args!("must be between {min}ms and {max}ms, got {heartbeat_ms}ms");
        return Err(ConfigError::new("heartbeat_interval", what));
    }
    let least = heartbeat_ms * HEARTBEATS_MISSED_MIN;
    if !(least..ELECTION_MAX_MS).contains(&election_min_ms) {
        let what = format_args!(
            "must be at least {HEARTBEATS_MISSED_MIN} heartbeat intervals ({least}ms) and below {ELECTION_MAX_MS}ms, \
             got {election_min_ms}ms"
        );
        return Err(ConfigError::new("election_timeout", what));
    }
    if !(election_min_ms + 1..=ELECTION_MAX_MS).contains(&election_max_ms) {
        let what = format_args!(
            "must be above election_timeout ({election_min_ms}ms) and at most {ELECTION_MAX_MS}ms, \
             got {election_max_ms}ms"
        );
        return Err(ConfigError::new("election_timeout_max", what));
    }
    Ok(Timing { heartbeat_ms, election_min_ms, election_max_ms })
}

fn duration_ms(key: &'static str, text: Option<String>) -> Result<Option<u64>, ConfigError> {
    let Some(text) = given(text) else { return Ok(None) };
    let duration: Duration =
        holdfast_api::parse_duration(&text).map_err(|error| ConfigError::new(key, error))?;
    Ok(Some(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
}

fn metric_prefixes(text: Option<String>) -> Result<MetricPrefixes, ConfigError> {
    let Some(text) = given(text) else { return Ok(MetricPrefixes::default()) };
    let groups = MetricPrefixes::new(text.split(',').map(str::trim));
    groups.map_err(|what| ConfigError::new("metrics_prefixes", what))
}

fn idle_timeout(text: Option<String>) -> Result<Duration, ConfigError> {
    let Some(ms) = duration_ms("idle_timeout", text)? else { return Ok(IDLE_TIMEOUT_DEFAULT) };
    if !IDLE_TIMEOUT_MS.contains(&ms) {
        return Err(ConfigError::new(
            "idle_timeout",
            format_args!("must be between 10s and 24h, got {ms}ms"),
        ));
    }
    Ok(Duration::from_millis(ms))
}

/// A cap above the supported versions is valid, so that a node still starts after a downgrade.
fn max_cluster_version(cap: Option<u16>) -> Result<Option<ClusterVersion>, ConfigError> {
    if cap == Some(0) {
        return Err(ConfigError::new(
            "max_cluster_version",
            "must be at least 1: to remove the cap, unset it",
        ));
    }
    Ok(cap.map(ClusterVersion))
}

fn skip_entries(text: Option<String>) -> Result<Vec<PoisonEntry>, ConfigError> {
    let text = given(text).unwrap_or_default();
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries.map(|entry| entry.parse().map_err(|why: String| ConfigError::new("skip_entries", why))).collect()
}

fn page_urls(text: Option<String>) -> Result<Vec<String>, ConfigError> {
    let urls = text.iter().flat_map(|text| text.split(',')).map(str::trim).filter(|url| !url.is_empty());
    urls.map(|url| parse_base_url(url).map_err(|what| ConfigError::new("page_urls", what))).collect()
}

fn page_hosts(text: Option<String>) -> Result<Vec<String>, ConfigError> {
    let text = given(text).unwrap_or_default();
    let hosts = text.split(',').map(str::trim).filter(|host| !host.is_empty());
    let host = |host: &str| {
        // Only host names are needed here, because IP addresses are always allowed.
        let is_name =
            host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'));
        let what = "must be comma-separated host names without a scheme or port";
        is_name.then(|| host.to_owned()).ok_or_else(|| ConfigError::new("page_hosts", what))
    };
    hosts.map(host).collect()
}

fn backups(
    every: Option<String>,
    dir: Option<PathBuf>,
    keep: Option<u64>,
) -> Result<Option<BackupPlan>, ConfigError> {
    let keep = keep.unwrap_or(BACKUPS_KEPT_DEFAULT);
    if !BACKUPS_KEPT.contains(&keep) {
        let (min, max) = (BACKUPS_KEPT.start(), BACKUPS_KEPT.end());
        let what = format_args!("must be a whole number between {min} and {max}, got {keep}");
        return Err(ConfigError::new("backup_keep", what));
    }
    let (ms, dir) = match (duration_ms("backup_every", every)?, given_path(dir)) {
        (None, None) => return Ok(None),
        (Some(_), None) => {
            let what = "is required when backup_every is set: specify a directory for the backups";
            return Err(ConfigError::new("backup_dir", what));
        }
        (None, Some(_)) => {
            let what = "is required when backup_dir is set: specify how often to take a backup";
            return Err(ConfigError::new("backup_every", what));
        }
        (Some(ms), Some(dir)) => (ms, dir),
    };
    if !BACKUP_EVERY_MS.contains(&ms) {
        let what = format_args!("must be between 1s and 8784h, got {ms}ms");
        return Err(ConfigError::new("backup_every", what));
    }
    let keep = usize::try_from(keep).expect("`keep` was range-checked");
    Ok(Some(BackupPlan { every: Duration::from_millis(ms), dir, keep }))
}

fn log_format(text: Option<String>) -> Result<LogFormat, ConfigError> {
    match given(text).as_deref() {
        None | Some("text") => Ok(LogFormat::Text),
        Some("json") => Ok(LogFormat::Json),
        Some(other) => {
            Err(ConfigError::new("log_format", format_args!("must be text or json, got `{other}`")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(value: &str) -> Option<String> {
        Some(value.into())
    }

    fn required() -> ServeOptions {
        ServeOptions { node_id: Some(1), data_dir: Some("data".into()), ..Default::default() }
    }

    fn refused(options: ServeOptions) -> ConfigError {
        options.merge(required()).resolve().unwrap_err()
    }

    #[test]
    fn prefixes_for_the_metrics_are_a_list_that_is_checked() {
        let options = |list| ServeOptions { metrics_prefixes: text(list), ..Default::default() };
        let config = options("jobs/, invoices/").merge(required()).resolve().unwrap();
        assert_eq!(config.metric_prefixes.names().collect::<Vec<_>>(), ["invoices/", "jobs/", "other"]);
        let config = options("").merge(required()).resolve().unwrap();
        assert_eq!(config.metric_prefixes.names().collect::<Vec<_>>(), ["other"]);
        for list in ["a,", "a,a", "other", "a\tb"] {
            assert_eq!(refused(options(list)).key, "metrics_prefixes", "{list}");
        }
    }

    #[test]
    fn the_cap_on_the_cluster_version_is_unset_or_any_version() {
        let options = |cap| ServeOptions { max_cluster_version: cap, ..required() };
        for cap in [None, Some(1), Some(999)] {
            assert_eq!(options(cap).resolve().unwrap().max_cluster_version, cap.map(ClusterVersion));
        }
        assert_eq!(refused(options(Some(0))).key, "max_cluster_version");
    }

    #[test]
    fn a_flag_overrides_the_file_and_the_file_overrides_the_default() {
        let flags = ServeOptions { listen: text("127.0.0.1:1"), log_level: text(""), ..Default::default() };
        let file = ServeOptions::from_toml(
            "node_id = 3\nlisten = \"127.0.0.1:2\"\nlog_level = \"debug\"\ndata_dir = \"/x\"\n",
        );
        let config = flags.merge(file.unwrap()).resolve().unwrap();
        assert_eq!((config.node_id, config.listen.as_str()), (3, "127.0.0.1:1"));
        assert_eq!((config.log_level.as_str(), config.peer_listen.as_str()), ("debug", PEER_LISTEN_DEFAULT));
        assert_eq!(config.timing, Timing::default());
    }

    #[test]
    fn a_missing_required_option_is_named() {
        assert_eq!(ServeOptions::default().resolve().unwrap_err().key, "node_id");
        let options = ServeOptions { node_id: Some(1), ..Default::default() };
        assert_eq!(options.resolve().unwrap_err().key, "data_dir");
    }

    #[test]
    fn an_invalid_option_is_rejected_by_name() {
        let refusals = [
            (ServeOptions { node_id: Some(0), ..Default::default() }, "node_id"),
            (ServeOptions { listen: text("7101"), ..Default::default() }, "listen"),
            (ServeOptions { advertise: text("n1:7101"), ..Default::default() }, "advertise"),
            (ServeOptions { log_format: text("xml"), ..Default::default() }, "log_format"),
            (ServeOptions { slow_request: text("1"), ..Default::default() }, "slow_request"),
            (ServeOptions { otlp_endpoint: text("localhost:4318"), ..Default::default() }, "otlp_endpoint"),
            (ServeOptions { otlp_endpoint: text("grpc://c:4318"), ..Default::default() }, "otlp_endpoint"),
            (ServeOptions { otlp_endpoint: text("http://"), ..Default::default() }, "otlp_endpoint"),
            (ServeOptions { otlp_endpoint: text("http://c d"), ..Default::default() }, "otlp_endpoint"),
            (ServeOptions { trace_sample_ratio: text("1.1"), ..Default::default() }, "trace_sample_ratio"),
            (ServeOptions { trace_sample_ratio: text("all"), ..Default::default() }, "trace_sample_ratio"),
            (
                ServeOptions { initial_cluster: text("2=n2:1,3=n3:1"), ..Default::default() },
                "initial_cluster",
            ),
            (ServeOptions { heartbeat_interval: text("9ms"), ..Default::default() }, "heartbeat_interval"),
            (ServeOptions { heartbeat_interval: text("60"), ..Default::default() }, "heartbeat_interval"),
            (ServeOptions { election_timeout: text("100ms"), ..Default::default() }, "election_timeout"),
            (ServeOptions { backup_every: text("1h"), ..Default::default() }, "backup_dir"),
            (ServeOptions { backup_dir: Some("b".into()), ..Default::default() }, "backup_every"),
            (
                ServeOptions {
                    backup_every: text("999ms"),
                    backup_dir: Some("b".into()),
                    ..Default::default()
                },
                "backup_every",
            ),
            (ServeOptions { backup_keep: Some(0), ..Default::default() }, "backup_keep"),
            (ServeOptions { page_urls: text("http://a,b:1"), ..Default::default() }, "page_urls"),
            (ServeOptions { idle_timeout: text("9s"), ..Default::default() }, "idle_timeout"),
            (
                ServeOptions { page_hosts: text("a.example,http://b.example"), ..Default::default() },
                "page_hosts",
            ),
            (
                ServeOptions { election_timeout_max: text("300ms"), ..Default::default() },
                "election_timeout_max",
            ),
        ];
        for (options, key) in refusals {
            assert_eq!(refused(options).key, key);
        }
    }

    #[test]
    fn traces_need_an_endpoint_and_the_sample_ratio_defaults_to_one() {
        let config = |endpoint, ratio| {
            let options = ServeOptions {
                otlp_endpoint: text(endpoint),
                trace_sample_ratio: text(ratio),
                ..Default::default()
            };
            options.merge(required()).resolve().unwrap()
        };
        assert_eq!(config("", "0.5").traces, None);
        let traces = config("http://127.0.0.1:4318/", "").traces.unwrap();
        assert_eq!((traces.url.as_str(), traces.sampling.ratio()), ("http://127.0.0.1:4318/v1/traces", 1.0));
        assert_eq!(config("http://c:4318", "0.25").traces.unwrap().sampling.ratio(), 0.25);
        assert_eq!(config("http://c:4318/otlp/", "").traces.unwrap().url, "http://c:4318/otlp/v1/traces");
    }

    #[test]
    fn durations_may_have_fractions_and_several_units() {
        let options = ServeOptions {
            backup_every: text("1h30m"),
            backup_dir: Some("b".into()),
            election_timeout: text("1.5s"),
            ..Default::default()
        };
        let config = options.merge(required()).resolve().unwrap();
        assert_eq!((config.backups.unwrap().every.as_secs(), config.timing.election_min_ms), (5_400, 1_500));
    }

    #[test]
    fn page_hosts_are_parsed_as_a_comma_separated_list() {
        let options = ServeOptions { page_hosts: text("a.example, B.example,"), ..Default::default() };
        assert_eq!(options.merge(required()).resolve().unwrap().page_hosts, ["a.example", "B.example"]);
    }

    #[test]
    fn the_maximum_election_timeout_defaults_to_twice_the_minimum() {
        let options = ServeOptions { election_timeout: text("1s"), ..Default::default() };
        let timing = options.merge(required()).resolve().unwrap().timing;
        assert_eq!((timing.election_min_ms, timing.election_max_ms), (1_000, 2_000));
    }

    #[test]
    fn a_node_joins_by_urls_or_forms_a_cluster_but_not_both() {
        let options = ServeOptions { join: text("http://n1:7101/, http://n2:7101"), ..Default::default() };
        let config = options.clone().merge(required()).resolve().unwrap();
        assert_eq!(config.join, ["http://n1:7101", "http://n2:7101"]);
        let both = ServeOptions { initial_cluster: text("1=n1:1"), ..options };
        assert_eq!(refused(both).key, "join");
        assert_eq!(refused(ServeOptions { join: text("n1:7101"), ..Default::default() }).key, "join");
    }
}
