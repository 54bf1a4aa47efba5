package config

import (
	"fmt"
	"time"

	"golang.org/x/net/http/httpguts"
)

// Bounds of listeners[].limits and .retry.
const (
	minHeaderBytes = 1 << 10
	maxHeaderBytes = 16 << 20
	maxCount       = 1_000_000_000
	minStall       = 100 * time.Millisecond
	maxStall       = 24 * time.Hour
	maxHeaderTime  = time.Hour
	minIdle        = time.Second
	maxAttempts    = 10
)

// tls validates a tls section without reading its files.
func (k frontendChecker) tls(path string, t *TLS) {
	// A key needs its certificate. A client CA needs any certificate, which may also come from dir.
	needsCertFile := t.KeyFile != "" || t.ClientCAFile != "" && t.Dir == ""
	switch {
	case t.CertFile == "" && needsCertFile:
		k.Fault(path+".cert_file", "is missing", "name the PEM file of the certificate, or remove tls")
	case t.CertFile != "" && t.KeyFile == "":
		k.Fault(path+".key_file", "is missing", "name the PEM file of the certificate's private key")
	}
}

func (k frontendChecker) limits(path string, l *Limits) {
	if l.HeaderBytes < minHeaderBytes || l.HeaderBytes > maxHeaderBytes {
		k.Fault(path+".header_bytes", fmt.Sprintf("%v is not between 1KiB and 16MiB", l.HeaderBytes), "write 64KiB")
	}
	count := func(field string, n int) {
		between(k.Report, path+"."+field, n, 0, maxCount, "write 0 for a bound that suits the node's memory")
	}
	count("in_flight", l.InFlight)
	count("connections", l.Connections)
	between(k.Report, path+".header_timeout", l.HeaderTimeout, minStall, maxHeaderTime, "write 10s")
	stall := func(field string, d time.Duration) {
		if d != 0 && d < minStall || d > maxStall {
			k.Fault(path+"."+field, fmt.Sprintf("%v is neither 0s nor between %v and %v", d, minStall, maxStall), "write 30s, or 0s for no limit")
		}
	}
	stall("body_stall", l.BodyStall)
	stall("write_stall", l.WriteStall)
	stall("stream_idle", l.StreamIdle)
	between(k.Report, path+".idle_timeout", l.IdleTimeout, minIdle, maxStall, "write 2m")
}

func (k frontendChecker) tenant(path string, t *TenantSource, byKey bool) {
	const fix = "write {header: X-Api-Key} or {client: true}"
	switch {
	case t == nil:
	case t.Header != "" && t.Client:
		k.Fault(path, "names a header and the client's address", "keep one of the two")
	case t.Header != "" && t.Clearance:
		k.Fault(path, "names a header and the clearance", "keep one of the two")
	case t.Header == "" && !t.Client && !t.Clearance && !byKey:
		k.Fault(path, "does not identify a tenant", fix)
	case t.Header != "" && !httpguts.ValidHeaderFieldName(t.Header):
		k.Fault(path+".header", fmt.Sprintf("%q is not a header name", t.Header), fix)
	case t.Key != "" && !httpguts.ValidHeaderFieldName(t.Key):
		k.Fault(path+".key", fmt.Sprintf("%q is not a header name", t.Key), "write one such as X-Api-Key")
	case t.Priority != "" && !httpguts.ValidHeaderFieldName(t.Priority):
		k.Fault(path+".priority", fmt.Sprintf("%q is not a header name", t.Priority), "write one such as Priority")
	}
}

// egress checks the budget that paces response bodies.
func (k frontendChecker) egress(path string, t *Target) {
	if t == nil {
		return
	}
	t.Class = k.c.classOrOnly(t.Budget, t.Class)
	k.target(path, t.Budget, t.Class)
	if b := k.c.budget(t.Budget); b != nil && b.Limit.Unit != Bytes && b.Limit.Unit != "" {
		k.Fault(path+".budget", fmt.Sprintf("%s is in %s: responses are paced in bytes", t.Budget, b.Limit.Unit.noun()), "name a budget whose limit is in bytes, such as 5MB/s")
	}
}

// budget returns the budget of a name, nil if there is none.
func (c *Config) budget(name string) *Budget {
	for i := range c.Budgets {
		if c.Budgets[i].Name == name {
			return &c.Budgets[i]
		}
	}
	return nil
}
