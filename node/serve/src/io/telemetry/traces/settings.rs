//! OpenTelemetry's environment variables. The exporter itself reads the headers, and completes the endpoint.
//!
//! As the specification asks, a value that is not supported is logged and replaced by its default. Only a mistake in where
//! the spans go turns traces off.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use opentelemetry::KeyValue;
use percent_encoding::percent_decode_str;
use tracing::warn;
use url::{Position, Url};

/// The longest timeout, in milliseconds. It also stands in for 0, which means no limit.
const TIMEOUT_MILLIS_MAX: u64 = 600_000;

/// How traces are exported.
#[derive(Clone)]
pub(super) struct TraceSettings {
    pub(super) endpoint: Url,
    pub(super) is_grpc: bool,
    /// A CA file to trust instead of the system's roots.
    pub(super) certificate: Option<String>,
    pub(super) timeout: Duration,
    pub(super) service_name: Option<String>,
    /// Further attributes of the resource.
    pub(super) attributes: Vec<KeyValue>,
    /// The fraction of traces to sample.
    pub(super) ratio: f64,
    /// How long spans are batched. Shorter than the standard 5 s, because a killed node loses them.
    pub(super) delay: Duration,
    /// Queue capacity; further spans are dropped.
    pub(super) queue_max: usize,
    pub(super) batch_max: usize,
}

/// Looks up variables; an empty one counts as unset.
struct OtelVariables<F>(F);

impl TraceSettings {
    /// Reads the settings, or returns `None` if tracing is not enabled.
    pub(super) fn read(lookup: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, String> {
        let variables = OtelVariables(lookup);
        let is_asked_for = variables.otlp("ENDPOINT").is_some();
        match variables.word("OTEL_TRACES_EXPORTER").as_deref() {
            _ if variables.word("OTEL_SDK_DISABLED").is_some_and(|word| word == "true") => return Ok(None),
            Some("otlp") => {}
            None if is_asked_for => {}
            Some("none") | None => return Ok(None),
            Some(other) => return Err(format!("OTEL_TRACES_EXPORTER is `{other}`: use `otlp` or `none`")),
        }
        let is_grpc = match variables.otlp("PROTOCOL").as_deref() {
            Some("grpc") => true,
            Some("http/protobuf") | None => false,
            Some(other) => {
                return Err(format!("OTEL_EXPORTER_OTLP_PROTOCOL is `{other}`: use `grpc` or `http/protobuf`"));
            }
        };
        if variables.otlp("COMPRESSION").is_some_and(|compression| compression != "none") {
            warn!("{} is ignored: spans are sent uncompressed", variables.otlp_name("COMPRESSION"));
        }
        let timeout_millis = match variables.number(&variables.otlp_name("TIMEOUT"), 10_000, 0..=u64::MAX) {
            0 => TIMEOUT_MILLIS_MAX,
            millis => millis.min(TIMEOUT_MILLIS_MAX),
        };
        let settings = Self {
            endpoint: variables.endpoint(is_grpc)?,
            is_grpc,
            certificate: variables.otlp("CERTIFICATE"),
            timeout: Duration::from_millis(timeout_millis),
            service_name: variables.text("OTEL_SERVICE_NAME"),
            attributes: variables.attributes(),
            ratio: variables.ratio(),
            // The cluster forgets an unused path, and with it the id of its trace, after a minute.
            delay: Duration::from_millis(variables.number("OTEL_BSP_SCHEDULE_DELAY", 250, 0..=30_000)),
            queue_max: variables.number("OTEL_BSP_MAX_QUEUE_SIZE", 2048, 1..=1 << 20),
            batch_max: variables.number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 512, 1..=1 << 20),
        };
        Ok((settings.ratio > 0.0).then_some(settings))
    }

    /// Host and port, for the log.
    pub(super) fn collector(&self) -> &str {
        &self.endpoint[Position::BeforeHost..Position::AfterPort]
    }

    /// Formats an exporter error without any secrets from the endpoint URL.
    pub(super) fn redact(&self, error: &impl Display) -> String {
        let secrets =
            [&self.endpoint[Position::BeforeUsername..Position::BeforeHost], &self.endpoint[Position::AfterPath..]];
        secrets.iter().fold(error.to_string(), |text, secret| text.replace(secret, ""))
    }
}

impl<F: Fn(&str) -> Option<String>> OtelVariables<F> {
    fn text(&self, name: &str) -> Option<String> {
        self.0(name).filter(|value| !value.is_empty())
    }

    fn word(&self, name: &str) -> Option<String> {
        self.text(name).map(|value| value.to_ascii_lowercase())
    }

    /// The variable for traces if it is set, else the one for all signals.
    fn otlp_name(&self, suffix: &str) -> String {
        let own = format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}");
        if self.text(&own).is_some() { own } else { format!("OTEL_EXPORTER_OTLP_{suffix}") }
    }

    fn otlp(&self, suffix: &str) -> Option<String> {
        self.text(&self.otlp_name(suffix))
    }

    fn number<T: FromStr + PartialOrd + Display>(&self, name: &str, default: T, range: RangeInclusive<T>) -> T {
        let Some(text) = self.text(name) else { return default };
        text.parse().ok().filter(|number| range.contains(number)).unwrap_or_else(|| {
            warn!("{name} is `{text}`, so {default} applies: use a number from {} to {}", range.start(), range.end());
            default
        })
    }

    /// The SDK's own detector does not decode the pairs.
    fn attributes(&self) -> Vec<KeyValue> {
        let decode = |part: &str| percent_decode_str(part.trim()).decode_utf8_lossy().into_owned();
        let text = self.text("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
        let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| KeyValue::new(decode(key), decode(value))).collect()
    }

    fn endpoint(&self, is_grpc: bool) -> Result<Url, String> {
        let default = if is_grpc { "http://localhost:4317" } else { "http://localhost:4318" };
        let mut text = self.otlp("ENDPOINT").unwrap_or_else(|| default.into());
        if is_grpc && !text.contains("://") {
            let is_plain = self.otlp("INSECURE").is_some_and(|value| value.eq_ignore_ascii_case("true"));
            text.insert_str(0, if is_plain { "http://" } else { "https://" });
        }
        let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| format!("{} must be a URL such as {default}", self.otlp_name("ENDPOINT")))
    }

    /// Callers are linked and never become parents, so `parentbased_` changes nothing.
    fn ratio(&self) -> f64 {
        match self.word("OTEL_TRACES_SAMPLER").as_deref().map(|name| name.trim_start_matches("parentbased_")) {
            Some("always_on") | None => 1.0,
            Some("always_off") => 0.0,
            Some("traceidratio") => self.number("OTEL_TRACES_SAMPLER_ARG", 1.0, 0.0..=1.0),
            Some(other) => {
                warn!("OTEL_TRACES_SAMPLER is `{other}`, so all traces are kept: use `always_on` or `traceidratio`");
                1.0
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads settings from `NAME=value` pairs that omit the `OTEL_` prefix.
    fn read(pairs: &str) -> Result<Option<TraceSettings>, String> {
        TraceSettings::read(|name| {
            pairs.split(' ').find_map(|pair| Some(pair.strip_prefix(&name[5..])?.strip_prefix('=')?.to_owned()))
        })
    }

    #[test]
    fn traces_are_off_by_default() {
        assert!(read("EXPORTER_OTLP_ENDPOINT=").unwrap().is_none());
        for off in ["SDK_DISABLED=TRUE", "TRACES_EXPORTER=none", "TRACES_SAMPLER=parentbased_always_off"] {
            assert!(read(&format!("EXPORTER_OTLP_ENDPOINT=http://a {off}")).unwrap().is_none(), "{off}");
        }
        let both =
            read("EXPORTER_OTLP_ENDPOINT=http://a EXPORTER_OTLP_TRACES_ENDPOINT=b:1 EXPORTER_OTLP_PROTOCOL=grpc");
        assert_eq!(both.unwrap().unwrap().endpoint.as_str(), "https://b:1/");
    }

    #[test]
    fn errors_name_the_variable() {
        for (name, value) in [("EXPORTER_OTLP_PROTOCOL", "http/json"), ("EXPORTER_OTLP_ENDPOINT", "a:4318")] {
            let result = read(&format!("TRACES_EXPORTER=otlp {name}={value}"));
            assert!(result.is_err_and(|error| error.contains(name)), "{name}");
        }
    }

    #[test]
    fn unsupported_values_fall_back() {
        let with = |pairs| read(&format!("TRACES_EXPORTER=otlp {pairs}")).unwrap().unwrap();
        assert_eq!(with("EXPORTER_OTLP_COMPRESSION=gzip BSP_MAX_QUEUE_SIZE=0").queue_max, 2048);
        assert_eq!(with("EXPORTER_OTLP_TIMEOUT=0").timeout, Duration::from_secs(600));
        assert_eq!(with("EXPORTER_OTLP_TIMEOUT=5s").timeout, Duration::from_secs(10));
        assert!(with("TRACES_SAMPLER=xray").ratio >= 1.0);
        assert!(with("TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=NaN").ratio >= 1.0);
    }
}
