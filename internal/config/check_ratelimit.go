package config

import (
	"slices"

	"github.com/subak-io/subak/internal/ratelimit"
)

// HasRateLimit reports whether any Envoy service enforces envoyproxy/ratelimit configuration.
func (c *Config) HasRateLimit() bool {
	return c.droppedRateLimit || slices.ContainsFunc(c.Envoy, func(e Envoy) bool { return e.RateLimit != nil })
}

func (k frontendChecker) rateLimit(frontend string, e *Envoy) {
	path, r := frontend+".ratelimit", e.RateLimit
	if e.OnUnknown == ToDefault && e.Default == (Target{}) && !k.Given(frontend+".default") {
		e.OnUnknown = Allow // the ratelimit files apply, so no budget is needed
	}
	if prefix, ok := map[Headers]string{"draft03": "RateLimit-", "x": "X-RateLimit-"}[e.Headers]; ok {
		r.Settings.Headers = ratelimit.Headers{Limit: prefix + "Limit", Remaining: prefix + "Remaining", Reset: prefix + "Reset"}
	}
	// An environment variable of subak ratelimit may have enabled this already.
	r.Settings.Metadata = r.Settings.Metadata || e.Metadata
	if !e.RLS {
		k.Fault(path, "needs the rate limit service, but rls is false", "remove rls: false")
	}
	switch {
	case r.Dir == "" && r.XDS == nil:
		k.Fault(path+".dir", "is missing", "name the directory of the rate limit files, or write xds: {address: HOST:PORT}")
	case r.Dir != "" && r.XDS != nil:
		k.Fault(path+".xds", "is given together with dir", "keep one of the two")
	case r.XDS != nil:
		k.xds(path+".xds", r.XDS)
	}
}

func (k frontendChecker) xds(path string, x *RateLimitXDS) {
	if x.Address == "" {
		k.Fault(path+".address", "is missing", "write the management server's host and port, such as envoy-gateway:18001")
	}
	if (x.CertFile == "") != (x.KeyFile == "") {
		k.Fault(path, "has only one of cert_file and key_file", "name both, or neither")
	}
	if x.CAFile+x.CertFile+x.ServerName == "" {
		return
	}
	if !x.TLS && k.Given(path+".tls") {
		k.Fault(path+".tls", "is false, but other fields are for TLS", "remove it, or ca_file, cert_file, key_file and server_name")
	}
	x.TLS = true
}

// source describes where the ratelimit configuration comes from.
func (r *RateLimit) source() string {
	if r.XDS != nil {
		return "the xDS server " + r.XDS.Address
	}
	return "the files in " + r.Dir
}
