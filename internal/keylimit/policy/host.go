package policy

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"
)

const (
	// Unlisted is the key that all hosts share which a limit with a file of keys does not list. No
	// request can have this host.
	Unlisted = "(unlisted)"
	// MaxWildcardLabels is the most labels that may follow the * of a wildcard. It bounds the
	// lookups for one request.
	MaxWildcardLabels = 10

	maxHostBytes = 253
	hostFix      = "; write a name such as example.com or *.example.com"
)

// PerHost reports whether the key is the request's host alone. Only such a limit has wildcards.
func (l *Limit) PerHost() bool { return len(l.Per) == 1 && l.Per[0].From == Host }

// CanonicalHost converts a host that a person or a program wrote to the form that a frontend
// extracts from a browser's request: in lower case and punycode, without a port or a trailing dot.
// It also accepts a wildcard and Unlisted. The error never contains the host.
func CanonicalHost(host string) (string, error) {
	if IsCanonicalHost(host) || host == Unlisted {
		return host, nil
	}
	switch {
	case !utf8.ValidString(host):
		return "", errors.New("the host is not UTF-8; save the file as UTF-8 (in Excel: CSV UTF-8)")
	case strings.Contains(host, "/"):
		return "", errors.New("a host has no scheme and no path" + hostFix)
	}
	if at := strings.LastIndexByte(host, ':'); at >= 0 {
		if _, err := strconv.ParseUint(host[at+1:], 10, 16); err == nil {
			host = host[:at]
		}
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		if a, err := netip.ParseAddr(strings.TrimSuffix(inner, "]")); err == nil && a.Is6() && a.Zone() == "" && strings.HasSuffix(inner, "]") {
			return strings.ToLower(host), nil
		}
	}
	name, wildcard := strings.CutPrefix(host, "*.")
	name = strings.TrimSuffix(toASCII(name), ".")
	switch {
	case strings.Contains(name, "*"):
		return "", errors.New("a * can stand only for the first labels of a host" + hostFix)
	case !IsCanonicalHost(name):
		return "", errors.New("it is not a host's name" + hostFix)
	case wildcard && strings.Count(name, ".") >= MaxWildcardLabels:
		return "", fmt.Errorf("a wildcard has at most %d labels after its *", MaxWildcardLabels)
	case wildcard:
		return "*." + name, nil
	}
	return name, nil
}

// toASCII converts a name by the rules of the WHATWG URL standard, which browsers follow. It returns
// "" for a name that they reject.
func toASCII(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.ToLower(name)
	}
	ascii, err := idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false), idna.CheckHyphens(false)).ToASCII(name)
	if err != nil {
		return ""
	}
	return ascii
}

// IsCanonicalHost reports whether a host is a name that CanonicalHost would not change.
func IsCanonicalHost(host string) bool {
	last := byte('.')
	for i := range len(host) {
		c := host[i]
		if c == '.' && last == '.' || !('a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '.') {
			return false
		}
		last = c
	}
	return last != '.' && len(host) <= maxHostBytes
}

// canonicalHost is CanonicalHost for a part of the limit's key.
func (l *Limit) canonicalHost(part string) (string, error) {
	host, err := CanonicalHost(part)
	if err == nil && !l.PerHost() && (host == Unlisted || host[0] == '*') {
		return "", errors.New("a wildcard needs a limit whose key is the host alone")
	}
	return host, err
}
