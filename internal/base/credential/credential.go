// Package credential recognizes the HTTP headers that carry API keys and other secrets.
package credential

import (
	"net/http"
	"slices"
	"strings"
)

// KeyHeaders returns the headers in which common SDKs send their API key.
func KeyHeaders() [4]string {
	return [...]string{"Authorization", "X-Api-Key", "X-Goog-Api-Key", "Api-Key"}
}

// IsKeyHeader reports whether a header, in any letter case, is one that carries keys.
func IsKeyHeader(name string) bool {
	all := KeyHeaders()
	return slices.Contains(all[:], http.CanonicalHeaderKey(name))
}

// IsSecretHeader reports whether a header of this name usually holds a secret.
func IsSecretHeader(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc([]string{"auth", "key", "token", "secret", "cookie", "passw", "signature", "credential"},
		func(word string) bool { return strings.Contains(name, word) })
}

// NamesAccount reports whether a header says whose account a call is billed to.
func NamesAccount(name string) bool {
	switch name {
	case "Openai-Organization", "Openai-Project", "Anthropic-Organization-Id", "Anthropic-Workspace-Id", "X-Goog-User-Project":
		return true
	}
	return false
}
