package dropin

import (
	"cmp"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/ratelimit/stats"
)

// metricsSettings configures the metrics outputs. Either may be nil.
type metricsSettings struct {
	Prometheus *prometheusSettings
	Statsd     *stats.Statsd
}

// prometheusSettings configures the Prometheus endpoint.
type prometheusSettings struct {
	Address, Path string
	MapperFile    string // "" for the default names
	Millis        bool   // response times are in milliseconds
}

func (v *variables) metrics() (m metricsSettings) {
	if v.flag("DISABLE_STATS", false) {
		return m
	}
	if v.flag("USE_PROMETHEUS", false) {
		m.Prometheus = &prometheusSettings{
			Address: parsed(v, "PROMETHEUS_ADDR", ":9090", "HOST:PORT or :PORT", ":9090", func(s string) (string, bool) {
				_, _, err := net.SplitHostPort(s)
				return s, err == nil
			}),
			Path: parsed(v, "PROMETHEUS_PATH", "/metrics", "a path", "/metrics", func(s string) (string, bool) { return s, s[0] == '/' }),

			MapperFile: v.values["PROMETHEUS_MAPPER_YAML"], Millis: v.flag("PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS", false),
		}
	}
	dog := v.flag("USE_DOG_STATSD", false)
	if !v.flag("USE_STATSD", m.Prometheus == nil) && !dog {
		return m
	}
	m.Statsd = &stats.Statsd{
		Address: net.JoinHostPort(cmp.Or(v.values["STATSD_HOST"], "localhost"), strconv.Itoa(int(v.port("STATSD_PORT", 8125)))),
		Every:   v.duration("STATS_FLUSH_INTERVAL", 10*time.Second), Tags: v.pairs("EXTRA_TAGS"), Dog: dog,
	}
	if !dog {
		m.Statsd.Network = v.choice("STATSD_PROTOCOL", "tcp", "tcp", "udp")
		return m
	}
	for _, name := range v.list("USE_DOG_STATSD_MOGRIFIERS") {
		m.Statsd.Rewrites = append(m.Statsd.Rewrites, v.rewrite("DOG_STATSD_MOGRIFIER_"+strings.ToUpper(name)))
	}
	return m
}

func (v *variables) rewrite(prefix string) stats.Rewrite {
	const why = "set it, or remove that name from USE_DOG_STATSD_MOGRIFIERS"
	pattern, err := regexp.Compile(v.required(prefix+"_PATTERN", why))
	if err != nil {
		v.addError(prefix+"_PATTERN", "is not a regular expression", "write one in the syntax of RE2")
	}
	return stats.Rewrite{Pattern: pattern, Name: v.required(prefix+"_NAME", why), Tags: v.pairs(prefix + "_TAGS")}
}
