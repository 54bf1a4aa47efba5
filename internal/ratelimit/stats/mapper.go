package stats

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// mapperMax is the maximum size of a mapper file, in bytes.
const mapperMax = 1 << 20

// Mapper maps statsd names to Prometheus names and labels, using rules in the format of
// Prometheus's statsd_exporter. The first matching glob applies, or else the first matching regular
// expression. A name that matches no rule becomes a metric without labels.
type Mapper struct{ mappings []mapping }

// mapping is one statsd_exporter rule, with only the fields that apply to counters and histograms.
type mapping struct {
	Match      string            `yaml:"match"`
	MatchType  string            `yaml:"match_type"`
	MetricType string            `yaml:"match_metric_type"`
	Action     string            `yaml:"action"`
	Name       string            `yaml:"name"`
	Labels     map[string]string `yaml:"labels"`
	Scale      *float64          `yaml:"scale"`
	Buckets    []float64         `yaml:"buckets"`
	Histogram  struct {
		Buckets []float64 `yaml:"buckets"`
	} `yaml:"histogram_options"`

	pattern *regexp.Regexp
}

// NewMapper reads a mapper file. If path is empty, it returns the default mapping of
// envoyproxy/ratelimit, which reports response times in seconds, or in milliseconds if millis is
// set.
func NewMapper(path string, millis bool) (*Mapper, error) {
	if path == "" {
		return defaultMapper(millis), nil
	}
	text, err := textfile.ReadFile(path, mapperMax)
	if err != nil {
		return nil, err
	}
	if err := yamlfile.CheckStructure(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var file struct {
		Defaults mapping   `yaml:"defaults"`
		Mappings []mapping `yaml:"mappings"`
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, fmt.Errorf("%s: %s", path, yaml.FormatError(err, false, false))
	}
	var globs, expressions []mapping
	for i, m := range file.Mappings {
		if err := m.complete(file.Defaults); err != nil {
			return nil, fmt.Errorf("%s: mappings[%d]: %w", path, i, err)
		}
		if m.MatchType == "glob" {
			globs = append(globs, m)
		} else {
			expressions = append(expressions, m)
		}
	}
	return &Mapper{append(globs, expressions...)}, nil
}

func defaultMapper(millis bool) *Mapper {
	scale := 0.001
	if millis {
		scale = 1
	}
	const part = `([^.]*)`
	rule := func(pattern, name string, labels map[string]string) mapping {
		return mapping{pattern: regexp.MustCompile("^" + pattern + "$"), Name: "ratelimit_service_" + name, Labels: labels, Buckets: prometheus.DefBuckets}
	}
	method := map[string]string{"grpc_method": "${1}"}
	timer := rule(`ratelimit_server\.`+part+`\.response_time`, "response_time_seconds", method)
	timer.Scale = &scale
	return &Mapper{[]mapping{
		rule(regexp.QuoteMeta(rulePrefix)+part+`\.`+part+`(?:\.`+part+`(?:\..*)?)?\.(total_(?:negative_)?hits|(?:over|near|within)_limit|shadow_mode)`,
			"rate_limit_${4}", map[string]string{"domain": "${1}", "key1": "${2}", "key2": "${3}"}),
		rule(regexp.QuoteMeta(service+"call.should_rate_limit.")+part, "should_rate_limit_error", map[string]string{"err_type": "${1}"}),
		rule(`ratelimit_server\.`+part+`\.total_requests`, "total_requests", method),
		timer,
	}}
}

// complete checks m, and fills in its defaults and its pattern.
func (m *mapping) complete(defaults mapping) (err error) {
	if m.Match == "" || m.Name == "" {
		return errors.New("want both match and name")
	}
	for label := range m.Labels {
		if label == "" || label != sanitizeName(label) || label == "le" || strings.HasPrefix(label, "__") {
			return fmt.Errorf("%q cannot name a label", label)
		}
	}
	for _, buckets := range [][]float64{m.Histogram.Buckets, m.Buckets, defaults.Histogram.Buckets, defaults.Buckets, prometheus.DefBuckets} {
		if len(buckets) > 0 {
			m.Buckets = buckets
			break
		}
	}
	switch m.MatchType = cmp.Or(m.MatchType, defaults.MatchType, "glob"); m.MatchType {
	case "glob":
		m.pattern, err = regexp.Compile("^" + strings.ReplaceAll(regexp.QuoteMeta(m.Match), `\*`, `([^.]*)`) + "$")
		m.Name = braced(m.Name)
		for label, value := range m.Labels {
			m.Labels[label] = braced(value)
		}
	case "regex":
		m.pattern, err = regexp.Compile(m.Match)
	default:
		err = fmt.Errorf("match_type %q: want glob or regex", m.MatchType)
	}
	return err
}

// braced rewrites $1_x as ${1}_x, because package regexp would read the former as a group named
// 1_x.
func braced(template string) string {
	return regexp.MustCompile(`\$(\d+)`).ReplaceAllString(template, "$${$1}")
}

// target is the Prometheus metric that a statsd name maps to.
type target struct {
	name    string
	labels  prometheus.Labels
	scale   float64
	buckets []float64
}

// find maps a statsd name, and returns false if the metric is dropped. kinds are the
// match_metric_type values that apply to the metric.
func (m *Mapper) find(name string, kinds ...string) (target, bool) {
	for _, rule := range m.mappings {
		if rule.MetricType != "" && !slices.Contains(kinds, rule.MetricType) {
			continue
		}
		groups := rule.pattern.FindStringSubmatchIndex(name)
		if groups == nil {
			continue
		}
		expand := func(template string) string { return string(rule.pattern.ExpandString(nil, template, name, groups)) }
		t := target{name: sanitizeName(expand(rule.Name)), labels: prometheus.Labels{}, scale: 1, buckets: rule.Buckets}
		if rule.Scale != nil {
			t.scale = *rule.Scale
		}
		for label, template := range rule.Labels {
			if value := expand(template); value != "" { // Prometheus treats an empty label as absent
				t.labels[label] = value
			}
		}
		return t, rule.Action != "drop" && t.name != ""
	}
	return target{name: sanitizeName(name), scale: 1, buckets: prometheus.DefBuckets}, true
}

// sanitizeName converts name to a valid metric name. A run of dashes becomes one underscore.
func sanitizeName(name string) string {
	var b strings.Builder
	for i, r := range name {
		digit := '0' <= r && r <= '9'
		if i == 0 && digit {
			b.WriteByte('_')
		}
		switch {
		case digit, 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z':
			b.WriteRune(r)
		case r != '-' || i == 0 || name[i-1] != '-':
			b.WriteByte('_')
		}
	}
	return b.String()
}
