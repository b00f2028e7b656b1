//! `holdfast serve`: one node.

mod args;

use std::sync::Arc;

use holdfast_server::{Listeners, Liveness, OtelVariables, ServeConfig, ServeOptions};

pub(crate) use self::args::ServeArgs;
use super::{config_file, join};
use crate::output::count;
use crate::output::exit::Failure;
use crate::process::logging::{self, Identity, LogArgs};
use crate::process::runtime;
use crate::process::signals::{self, StopSignals};
use crate::process::systemd::ServiceManager;

/// Runs a node until it is told to stop.
pub(crate) fn run(args: ServeArgs, log: LogArgs) -> Result<(), Failure> {
    let mut otel = OtelVariables::new(std::env::vars_os());
    let config =
        options(args, log)?.resolve_with(&mut otel).map_err(|error| Failure::usage(error.to_string()))?;
    let identity = Arc::new(Identity::of(config.node_id));
    let log = logging::start_for_node(&config.log_level, config.log_format, Some(identity.clone()))?;
    for warning in otel.warnings() {
        tracing::warn!("{warning}");
    }
    raise_descriptor_limit();
    serve(config, &identity).map_err(|failure| log.write_failure(failure))
}

fn serve(config: ServeConfig, identity: &Identity) -> Result<(), Failure> {
    let runtime = runtime::multi_threaded()?;
    tracing::info!("starting with {}", count(runtime.metrics().num_workers(), "worker thread"));
    runtime.block_on(async {
        let mut stop = std::pin::pin!(StopSignals::new()?.first());
        signals::handle_others(config.tls.as_ref().map(|tls| tls.certificates()))?;
        let manager = ServiceManager::of_this_process();
        let (config, listeners) = tokio::select! {
            bound = bind(config) => bound?,
            () = &mut stop => return Ok(()),
        };
        manager.send_status(&format!("opening {}", config.data_dir.display())).await;
        let stopping = async {
            stop.await;
            manager.report_stopping().await;
        };
        let manager = &manager;
        let report_status = |node: Liveness| async move {
            manager.report_status(|| node.status_line(), async || node.responds().await).await
        };
        let born = |id| identity.set_cluster_id(id);
        holdfast_server::serve(config, listeners, stopping, join::join, report_status, born).await.map_err(
            |error| match error.needs_other_options() {
                true => Failure::usage(error.to_string()),
                false => Failure::other(error.to_string()),
            },
        )
    })
}

/// Binds the ports on a detached thread, so that a hanging lookup of a listen address does not delay the exit.
async fn bind(config: ServeConfig) -> Result<(ServeConfig, Listeners), Failure> {
    let (sender, bound) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .spawn(move || drop(sender.send(Listeners::bind(&config).map(|listeners| (config, listeners)))))
        .map_err(|error| Failure::other(format!("cannot start a thread: {error}")))?;
    bound.await.expect("binding does not panic").map_err(|error| Failure::other(error.to_string()))
}

/// Allows the process as many open files as its hard limit does. With a lower limit a node serves fewer clients.
pub(crate) fn raise_descriptor_limit() {
    if let Err(error) = holdfast_os::raise_descriptor_limit() {
        tracing::warn!(%error, "cannot raise the soft limit of open files");
    }
}

/// Flags and environment first, then the file.
pub(crate) fn options(args: ServeArgs, log: LogArgs) -> Result<ServeOptions, Failure> {
    let file = config_file::read(args.config.as_deref())?;
    config_file::check_data_dir(args.data_dir.as_deref(), &file)?;
    let given = ServeOptions {
        node_id: args.node_id,
        listen: args.listen,
        peer_listen: args.peer_listen,
        advertise: args.advertise,
        peer_advertise: args.peer_advertise,
        data_dir: args.data_dir,
        initial_cluster: args.initial_cluster,
        join: args.join,
        learner: args.learner.then_some(true),
        leader_priority: args.leader_priority,
        max_cluster_version: args.max_cluster_version,
        heartbeat_interval: args.heartbeat_interval,
        election_timeout: args.election_timeout,
        election_timeout_max: args.election_timeout_max,
        log_format: log.log_format,
        log_level: log.log_level,
        slow_request: args.slow_request,
        audit: args.audit,
        audit_file: args.audit_file,
        issuers: args.issuers,
        otlp_endpoint: args.otlp_endpoint,
        trace_sample_ratio: args.trace_sample_ratio,
        metrics_prefixes: args.metrics_prefixes,
        backup_every: args.backup_every,
        backup_dir: args.backup_dir,
        backup_keep: args.backup_keep,
        idle_timeout: args.idle_timeout,
        skip_entries: args.skip_entries,
        page_hosts: args.page_hosts,
        page_urls: args.page_urls,
        certs: args.certs,
        insecure: args.insecure.then_some(true),
        tls: args.tls,
        peer_names: args.peer_names,
        operator_names: args.operator_names,
        health_listen: args.health_listen,
        redis_upstream: Some(args.redis_upstream.join(",")),
        redis_upstream_password_file: args.redis_upstream_password_file,
        redis_upstream_ca_file: args.redis_upstream_ca_file,
        redis_listen: args.redis_listen,
        redis_advertise: args.redis_advertise,
        redis_trusted_proxies: args.redis_trusted_proxies,
        sentinel_listen: args.sentinel_listen,
        sentinel_advertise: args.sentinel_advertise,
        redis_max_memory: args.redis_max_memory,
        table_max_memory: args.table_max_memory,
    };
    Ok(given.merge(file))
}
