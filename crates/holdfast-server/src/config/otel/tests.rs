use super::*;
use crate::config::TraceConfig;

const COLLECTOR: &str = "OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318";

/// The configuration and the warnings for `NAME=VALUE NAME=VALUE …` and the node's own options.
fn resolve(variables: &str, endpoint: &str, ratio: &str) -> (Option<TraceConfig>, String) {
    let pairs = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    let mut otel = OtelVariables::new(pairs.map(|(name, value)| (name.into(), value.into())));
    let config = TraceConfig::resolve(Some(endpoint.into()), Some(ratio.into()), &mut otel).unwrap();
    (config, otel.warnings().join("\n"))
}

fn with_collector(variables: &str) -> (Option<TraceConfig>, String) {
    resolve(&format!("{COLLECTOR} {variables}"), "", "")
}

#[test]
fn the_option_overrides_the_traces_endpoint_which_overrides_the_general_one() {
    let url = |variables: &str, own| resolve(variables, own, "").0.map(|config| config.url);
    let both = format!("{COLLECTOR} OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://t:1/spans?a=b");
    assert_eq!(url("OTEL_EXPORTER_OTLP_ENDPOINT=", ""), None);
    assert_eq!(url(COLLECTOR, "").unwrap(), "http://c:4318/v1/traces");
    assert_eq!(url("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://t:1", "").unwrap(), "http://t:1/");
    assert_eq!(url(&both, "").unwrap(), "http://t:1/spans?a=b");
    assert_eq!(url(&both, "https://own/otlp/").unwrap(), "https://own/otlp/v1/traces");
}

#[test]
fn an_unusable_endpoint_turns_traces_off_with_a_warning() {
    for name in ["OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"] {
        for value in ["grpc://c:4318", "c:4318", "/", "http://", "%&!"] {
            let (config, warnings) = with_collector(&format!("{name}={value}"));
            assert!(config.is_none() && warnings.starts_with(&format!("{name} is ignored")), "{value}");
        }
    }
}

#[test]
fn a_disabled_sdk_or_another_exporter_turns_traces_off() {
    for (variable, is_on, is_warned) in [
        ("OTEL_SDK_DISABLED=true", false, false),
        ("OTEL_SDK_DISABLED=TRUE", false, false),
        ("OTEL_SDK_DISABLED=False", true, false),
        ("OTEL_SDK_DISABLED=", true, false),
        ("OTEL_SDK_DISABLED=1", true, true),
        ("OTEL_TRACES_EXPORTER=none", false, false),
        ("OTEL_TRACES_EXPORTER=None", false, false),
        ("OTEL_TRACES_EXPORTER=zipkin", false, true),
        ("OTEL_TRACES_EXPORTER=console,otlp", true, false),
        ("OTEL_TRACES_EXPORTER=unheard", true, true),
    ] {
        let (config, warnings) = with_collector(variable);
        assert_eq!((config.is_some(), !warnings.is_empty()), (is_on, is_warned), "{variable}");
    }
}

#[test]
fn only_a_disabled_sdk_overrides_the_nodes_own_endpoint() {
    assert!(resolve("OTEL_TRACES_EXPORTER=none", "http://own", "").0.is_some());
    let (config, warnings) = resolve("OTEL_SDK_DISABLED=true", "http://own", "");
    assert!(config.is_none() && warnings.contains("--otlp-endpoint"), "{warnings}");
}

#[test]
fn the_sampler_and_its_argument_count_unless_the_node_has_a_ratio() {
    for (sampler, argument, own, expected, is_warned) in [
        ("", "0.5", "", (1.0, true), false),
        ("always_on", "0.5", "", (1.0, false), false),
        ("ALWAYS_OFF", "", "", (0.0, false), false),
        ("parentbased_always_off", "", "", (0.0, true), false),
        ("traceidratio", "0.25", "", (0.25, false), false),
        ("parentbased_traceidratio", "0.25", "", (0.25, true), false),
        ("traceidratio", "", "", (1.0, false), false),
        ("traceidratio", "2", "", (1.0, false), true),
        ("xray", "", "", (1.0, true), true),
        ("always_off", "", "0.5", (0.5, true), false),
    ] {
        let variables =
            format!("{COLLECTOR} OTEL_TRACES_SAMPLER={sampler} OTEL_TRACES_SAMPLER_ARG={argument}");
        let (config, warnings) = resolve(&variables, "", own);
        let sampling = config.unwrap().sampling;
        assert_eq!((sampling.ratio(), sampling.is_parent_based), expected, "{variables}");
        assert_eq!(!warnings.is_empty(), is_warned, "{variables}");
    }
}

#[test]
fn service_name_timeout_and_propagators_are_read() {
    let config = |variables: &str| with_collector(variables).0.unwrap();
    let attributes = "OTEL_RESOURCE_ATTRIBUTES=a=b,service.name=my%20locks";
    assert_eq!(config("").service_name, "holdfast");
    assert_eq!(config(attributes).service_name, "my locks");
    assert_eq!(config(&format!("{attributes} OTEL_SERVICE_NAME=locks")).service_name, "locks");
    let timeouts = "OTEL_EXPORTER_OTLP_TIMEOUT=1 OTEL_EXPORTER_OTLP_TRACES_TIMEOUT=250";
    assert_eq!(config(timeouts).timeout, Duration::from_millis(250));
    assert!(config("OTEL_EXPORTER_OTLP_TIMEOUT=0").timeout > Duration::from_secs(86_400));
    assert!(config("OTEL_PROPAGATORS=baggage,tracecontext").reads_traceparent);
    assert!(!config("OTEL_PROPAGATORS=none").reads_traceparent);
}

#[test]
fn an_unsupported_exporter_option_warns_only_while_traces_are_on() {
    for option in ["PROTOCOL=grpc", "TRACES_COMPRESSION=gzip", "CERTIFICATE=ca.pem", "TIMEOUT=soon"] {
        let variable = format!("OTEL_EXPORTER_OTLP_{option}");
        let (config, warnings) = with_collector(&variable);
        assert!(config.is_some() && warnings.starts_with(variable.split('=').next().unwrap()), "{warnings}");
        assert_eq!(resolve(&variable, "", ""), (None, String::new()));
    }
    assert_eq!(with_collector("OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf").1, "");
}
