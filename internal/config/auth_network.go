package config

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/credential"
)

// This file refuses a listener that would let a network use or read its API keys.

// exposedKeys checks a listener that other machines can reach. hasKey is set if a backend's
// set_headers has an API key, which may also be the one with which a public site authenticates to its own origin.
func (k frontendChecker) exposedKeys(path string, l *Listener, hasKey bool) {
	if !l.Listen.IsValid() || l.Listen.Addr().Unmap().IsLoopback() {
		return
	}
	if l.Auth == nil && hasKey && l.TLS.ClientCAFile == "" {
		const fix = "add auth: {key_file: teams.txt}, or require client certificates with tls.client_ca_file, or listen on 127.0.0.1"
		what := fmt.Sprintf("lets anyone who reaches %v use the key in set_headers", l.Listen)
		if l.reachesProvider() {
			k.Fault(path+".listen", what, fix)
		} else {
			k.Warn(path+".listen", what+"; unless the backend is meant for the public, "+fix)
		}
	}
	behindProxy := len(l.TrustedPeers)+len(l.ProxyProtocolFrom) > 0 // which may terminate TLS
	if l.Auth != nil && l.TLS.Files() == nil && !behindProxy {
		k.Fault(path+".listen", fmt.Sprintf("has teams send their keys to %v without TLS, where others can read them", l.Listen),
			"add tls: {cert_file: gateway.crt, key_file: gateway.key}, or list your proxy that terminates TLS in trusted_peers, or listen on 127.0.0.1")
	}
}

// reachesProvider reports whether a listener certainly forwards to a provider of models.
func (l *Listener) reachesProvider() bool {
	for _, b := range l.eachBackend("") {
		if u, err := url.Parse(b.URL); err == nil && isModelProvider(u.Hostname()) {
			return true
		}
		for name, value := range b.SetHeaders {
			if credential.IsKeyHeader(name) && strings.HasPrefix(strings.TrimPrefix(value, "Bearer "), "sk-") {
				return true
			}
		}
	}
	return l.callsModels()
}

// isModelProvider reports whether a host is that of a well-known provider. A name such as api.example.com
// is no evidence, because it may be the site's own origin.
func isModelProvider(host string) bool {
	host = "." + strings.ToLower(strings.TrimSuffix(host, "."))
	isAWS := strings.Contains(host, ".amazonaws.com") || strings.HasSuffix(host, ".api.aws")
	isVertex, isBedrock := strings.HasSuffix(host, "aiplatform.googleapis.com"), strings.HasPrefix(host, ".bedrock-") && isAWS
	return isVertex || isBedrock || slices.ContainsFunc([]string{
		"openai.com", "anthropic.com", "openai.azure.com", "ai.azure.com", "cognitiveservices.azure.com", "generativelanguage.googleapis.com",
		"mistral.ai", "cohere.com", "cohere.ai", "groq.com", "x.ai", "deepseek.com", "together.xyz", "together.ai", "fireworks.ai",
		"openrouter.ai", "perplexity.ai", "cerebras.ai",
	}, func(domain string) bool { return strings.HasSuffix(host, "."+domain) })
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
	if len(labels) < 2 || slices.Contains([]string{"localhost", "local", "internal", "lan", "arpa", "svc", "consul"}, labels[len(labels)-1]) {
		return false
	}
	domain, namesAPI := strings.Join(labels[len(labels)-2:], "."), len(labels) > 2 && labels[0] == "api"
	return namesAPI || isModelProvider(host) || domain == "googleapis.com" || domain == "azure.com"
}
