package llm

import (
	"bytes"
	"net/http"
	"net/url"
	"strings"

	"github.com/subak-io/subak/internal/base/methodoverride"
)

// isFree reports whether a request runs no inference. Fetching a result that was already paid for
// is free.
//
// The HTTP method alone proves nothing: some servers ignore it, and others let a header or the
// query override it. So a request is free only if it carries no input for a model, or if its path
// is known to use no tokens.
func isFree(r *http.Request, body []byte) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodDelete:
		if opensSession(r) || methodoverride.Of(r.Header, r.URL.RawQuery) != nil || queryMayCallModel(r.URL.RawQuery) {
			return false
		}
		_, last := cutLast(strings.TrimSuffix(r.URL.Path, "/"))
		if _, method, _ := strings.Cut(last, ":"); apiOf(method) != Other {
			return false
		}
		if len(body) == 0 {
			return true
		}
		// Some clients send an empty object with every DELETE.
		isEmptyObject := len(body) <= 8 && string(bytes.TrimSpace(body)) == "{}"
		if isEmptyObject && apiOf(last) == Other {
			return true
		}
	}
	if UsesNoTokens(r) {
		return true
	}
	return r.Method == http.MethodPost && onlyStores(r.URL.Path, body) && !queryMayCallModel(r.URL.RawQuery)
}

// UsesNoTokens reports whether the path alone shows that a request uses no tokens, regardless of
// its body.
func UsesNoTokens(r *http.Request) bool {
	dir, last := cutLast(strings.TrimSuffix(r.URL.Path, "/"))
	_, parent := cutLast(dir)
	resource, method, hasMethod := strings.Cut(last, ":")
	if hasMethod {
		last, parent = method, resource
	}
	if !plainPath(r.URL.Path) || opensSession(r) && r.Method == http.MethodGet {
		return false
	}
	switch last {
	case "count_tokens", "count-tokens", "input_tokens", "countTokens", "computeTokens":
		return true
	case "tokenize", "detokenize", "moderations", "files", "cancel":
		// A server that routes by prefix would treat completions/files as a completion request.
		return apiOf(parent[strings.IndexByte(parent, ':')+1:]) == Other
	case "show", "delete":
		return parent == "api"
	case "pause":
		return inCollection(dir, "/fine_tuning/jobs")
	}
	return inCollection(r.URL.Path, "/uploads", "/skills") && apiOf(last) == Other
}

// queryMayCallModel reports whether a query overrides the HTTP method, or carries input for a
// model.
func queryMayCallModel(query string) bool {
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' || c == ';' }) {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		switch strings.ToLower(name[:strings.IndexAny(name+".", ".[")]) {
		case "_method", "$httpmethod", "httpmethod", "x-http-method-override", "prompt", "messages", "input", "inputs", "contents", "text":
			return true
		}
	}
	return false
}
