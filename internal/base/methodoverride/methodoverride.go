// Package methodoverride finds HTTP method overrides in a request, such as X-HTTP-Method-Override
// or ?_method=.
//
// Whether a backend honours an override is unknown, and frameworks accept different spellings. This
// package therefore recognizes all of them, and callers must use the result only to restrict a
// request. Form fields in the body are not read. All functions are pure.
package methodoverride

import (
	"net/http"
	"net/url"
	"strings"
)

// Headers returns the names of the headers that carry an override, in lower case.
func Headers() [3]string {
	return [...]string{"x-http-method-override", "x-http-method", "x-method-override"}
}

// QueryPattern is a regular expression that finds the override parameter in a query, as [Of] does.
// It is for external proxies that make decisions locally.
const QueryPattern = `(?i)(?:^|[&;])(?:[_.+\x5b]|%5f|%2e|%2b|%20|%5b)+(?:m|%[46]d)(?:e|%[46]5)(?:t|%[57]4)(?:h|%[46]8)(?:o|%[46]f)(?:d|%[46]4)(?:[=\x5b\x5d]|%5[bd]|%00)`

// Of returns the overrides in the headers and the query of a request, in upper case and in no
// particular order. It returns nil, without an allocation, for a usual request.
func Of(h http.Header, query string) (methods []string) {
	for name, values := range h {
		if IsHeader(name) {
			for _, value := range values {
				methods = Append(methods, value)
			}
		}
	}
	for query != "" {
		pair := query
		if end := strings.IndexAny(query, "&;"); end >= 0 {
			pair = query[:end]
		}
		query = query[min(len(pair)+1, len(query)):]
		if name, value, ok := strings.Cut(pair, "="); ok && isParameter(unescape(name)) {
			methods = Append(methods, unescape(value))
		}
	}
	return methods
}

// Append appends the methods in the value of an override. Proxies join repeated headers by commas.
func Append(methods []string, value string) []string {
	for method := range strings.SplitSeq(value, ",") {
		if method = strings.TrimSpace(method); method != "" {
			methods = append(methods, strings.ToUpper(method))
		}
	}
	return methods
}

// IsHeader reports whether a header carries an override. Underscores count as dashes, as they do in
// CGI and WSGI servers.
func IsHeader(name string) bool {
	for _, known := range Headers() {
		if len(name) == len(known) && name[0]|0x20 == 'x' && strings.EqualFold(strings.ReplaceAll(name, "_", "-"), known) {
			return true
		}
	}
	return false
}

// isParameter reports whether a query parameter is an override. It also accepts .method, which PHP
// turns into _method, and the list form _method[].
func isParameter(name string) bool {
	rest := strings.TrimLeft(name, "_.+ [")
	if len(rest) == len(name) {
		return false
	}
	if end := strings.IndexAny(rest, "[]\x00"); end >= 0 {
		rest = rest[:end]
	}
	return strings.EqualFold(rest, "method")
}

func unescape(text string) string {
	if decoded, err := url.QueryUnescape(text); err == nil {
		return decoded
	}
	return text
}
