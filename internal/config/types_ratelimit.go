package config

import (
	"time"

	"github.com/subak-io/subak/internal/ratelimit"
)

// RateLimit makes an Envoy service behave like envoyproxy/ratelimit, using that project's
// configuration. Each node reads the configuration itself, and all nodes share the counts.
type RateLimit struct {
	// Dir holds envoyproxy/ratelimit YAML files. Edits apply automatically; an invalid edit leaves
	// the previous configuration active. Required unless xds is set.
	Dir string `yaml:"dir,omitempty"`
	// XDS fetches the configuration from an xDS management server instead of dir. Default none.
	XDS *RateLimitXDS `yaml:"xds,omitempty"`
	// MergeDomains lets several files define the same domain. Default false: duplicates are an
	// error.
	MergeDomains bool `yaml:"merge_domains" default:"false"`
	// HTTP is IP:PORT or unix:/path/of/socket for /json and /healthcheck, without TLS.
	// Default none.
	HTTP *Endpoint `yaml:"http,omitempty"`

	// The remaining fields are set only from the environment of subak ratelimit, never from a file.
	IgnoreDotFiles bool               `yaml:"-"`
	WatchRoot      bool               `yaml:"-"`
	Settings       ratelimit.Settings `yaml:"-"`
}

// RateLimitXDS is a management server that sends rate limit configuration.
type RateLimitXDS struct {
	// Address is the server's host:port. Required.
	Address string `yaml:"address"`
	// Node is the node ID sent to the xDS server. Default default.
	Node string `yaml:"node" default:"default"`
	// TLS enables TLS. Default false, or true if a certificate field or server_name is set.
	TLS bool `yaml:"tls" default:"false"`
	// CAFile holds the PEM certificate authorities that verify the server. Default empty: the
	// system's.
	CAFile string `yaml:"ca_file,omitempty"`
	// CertFile is the PEM client certificate. Default empty: none.
	CertFile string `yaml:"cert_file,omitempty"`
	// KeyFile is the client certificate's PEM private key. Default empty. Required with cert_file.
	KeyFile string `yaml:"key_file,omitempty"`
	// ServerName is the name expected in the server's certificate. Default the host in address.
	ServerName string `yaml:"server_name,omitempty"`

	// The remaining fields are set only from the environment of subak ratelimit, never from a file.
	Metadata, Headers  map[string]string `yaml:"-"`
	MaxBytes           int               `yaml:"-"`
	RetryMin, RetryMax time.Duration     `yaml:"-"`
}
