package config

import (
	"time"

	"github.com/subak-io/subak/internal/ratelimit"
)

// RateLimit makes a door answer as envoyproxy/ratelimit does, by that service's own
// configuration. Every node reads it by itself, and all nodes share the counts.
type RateLimit struct {
	// Dir is the directory of its YAML files. Changes apply by themselves, and a bad one
	// leaves the previous files in force. Required unless xds is set.
	Dir string `yaml:"dir,omitempty"`
	// XDS fetches the configuration from a management server instead. Default none.
	XDS *RateLimitXDS `yaml:"xds,omitempty"`
	// MergeDomains lets several files add to one domain. Default false: that is an error.
	MergeDomains bool `yaml:"merge_domains" default:"false"`
	// HTTP is IP:PORT or unix:/path/of/socket for /json and /healthcheck, without TLS.
	// Default none.
	HTTP *Endpoint `yaml:"http,omitempty"`

	// The rest comes from the environment of subak ratelimit, and from no file.
	IgnoreDotFiles bool               `yaml:"-"`
	WatchRoot      bool               `yaml:"-"`
	Settings       ratelimit.Settings `yaml:"-"`
}

// RateLimitXDS is a management server that sends rate limit configuration.
type RateLimitXDS struct {
	// Address is the server's host:port. Required.
	Address string `yaml:"address"`
	// Node is the node ID by which the server chooses what to send. Default default.
	Node string `yaml:"node" default:"default"`
	// TLS connects with TLS. Default false, or true if one of the fields below is set.
	TLS bool `yaml:"tls" default:"false"`
	// CAFile is a PEM file with the authorities that the server's certificate must come from.
	// Default empty: the system's.
	CAFile string `yaml:"ca_file,omitempty"`
	// CertFile is a PEM file with this client's certificate. Default empty: it shows none.
	CertFile string `yaml:"cert_file,omitempty"`
	// KeyFile is a PEM file with its private key. Default empty. Required with cert_file.
	KeyFile string `yaml:"key_file,omitempty"`
	// ServerName is the name that the server's certificate must have. Default the host of address.
	ServerName string `yaml:"server_name,omitempty"`

	// The rest comes from the environment of subak ratelimit, and from no file.
	Metadata, Headers  map[string]string `yaml:"-"`
	MaxBytes           int               `yaml:"-"`
	RetryMin, RetryMax time.Duration     `yaml:"-"`
}
