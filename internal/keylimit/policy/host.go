package policy

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/subak-io/subak/internal/base/hostname"
)

const (
	// Unlisted is the key that all hosts share which a limit with a file of keys does not list. No
	// request can have this host.
	Unlisted = "(unlisted)"
	// MaxWildcardLabels is the most labels that may follow the * of a wildcard. It bounds the
	// lookups for one request.
	MaxWildcardLabels = 10

	hostFix = "; write a name such as example.com or *.example.com"
)

// PerHost reports whether the key is the request's host alone. Only such a limit has wildcards.
func (l *Limit) PerHost() bool { return len(l.Per) == 1 && l.Per[0].From == Host }

// CanonicalHost converts a host that a person or a program wrote to the form that a frontend
// extracts from a browser's request: in lower case and punycode, without a port or a trailing dot.
// It also accepts a wildcard and Unlisted. The error never contains the host.
func CanonicalHost(host string) (string, error) {
	if hostname.IsNormal(host) || host == Unlisted {
		return host, nil
	}
	switch {
	case !utf8.ValidString(host):
		return "", errors.New("the host is not UTF-8; save the file as UTF-8 (in Excel: CSV UTF-8)")
	case strings.Contains(host, "/"):
		return "", errors.New("a host has no scheme and no path" + hostFix)
	}
	written, wildcard := strings.CutPrefix(host, "*.")
	name, ok := hostname.Written(written)
	switch {
	case strings.Contains(written, "*"):
		return "", errors.New("a * can stand only for the first labels of a host" + hostFix)
	case !ok || wildcard && name[0] == '[':
		return "", errors.New("it is not a host's name" + hostFix)
	case wildcard && strings.Count(name, ".") >= MaxWildcardLabels:
		return "", fmt.Errorf("a wildcard has at most %d labels after its *", MaxWildcardLabels)
	case wildcard:
		return "*." + name, nil
	}
	return name, nil
}

// IsHost reports whether the source's value is the request's host.
func (s Source) IsHost() bool {
	return s.From == Host || s.From == Header && strings.EqualFold(s.Name, "Host")
}

// canonicalHost is CanonicalHost for a part of the limit's key.
func (l *Limit) canonicalHost(part string) (string, error) {
	host, err := CanonicalHost(part)
	if err != nil || l.PerHost() {
		return host, err
	}
	if host == Unlisted || host[0] == '*' { // both stand for many hosts
		return "", errors.New("a wildcard needs a limit whose key is the host alone")
	}
	return host, nil
}
