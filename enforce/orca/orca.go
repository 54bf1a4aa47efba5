// Package orca reads the load reports that backends attach to their responses (Open Request
// Cost Aggregation, gRPC proposal A51).
//
// Its API may change at any time.
package orca

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	orcapb "github.com/cncf/xds/go/xds/data/orca/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Metric names the value in a load report that represents the backend's utilization: a field such
// as cpu_utilization, or an entry such as named_metrics.NAME or utilization.NAME.
type Metric string

const (
	// Auto is application_utilization, or else cpu_utilization, as in gRPC and Envoy.
	Auto Metric = "auto"
	// Off ignores reports and leaves them in the response.
	Off Metric = "off"

	application = "application_utilization"
	cpu         = "cpu_utilization"
	memory      = "mem_utilization"
	named       = "named_metrics."
	resource    = "utilization."

	// A backend may report a utilization above 1 when it exceeds a soft limit. A much larger value
	// is probably a percentage or a count, and is rejected.
	maxUtilization = 2
	maxBytes       = 8 << 10
)

// ErrAbsent means that a valid report has neither of the two fields that Auto reads.
var ErrAbsent = errors.New("it has no utilization")

// Valid reports whether a report can have the metric.
func (m Metric) Valid() bool {
	switch m {
	case Auto, Off, application, cpu, memory:
		return true
	case named, resource:
		return false
	}
	return strings.HasPrefix(string(m), named) || strings.HasPrefix(string(m), resource)
}

// Request adds the request header that asks vLLM and Triton for a load report. Those servers report
// only named metrics, so the header is added only if m is a named metric.
func (m Metric) Request(h http.Header) {
	if strings.HasPrefix(string(m), named) {
		h["Endpoint-Load-Metrics-Format"] = []string{"text"}
	}
}

// Report is a report that has not been parsed yet. The zero value is no report.
type Report struct{ format, text string }

var fields = [...]struct{ name, format string }{
	{"Endpoint-Load-Metrics", ""},
	{"Endpoint-Load-Metrics-Json", "JSON"},
	{"X-Endpoint-Load-Metrics-Bin", "BIN"}, // early versions of gRPC
	{"Endpoint-Load-Metrics-Bin", "BIN"},
}

// Take removes the report from headers or trailers and returns it.
func (m Metric) Take(h http.Header) Report {
	r := m.Read(h)
	if r != (Report{}) {
		for _, f := range fields {
			delete(h, f.name)
		}
	}
	return r
}

// Read is like Take, but leaves the report in h.
func (m Metric) Read(h http.Header) (r Report) {
	if m == Off {
		return r
	}
	for _, f := range fields {
		if lines := h[f.name]; len(lines) > 0 {
			r = Report{f.format, strings.Join(lines, ",")}
		}
	}
	return r
}

// Utilization returns the metric's value in a report. 1 is full load.
func (m Metric) Utilization(r Report) (float64, error) {
	values, err := r.values()
	if err != nil {
		return 0, err
	}
	u, ok := values[string(m)]
	if m == Auto {
		// Protocol buffers do not distinguish 0 from a missing field.
		if u = cmp.Or(values[application], values[cpu]); u == 0 {
			return 0, ErrAbsent
		}
	} else if !ok {
		return 0, fmt.Errorf("it has no %s", m)
	}
	if !(u >= 0 && u <= maxUtilization) {
		return 0, fmt.Errorf("its utilization is %g, where 1 means full load", u)
	}
	return u, nil
}

func (r Report) values() (map[string]float64, error) {
	if len(r.text) > maxBytes {
		return nil, fmt.Errorf("it is longer than %d bytes", maxBytes)
	}
	word, rest, _ := strings.Cut(r.text, " ")
	if word = strings.ToUpper(word); word == "TEXT" || word == "JSON" || word == "BIN" {
		r = Report{word, strings.TrimSpace(rest)}
	}
	var message orcapb.OrcaLoadReport
	switch r.format {
	case "JSON":
		if (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(r.text), &message) != nil {
			return nil, fmt.Errorf("%.40q is not a report in JSON", r.text)
		}
	case "BIN":
		data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(r.text, "="))
		if err != nil || proto.Unmarshal(data, &message) != nil {
			return nil, fmt.Errorf("%.40q is not a report in base64", r.text)
		}
	default:
		return pairs(r.text)
	}
	values := map[string]float64{application: message.ApplicationUtilization, cpu: message.CpuUtilization, memory: message.MemUtilization}
	for name, v := range message.NamedMetrics {
		values[named+name] = v
	}
	for name, v := range message.Utilization {
		values[resource+name] = v
	}
	return values, nil
}

// pairs parses "a=1, b=2", and the older form with colons. A name may contain colons too.
func pairs(text string) (map[string]float64, error) {
	values := map[string]float64{}
	for pair := range strings.SplitSeq(text, ",") {
		if pair = strings.TrimPrefix(strings.TrimSpace(pair), "TEXT "); pair == "" {
			continue
		}
		at := strings.LastIndexAny(pair, "=:")
		v, err := strconv.ParseFloat(strings.TrimSpace(pair[at+1:]), 64)
		if at <= 0 || err != nil {
			return nil, fmt.Errorf("%.40q is not NAME=NUMBER", pair)
		}
		values[strings.TrimSpace(pair[:at])] = v
	}
	return values, nil
}
