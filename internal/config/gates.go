package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Gate returns the listener's configuration for package gate, which handles its requests.
func (l *Listener) Gate() (gate.Config, error) {
	g := gate.Config{
		Name: l.Name, TrustedHops: int(l.TrustedHops), Headers: enumValue[answer.Fields](l.Headers), OnUnknown: l.OnUnknown.Gate(),
		TrustedPeers: l.TrustedPeers, ClientHeader: l.ClientHeader, RetryBy: enumValue[gate.RetryBy](l.RetryBy), RetryJitter: l.RetryJitter,
		ResponseTimeout: l.ResponseTimeout, Debug: l.Debug, AddHeaders: l.AddHeaders, FreePreflights: l.FreePreflights,
		Default: l.Default.target(), TLS: l.TLS.Files(), Limits: l.Limits.bounds(), Retry: l.Retry.choice(),
		Tenant: l.Tenant.source(), Egress: l.Egress.target(),
		Charges: gateCharges(l.Charges), Concurrency: l.Concurrency.bounds(), Shed: l.Shed.load(), RewriteHost: l.RewriteHost,
		BehindCache: l.BehindCache, ProxyProtocolFrom: l.ProxyProtocolFrom, Wait: gateWait(l.Wait), Clearance: l.Clearance.setting(),
		RefusalPage: l.RefusalPage != noPage, PageIsDefault: l.RefusalPage == "",
		Check: gate.Check{
			Enabled: l.Check.Enabled, Path: l.Check.Path, RefusalStatus: l.Check.RefusalStatus, AdmittedFields: l.Check.AdmittedHeaders,
		},
	}
	// A local proxy passes on its clients' headers, and subak apply can add a plan or class that reads one.
	g.OnlyForwarding = len(l.TrustedPeers) == 0
	if l.TrustedHops == AutoHops {
		g.TrustedHops, g.AutoHops = 0, true
	}
	if l.Auth != nil {
		g.SpentStatus = l.Auth.SpentStatus
	}
	var err error
	if g.Backends, err = gateBackends(l.Backends); err != nil {
		return gate.Config{}, fmt.Errorf("listener %q: %w", l.Name, err)
	}
	for _, r := range l.Rules {
		backends, err := gateBackends(r.Backends)
		if err != nil {
			return gate.Config{}, fmt.Errorf("listener %q: %w", l.Name, err)
		}
		g.Rules = append(g.Rules, gate.Rule{
			Match: r.Match.Spec(), Allow: r.Allow, Backends: backends, Charges: gateCharges(r.Charges),
			Target: gate.Target{Budget: r.Budget, Class: r.Class, Cost: r.Cost},
			Tenant: r.Tenant.source(), Egress: r.Egress.target(), Wait: gateWait(r.Wait),
		})
	}
	return g, nil
}

// Gate returns the setting as package gate names it.
func (u OnUnknown) Gate() gate.Unknown { return enumValue[gate.Unknown](u) }

// Files returns the TLS file settings for a frontend's server, or nil if TLS is off.
func (t TLS) Files() *tlsfiles.Config {
	if t.CertFile == "" && t.Dir == "" {
		return nil
	}
	return &tlsfiles.Config{CertFile: t.CertFile, KeyFile: t.KeyFile, Dir: t.Dir, ClientCAFile: t.ClientCAFile, ClientName: t.ClientName, MinVersion: t.MinVersion.number()}
}

func (v TLSVersion) number() uint16 {
	if v == "1.3" {
		return tls.VersionTLS13
	}
	return tls.VersionTLS12
}

func (l *Limits) bounds() gate.Limits {
	return gate.Limits{
		HeaderBytes: int(l.HeaderBytes), BodyBytes: int64(l.BodyBytes), InFlight: l.InFlight, Connections: l.Connections,
		HeaderTimeout: l.HeaderTimeout, IdleTimeout: l.IdleTimeout, StreamIdle: l.StreamIdle,
		BodyStall: orNever(l.BodyStall), WriteStall: orNever(l.WriteStall),
		ConnectionsPerClient: l.ConnectionsPerClient, Refusals: l.refusalsPerSecond(),
	}
}

// orNever converts a timeout of 0, which means unlimited in the file, to -1, which means unlimited
// in package gate.
func orNever(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

// choice converts 0 attempts to -1, which disables retries in package gate.
func (r Retry) choice() gate.Retry {
	if r.Attempts == 0 {
		return gate.Retry{Attempts: -1}
	}
	return gate.Retry{Attempts: r.Attempts}
}

func (t *TenantSource) source() charging.TenantSource {
	if t == nil {
		return charging.TenantSource{}
	}
	return charging.TenantSource{Header: t.Header, Client: t.Client || t.Clearance, Key: t.Key, Priority: t.Priority, Clearance: t.Clearance}
}

func (t *Target) target() gate.Target {
	if t == nil {
		return gate.Target{}
	}
	return gate.Target{Budget: t.Budget, Class: t.Class}
}

// enum is a string field with a fixed set of values.
type enum interface {
	~string
	yamlfile.Chooser
}

// enumValue returns the numeric constant for an enum value. Choices must list the values in the
// order of the constants. An unset value maps to the first constant.
func enumValue[N ~uint8 | ~int, W enum](w W) N {
	return N(max(0, slices.Index(w.Choices(), string(w))))
}
