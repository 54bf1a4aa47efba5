package config

import "net/netip"

// LimitAPI configures the HTTP API at which programs ask for decisions.
type LimitAPI struct {
	// Listen is IP:PORT or unix:/path/of/socket. Addresses other than loopback and unix sockets
	// require a token, and tls or trusted_peers. Default 127.0.0.1:7900.
	Listen Endpoint `yaml:"listen" default:"127.0.0.1:7900"`
	// TokenFile lists bearer tokens, one per line; reloadable. Every call must carry one, and none
	// may be an admin token. Default empty: only the node's user and root may call, and the group of
	// a unix socket.
	TokenFile string `yaml:"token_file"`
	// TLS enables HTTPS.
	TLS TLS `yaml:"tls"`
	// TrustedPeers are the networks that may connect, besides this machine. Without tls, list only
	// networks whose traffic nobody else can read. Default none: any address may connect.
	TrustedPeers []netip.Prefix `yaml:"trusted_peers,omitempty"`
}
