package config

// LimitAPI configures the HTTP API at which programs ask for decisions.
type LimitAPI struct {
	// Listen is IP:PORT or unix:/path/of/socket. Addresses other than loopback and unix sockets
	// require a token. Default 127.0.0.1:7900.
	Listen Endpoint `yaml:"listen" default:"127.0.0.1:7900"`
	// TokenFile lists bearer tokens, one per line; reloadable. Every call must carry one, and none
	// may be an admin token. Default empty: no authentication.
	TokenFile string `yaml:"token_file"`
	// TLS enables HTTPS.
	TLS TLS `yaml:"tls"`
}
