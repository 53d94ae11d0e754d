//! The flags for logs and traces.

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum LogFormat {
    /// Text on a terminal, JSON otherwise.
    #[default]
    Auto,
    /// Compact text.
    Human,
    /// One JSON object per line.
    Json,
}

/// What a program writes and sends about its own work.
#[derive(Debug, Clone, clap::Args)]
pub struct TelemetryArgs {
    /// Log format (set the level with RUST_LOG)
    #[arg(long, env = "LOG_FORMAT", value_name = "FORMAT", value_enum, default_value_t, global = true)]
    pub log_format: LogFormat,

    /// Export traces to this OpenTelemetry collector (OTLP/HTTP), such as http://127.0.0.1:4318
    #[arg(
        long,
        env = "OTEL_EXPORTER_OTLP_ENDPOINT",
        hide_env_values = true,
        value_name = "URL",
        default_value = "",
        hide_default_value = true,
        global = true
    )]
    pub otlp_endpoint: String,
}
