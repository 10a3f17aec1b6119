package telemetry

import (
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
)

// Exporters of spans; OTLP takes the metrics too.
const (
	None   = "none"
	Stdout = "stdout"
	OTLP   = "otlp"
)

// Formats and levels of the log.
const (
	Text  = "text"
	JSON  = "json"
	Debug = "debug"
	Info  = "info"
	Warn  = "warn"
	Error = "error"
)

// DefaultShutdown bounds the last flush where the settings do not.
const DefaultShutdown = 2 * time.Second

// Config are the settings of a process. Empty words mean the first of each list.
type Config struct {
	// Exporter is none, stdout or otlp.
	Exporter string `yaml:"exporter"`
	// TracesExporter and MetricsExporter take its place for one signal. Empty: OTEL_TRACES_EXPORTER or
	// OTEL_METRICS_EXPORTER, or else Exporter.
	TracesExporter  string `yaml:"tracesExporter"`
	MetricsExporter string `yaml:"metricsExporter"`
	// Endpoint of the OTLP collector: host:port is plain text, http:// and https:// say so. Empty: the value of
	// OTEL_EXPORTER_OTLP_ENDPOINT, or of the variables for TRACES and METRICS alone.
	Endpoint string `yaml:"endpoint"`
	// Protocol is grpc, http/protobuf or http/json. Empty: the value of OTEL_EXPORTER_OTLP_PROTOCOL, or else grpc.
	Protocol string `yaml:"protocol"`
	// SampleRatio is the part of the traces that begin here that is recorded, 0 to 1; the sampling of a caller is followed.
	SampleRatio float64 `yaml:"sampleRatio"`
	// MaxTracesPerSecond bounds the traces that SampleRatio chooses, and the traces of slow and failed sends.
	MaxTracesPerSecond int `yaml:"maxTracesPerSecond"`
	// SlowSend is the duration from which a send has a trace at any ratio. With 0, no send counts as slow.
	SlowSend time.Duration `yaml:"slowSend"`
	// LogLevel is info, debug, warn or error.
	LogLevel string `yaml:"logLevel"`
	// LogFormat is text or json.
	LogFormat string `yaml:"logFormat"`
	// DebugListen is the address of metrics, health and pprof; empty: none.
	DebugListen string `yaml:"debugListen"`
	// HideNames keeps the names of topics and consumer groups from /metrics. A collector still gets them.
	HideNames bool `yaml:"hideNames"`
	// Instance is service.instance.id; empty: made of host and process.
	Instance string `yaml:"instance"`
	// ShutdownTimeout bounds the last flush; 0: 2 s.
	ShutdownTimeout time.Duration `yaml:"shutdownTimeout"`

	// Group says to which nodes the process belongs, such as cluster and broker: attributes tandem.NAME of the resource, which /metrics
	// shows as labels tandem_NAME of target_info. Metrics without labels keep matching `up` in queries.
	Group map[string]string `yaml:"-"`

	// Neighbours may read /metrics; nil: everyone may.
	Neighbours *network.Neighbours `yaml:"-"`

	LogWriter  io.Writer `yaml:"-"` // nil: standard error
	SpanWriter io.Writer `yaml:"-"` // of the stdout exporter; nil: standard output
}

// Docs describe the keys of a Config.
var Docs = map[string]string{
	"exporter": "Selects where traces and metrics are sent: none, stdout or otlp. The debug port serves /metrics " +
		"in any case.",
	"tracesExporter": "Selects where traces are sent: none, stdout or otlp. If it is empty, the variable " +
		"OTEL_TRACES_EXPORTER decides, and then `telemetry.exporter`.",
	"metricsExporter": "Selects where metrics are pushed: none or otlp. If it is empty, the variable " +
		"OTEL_METRICS_EXPORTER decides, and then `telemetry.exporter`.",
	"endpoint": "The address of an OTLP collector, as host:port or as an http or https URL. If it is empty, " +
		"the variable OTEL_EXPORTER_OTLP_ENDPOINT is used.",
	"protocol": "How the collector is called: grpc, http/protobuf or http/json. If it is empty, the variable " +
		"OTEL_EXPORTER_OTLP_PROTOCOL decides. The default is grpc, unless the endpoint ends in /v1/traces.",
	"sampleRatio": "The fraction of new traces that the process records, from 0 to 1. Rare events, such as " +
		"elections, are recorded at any ratio.",
	"maxTracesPerSecond": "The most traces that the process begins each second by its sample ratio, and for slow " +
		"or failed sends, which come first. Rare events, and traces that a caller has sampled or requested, do not " +
		"count. 100 suits production. With 0, only the traces of slow and failed sends are limited, to 100.",
	"slowSend": "A send that takes this long in a proxy or a storage has a trace at any sample ratio, as a failed " +
		"send has. With 0, no send counts as slow.",
	"logLevel":  "The lowest level of the lines that the process logs: debug, info, warn or error.",
	"logFormat": "The format of the lines that the process logs: text or json.",
	"debugListen": "The address of the debug port, which has no login. It serves health checks to everyone, " +
		"metrics to private addresses and `rights.openTo`, and profiles to loopback. An empty value closes the port.",
	"hideNames": "If true, /metrics names no topic and no consumer group. Unless you set it, it is true where " +
		"`rights.mode` is enforce.",
	"instance": "The value of service.instance.id in traces and metrics. If it is empty, the value is made from " +
		"the host name and the process id.",
	"shutdownTimeout": "How long a stopping process may take to send its last traces and metrics. 0 means 2s.",
}

// Validate checks the settings, which are below the key telemetry, and writes names in lower case: INFO is info.
func (c *Config) Validate() error {
	const prefix = "telemetry."
	for _, f := range []struct {
		name    string
		value   *string
		allowed []string
	}{
		{"exporter", &c.Exporter, []string{None, Stdout, OTLP}},
		{"tracesExporter", &c.TracesExporter, []string{None, Stdout, OTLP}},
		{"metricsExporter", &c.MetricsExporter, []string{None, OTLP}},
		{"protocol", &c.Protocol, []string{protocolGRPC, protocolProtobuf, protocolJSON}},
		{"logLevel", &c.LogLevel, []string{Info, Debug, Warn, Error}},
		{"logFormat", &c.LogFormat, []string{Text, JSON}},
	} {
		lower := strings.ToLower(*f.value)
		if lower != "" && !slices.Contains(f.allowed, lower) {
			return errdefs.Invalid(prefix+f.name, "%q is not one of %s", *f.value, strings.Join(f.allowed, ", "))
		}
		*f.value = lower
	}
	switch {
	case !(c.SampleRatio >= 0 && c.SampleRatio <= 1): // NaN too
		return errdefs.Invalid(prefix+"sampleRatio", "%v is not between 0 and 1", c.SampleRatio)
	case c.MaxTracesPerSecond < 0:
		return errdefs.Invalid(prefix+"maxTracesPerSecond", "%d is negative", c.MaxTracesPerSecond)
	case c.SlowSend < 0:
		return errdefs.Invalid(prefix+"slowSend", "%v is negative", c.SlowSend)
	case c.ShutdownTimeout < 0:
		return errdefs.Invalid(prefix+"shutdownTimeout", "%v is negative", c.ShutdownTimeout)
	}
	if c.DebugListen != "" {
		if _, _, err := net.SplitHostPort(c.DebugListen); err != nil {
			return errdefs.Invalid(prefix+"debugListen", "%q is not host:port", c.DebugListen).WithRemedy("write for example 127.0.0.1:10913")
		}
	}
	return c.checkEndpoint(prefix + "endpoint")
}
