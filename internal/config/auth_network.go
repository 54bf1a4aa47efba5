package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/credential"
)

// This file refuses a listener that would let a network use or read its API keys.

// exposedKeys checks a listener that other machines can reach. hasProviderKey is set if a backend's
// set_headers has an API key.
func (k frontendChecker) exposedKeys(path string, l *Listener, hasProviderKey bool) {
	if !l.Listen.IsValid() || l.Listen.Addr().Unmap().IsLoopback() {
		return
	}
	if l.Auth == nil && hasProviderKey && l.TLS.ClientCAFile == "" {
		k.Fault(path+".listen", fmt.Sprintf("lets anyone who reaches %v use the key in set_headers", l.Listen),
			"add auth: {key_file: teams.txt}, or require client certificates with tls.client_ca_file, or listen on 127.0.0.1")
	}
	behindProxy := len(l.TrustedPeers)+len(l.ProxyProtocolFrom) > 0 // which may terminate TLS
	if l.Auth != nil && l.TLS.Files() == nil && !behindProxy {
		k.Fault(path+".listen", fmt.Sprintf("has teams send their keys to %v without TLS, where others can read them", l.Listen),
			"add tls: {cert_file: gateway.crt, key_file: gateway.key}, or list your proxy that terminates TLS in trusted_peers, or listen on 127.0.0.1")
	}
}

// keyWithoutTLS refuses to send a secret to a public API over plain HTTP. A URL with a port passes,
// because it may lead to a sidecar that adds TLS.
func (k frontendChecker) keyWithoutTLS(path string, b *Backend) {
	u, err := url.Parse(b.URL)
	if err != nil || u.Scheme != "http" || u.Port() != "" || !isPublicAPI(u.Hostname()) {
		return
	}
	for name, value := range b.SetHeaders {
		if value != "" && (credential.IsSecretHeader(name) || isSecret(name, value)) {
			k.Fault(path+".url", "sends the key in set_headers without TLS, where others can read it",
				fmt.Sprintf("write https://%s%s; if a sidecar encrypts the connection, write the port, as in %[1]s:80", u.Host, u.EscapedPath()))
			return
		}
	}
}

// isPublicAPI reports whether a host is named as the APIs of providers are. Other names, such as
// vllm.default, may be those of a private network.
func isPublicAPI(host string) bool {
	labels := strings.Split(strings.ToLower(strings.TrimSuffix(host, ".")), ".")
	if len(labels) < 3 || slices.Contains([]string{"localhost", "local", "internal", "lan", "arpa", "svc", "consul"}, labels[len(labels)-1]) {
		return false
	}
	domain := strings.Join(labels[len(labels)-2:], ".")
	return labels[0] == "api" || domain == "googleapis.com" || domain == "azure.com"
}
