package telemetry

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/pemfile"
)

// reportVariables logs each OTEL_* variable that lacks its standard effect, with what to set. None is an error, because
// they are often set for all programs of a machine or a namespace.
func (c *Config) reportVariables(log *slog.Logger) {
	if sdkDisabled() {
		return
	}
	for _, name := range setVariables() {
		if why := c.objectionTo(name); why != "" {
			log.Warn("a variable is ignored, or lacks its standard effect", slog.String("variable", name),
				slog.String("value", shownValue(name)), slog.String("why", why))
		}
	}
}

// setVariables returns the names of the OTEL_* variables that have a value.
func setVariables() (names []string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") && text(name) != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// shownValue returns the value of a variable that cannot hold a secret.
func shownValue(name string) string {
	switch name[strings.LastIndex(name, "_")+1:] {
	case "EXPORTER", "PROTOCOL", "SAMPLER", "PROPAGATORS", "COMPRESSION", "TIMEOUT", "DELAY", "SIZE", "LIMIT":
		return os.Getenv(name)
	}
	return "(not shown)"
}

const unsupported = "Tandem does not have this variable; unset it"

// objectionTo says why a variable that is set lacks its standard effect, or returns "".
func (c *Config) objectionTo(name string) string {
	if option, ok := strings.CutPrefix(name, "OTEL_EXPORTER_OTLP_"); ok {
		return c.objectionToOTLP(name, option)
	}
	switch name {
	case "OTEL_SERVICE_NAME":
		return ""
	case "OTEL_SEMCONV_STABILITY_OPT_IN":
		isKnown := func(option string) bool { return option == "rpc" || option == "rpc/dup" || option == "rpc/old" }
		return when(!slices.ContainsFunc(words(name), isKnown), "Tandem has only rpc, rpc/dup and rpc/old")
	case "OTEL_SDK_DISABLED":
		return oneOf(word(name), "true", "false")
	case "OTEL_RESOURCE_ATTRIBUTES":
		return cmp.Or(when(environmentAttribute("service.version") != "", "service.version is Tandem's; leave it out"),
			when(c.Instance != "" && environmentAttribute("service.instance.id") != "", overridden("instance")))
	case "OTEL_TRACES_EXPORTER":
		return c.objectionToExporter(name, signalSpans)
	case "OTEL_METRICS_EXPORTER":
		return c.objectionToExporter(name, signalMetrics)
	case "OTEL_LOGS_EXPORTER":
		return when(word(name) != None, "logs go only to standard error; use none")
	case "OTEL_LOG_LEVEL":
		return "set telemetry.logLevel instead"
	case "OTEL_PROPAGATORS":
		return when(!slices.Equal(slices.Sorted(slices.Values(words(name))), []string{"baggage", "tracecontext"}),
			"the nodes always use the W3C's headers; use tracecontext,baggage")
	case "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG":
		return cmp.Or(c.offByDefault(signalSpans), c.objectionToSampler(name))
	case "OTEL_BSP_SCHEDULE_DELAY":
		return cmp.Or(c.offByDefault(signalSpans), between(name, 1, math.MaxInt32))
	case "OTEL_BSP_MAX_EXPORT_BATCH_SIZE":
		queue, _ := strconv.Atoi(os.Getenv("OTEL_BSP_MAX_QUEUE_SIZE")) // A wrong one has its own objection.
		return cmp.Or(c.offByDefault(signalSpans), between(name, 1, cmp.Or(max(queue, 0), sdktrace.DefaultMaxQueueSize)))
	case "OTEL_BSP_MAX_QUEUE_SIZE":
		return cmp.Or(c.offByDefault(signalSpans), between(name, 1, maxSpanQueue))
	case "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT":
		return cmp.Or(c.offByDefault(signalSpans), between(name, 0, maxText))
	case "OTEL_BSP_EXPORT_TIMEOUT", "OTEL_ATTRIBUTE_COUNT_LIMIT", "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT",
		"OTEL_SPAN_EVENT_COUNT_LIMIT", "OTEL_SPAN_LINK_COUNT_LIMIT", "OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT",
		"OTEL_LINK_ATTRIBUTE_COUNT_LIMIT":
		return cmp.Or(c.offByDefault(signalSpans), between(name, 0, math.MaxInt32))
	case "OTEL_METRIC_EXPORT_INTERVAL", "OTEL_METRIC_EXPORT_TIMEOUT":
		return cmp.Or(c.offByDefault(signalMetrics), between(name, 1, math.MaxInt32))
	case "OTEL_METRICS_EXEMPLAR_FILTER":
		return oneOf(word(name), "always_on", "always_off", "trace_based")
	}
	return when(!strings.HasPrefix(name, "OTEL_GO_X_"), unsupported) // The SDK's experiments are its own matter.
}

// offByDefault says how to turn on a signal that OpenTelemetry's defaults would export, but Tandem's do not.
func (c *Config) offByDefault(signal string) string {
	switch {
	case c.wantedExporter(signal) != None || environmentExporter(signal) == None:
		return ""
	case c.keyOf(signal) != "":
		return overridden(exporterKeys[signal])
	}
	return "no " + signal + " are exported; set " + variable("OTEL_*_EXPORTER", signal) + "=otlp"
}

func (c *Config) objectionToExporter(name, signal string) string {
	asked := environmentExporter(signal)
	list := slices.DeleteFunc(words(name), func(e string) bool { return signal == signalMetrics && e == "prometheus" })
	return cmp.Or(when(asked == "", "use otlp or none, or console for traces"),
		when(c.wantedExporter(signal) != asked, overridden(exporterKeys[signal])),
		when(len(list) > 1, "only the first exporter that Tandem has is used; name one"))
}

func (c *Config) objectionToSampler(name string) string {
	kind, parentBased := strings.CutPrefix(word("OTEL_TRACES_SAMPLER"), "parentbased_")
	switch _, valid := environmentRatio(); {
	case c.SampleRatio != 1:
		return overridden("sampleRatio")
	case name == "OTEL_TRACES_SAMPLER_ARG":
		return cmp.Or(when(kind != "traceidratio", "set OTEL_TRACES_SAMPLER=parentbased_traceidratio"),
			when(!valid, "use a number from 0 to 1"))
	case kind == "always_on" || kind == "traceidratio":
		return when(!parentBased, "a caller's decision counts first; use parentbased_"+kind+", and sample in the caller")
	}
	return when(kind != "always_off", "use always_on, always_off or traceidratio, with or without parentbased_")
}

// objectionToOTLP is objectionTo for an option of the OTLP exporters, such as TIMEOUT or TRACES_TIMEOUT.
func (c *Config) objectionToOTLP(name, option string) (why string) {
	concerned := signals
	for _, signal := range signals {
		if rest, ok := strings.CutPrefix(option, variable("*_", signal)); ok {
			concerned, option = []string{signal}, rest
		}
	}
	if !slices.ContainsFunc(concerned, func(signal string) bool { return c.wantedExporter(signal) == OTLP }) {
		return cmp.Or(c.offByDefault(concerned[0]), when(environmentExporter(concerned[0]) == "",
			"set telemetry."+exporterKeys[concerned[0]]+" to otlp"))
	}
	for _, signal := range concerned {
		if c.wantedExporter(signal) == OTLP && otlpVariable("OTEL_EXPORTER_OTLP_*_"+option, signal) == name {
			why = cmp.Or(why, c.objectionToOption(name, option, signal))
		}
	}
	return why
}

func (c *Config) objectionToOption(name, option, signal string) string {
	u := collectorURL(c.collectorOf(signal))
	plain := u != nil && u.Scheme == "http"
	needsTLS := when(plain, "a certificate does not fit an endpoint for plain text; begin the endpoint with https://")
	switch option {
	case "HEADERS": // The exporter reports a malformed one.
		return ""
	case "ENDPOINT":
		return c.objectionToEndpoint(name, signal)
	case "PROTOCOL":
		protocol, why := c.protocolOf(signal)
		return cmp.Or(why, when(protocol == protocolJSON && signal == signalMetrics,
			"metrics are never sent as JSON; set OTEL_EXPORTER_OTLP_METRICS_PROTOCOL=http/protobuf"))
	case "INSECURE":
		return cmp.Or(oneOf(word(name), "true", "false"), when(u != nil && plain != (word(name) == "true"),
			"the endpoint decides; begin it with http:// for plain text, or with https:// for TLS"))
	case "CERTIFICATE":
		_, err := pemfile.Pool(text(name))
		return cmp.Or(needsTLS, objectionToFile(err, "tls.caFile"))
	case "CLIENT_CERTIFICATE", "CLIENT_KEY":
		prefix := strings.TrimSuffix(name, option)
		certificate, key := prefix+"CLIENT_CERTIFICATE", prefix+"CLIENT_KEY"
		_, err := pemfile.KeyPair(text(certificate), text(key))
		return cmp.Or(when(text(certificate) == "" || text(key) == "", "set "+certificate+" and "+key), needsTLS,
			objectionToFile(err, map[string]string{certificate: "tls.certFile", key: "tls.keyFile"}[name]))
	case "COMPRESSION":
		return oneOf(text(name), "gzip", None)
	case "TIMEOUT":
		return between(name, 0, math.MaxInt32)
	}
	switch name {
	case "OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE":
		return oneOf(word(name), "cumulative", "delta", "lowmemory")
	case "OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION":
		return oneOf(word(name), "explicit_bucket_histogram", "base2_exponential_bucket_histogram")
	}
	return unsupported
}

// objectionToFile returns an error of pemfile if it is about the file in that role. The exporter reports a file that
// it cannot open.
func objectionToFile(err error, role string) string {
	_, unopened := errors.AsType[*fs.PathError](err)
	if e := errdefs.As(err); e != nil && e.Field == role && !unopened {
		return e.WithField("").Error()
	}
	return ""
}

func (c *Config) objectionToEndpoint(name, signal string) string {
	switch u := collectorURL(c.collectorOf(signal)); {
	case c.Endpoint != "":
		return overridden("endpoint")
	case u == nil:
		return when(!c.pushes(signal), "no "+signal+" are exported; use host:port, or an http or https URL")
	case name == endpointVariable && withoutSignal(u.Path) != u.Path:
		return "this variable takes no path of a signal; set " + variable("OTEL_EXPORTER_OTLP_*_ENDPOINT", signal) +
			" instead, and OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf"
	default:
		byDefault := c.Protocol == "" && text(otlpVariable(protocolVariable, signal)) == "" && !c.overHTTP(signal)
		return when(byDefault && (u.Port() == httpPort || len(u.Path) > 1),
			"the default protocol is grpc; for HTTP, set OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf")
	}
}

func when(applies bool, objection string) string {
	if applies {
		return objection
	}
	return ""
}

func overridden(key string) string { return "telemetry." + key + " counts first; remove that key" }

func oneOf(value string, allowed ...string) string {
	return when(!slices.Contains(allowed, value), "use one of "+strings.Join(allowed, ", "))
}

// between objects to a number outside a range. The SDK takes most such values for its default without a word.
func between(name string, least, most int) string {
	n, err := strconv.Atoi(os.Getenv(name))
	return when(err != nil || n < least || n > most, fmt.Sprintf("use an integer from %d to %d", least, most))
}
