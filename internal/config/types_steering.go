package config

import "time"

// Steering is how a listener chooses among its backends.
type Steering string

func (Steering) Choices() []string { return []string{"off", "price", "market"} }

// On reports whether the listener steers.
func (s Steering) On() bool { return s != "" && s != "off" }

// Sticky identifies the requests that should stay with one backend. Exactly one field is set.
type Sticky struct {
	// Header names a header that identifies the session, such as X-Session-Id. Default none.
	Header string `yaml:"header,omitempty"`
	// Cookie names a cookie that identifies the session. Default none.
	Cookie string `yaml:"cookie,omitempty"`
	// Client identifies the session by the client's address. Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
}

// Probe is an active health check of each address of each backend.
type Probe struct {
	// Path is requested with GET; a status below 400 is healthy. Default none: probes only open a
	// connection.
	Path string `yaml:"path,omitempty"`
	// Host is the probe's Host header and TLS server name. Default the host in the backend's url.
	Host string `yaml:"host,omitempty"`
	// Headers are sent with each probe. Default none.
	Headers map[string]string `yaml:"headers,omitempty"`
	// Interval is how often each node probes each backend. 100ms to 1m. Default 1s.
	Interval time.Duration `yaml:"interval" default:"1s"`
}

// ExportWeights names the external proxies that receive the node's steering weights.
type ExportWeights struct {
	// Envoy writes a file for Envoy's endpoint discovery. Default none.
	Envoy *EnvoyWeights `yaml:"envoy,omitempty"`
	// Nginx writes the server list of an nginx upstream block. Default none.
	Nginx *NginxWeights `yaml:"nginx,omitempty"`
	// HAProxy sets weights through HAProxy's runtime socket. Default none.
	HAProxy *HAProxyWeights `yaml:"haproxy,omitempty"`
}

// EnvoyWeights is export_weights.envoy.
type EnvoyWeights struct {
	// File is the .json or .yaml path in the Envoy cluster's eds_config. Required.
	File string `yaml:"file"`
	// Cluster is the name of Envoy's cluster. Required.
	Cluster string `yaml:"cluster"`
}

// NginxWeights is export_weights.nginx.
type NginxWeights struct {
	// File is the path that nginx's upstream block includes. Required.
	File string `yaml:"file"`
	// Reload is a command and its arguments, run without a shell after the file changes. Default
	// none: you reload nginx.
	Reload []string `yaml:"reload,omitempty"`
	// Interval is the minimum time between rewrites, unless a backend fails. Frequent reloads leave
	// more old nginx workers running. 100ms to 1h. Default 10s.
	Interval time.Duration `yaml:"interval" default:"10s"`
}

// HAProxyWeights is export_weights.haproxy.
type HAProxyWeights struct {
	// Socket is the absolute path or IP:PORT of an HAProxy stats socket with level admin. Required.
	Socket string `yaml:"socket"`
	// Backend names the HAProxy backend, whose servers must be named like the listener's backends.
	// Required.
	Backend string `yaml:"backend"`
}
