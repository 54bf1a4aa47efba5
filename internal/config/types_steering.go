package config

import "time"

// Steering is how a listener chooses among its backends.
type Steering string

func (Steering) Choices() []string { return []string{"off", "price", "market"} }

// On reports whether the listener steers.
func (s Steering) On() bool { return s != "" && s != "off" }

// Sticky identifies the requests that should stay with one backend, by exactly one of its parts.
type Sticky struct {
	// Header is the name of a header, such as X-Session-Id. Default none.
	Header string `yaml:"header,omitempty"`
	// Cookie is the name of a cookie. Default none.
	Cookie string `yaml:"cookie,omitempty"`
	// Client uses the client's address. Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
}

// Probe is an active health check of each address of each backend.
type Probe struct {
	// Path is requested with GET, and a status below 400 passes. Default none: a probe only
	// opens a connection.
	Path string `yaml:"path,omitempty"`
	// Host is the probe's Host header and, with https, the server name that the certificate must
	// have. Default the host in the backend's url.
	Host string `yaml:"host,omitempty"`
	// Headers are sent with each probe, by name. Default none.
	Headers map[string]string `yaml:"headers,omitempty"`
	// Interval is the time between two probes of a backend by each node. 100ms to 1m. Default 1s.
	Interval time.Duration `yaml:"interval" default:"1s"`
}

// ExportWeights names the proxies that get the node's split.
type ExportWeights struct {
	// Envoy writes a file for Envoy's endpoint discovery. Default none.
	Envoy *EnvoyWeights `yaml:"envoy,omitempty"`
	// Nginx writes the servers of an upstream block. Default none.
	Nginx *NginxWeights `yaml:"nginx,omitempty"`
	// HAProxy sets weights through the runtime socket. Default none.
	HAProxy *HAProxyWeights `yaml:"haproxy,omitempty"`
}

// EnvoyWeights is export_weights.envoy.
type EnvoyWeights struct {
	// File is the path in the cluster's eds_config. It ends in .json or .yaml. Required.
	File string `yaml:"file"`
	// Cluster is the name of Envoy's cluster. Required.
	Cluster string `yaml:"cluster"`
}

// NginxWeights is export_weights.nginx.
type NginxWeights struct {
	// File is included in an upstream block. Required.
	File string `yaml:"file"`
	// Reload is a command with its arguments, which runs without a shell after the file has
	// changed. Default none: something else reloads nginx.
	Reload []string `yaml:"reload,omitempty"`
	// Interval is the least time between two changes, unless a backend is lost. 100ms to 1h.
	// Default 10s. Lowering it leaves more old nginx workers running.
	Interval time.Duration `yaml:"interval" default:"10s"`
}

// HAProxyWeights is export_weights.haproxy.
type HAProxyWeights struct {
	// Socket is the absolute path, or the IP address and port, of a stats socket with level
	// admin. Required.
	Socket string `yaml:"socket"`
	// Backend is the name of HAProxy's backend. Its servers have the names of the listener's
	// backends. Required.
	Backend string `yaml:"backend"`
}
