package policy

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/hostname"
)

// ClientBits returns how many bits of a client's IPv6 address are its key.
func (l *Limit) ClientBits() int { return cmp.Or(l.IPv6Prefix, clientaddr.DefaultBits) }

// AppendClient appends a client's address as a part of a key: 192.0.2.1, 192.0.2.0/24 or 2001:db8::/64.
func (l *Limit) AppendClient(to []byte, a netip.Addr) []byte {
	switch a = clientaddr.Unwrap(a); {
	case a.Is6():
		return netip.PrefixFrom(a, l.ClientBits()).Masked().AppendTo(to)
	case l.IPv4Prefix != 0 && a.Is4():
		return netip.PrefixFrom(a, l.IPv4Prefix).Masked().AppendTo(to)
	}
	return a.AppendTo(to)
}

// parseClient parses an address, or a network of the size that the limit counts as one client.
func (l *Limit) parseClient(text string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a, nil
	}
	p, err := netip.ParsePrefix(text)
	switch {
	case err == nil && l.isOneClient(p):
		return p.Addr(), nil
	case l.IPv4Prefix != 0:
		return netip.Addr{}, fmt.Errorf("a client is an IPv4 network of %d bits or an IPv6 network of %d bits, or one address in it", l.IPv4Prefix, l.ClientBits())
	}
	return netip.Addr{}, fmt.Errorf("a client is one address, such as 192.0.2.1, or an IPv6 network such as 2001:db8::/%d", l.ClientBits())
}

// isOneClient reports whether a network is a single address, or has the size that the limit counts as
// one client.
func (l *Limit) isOneClient(p netip.Prefix) bool {
	switch {
	case p.IsSingleIP():
		return true
	case p.Addr().Is6():
		return p.Bits() == l.ClientBits()
	}
	return p.Addr().Is4() && p.Bits() == cmp.Or(l.IPv4Prefix, MaxIPv4Prefix)
}

// Canonical converts a key that an operator wrote to the form that frontends extract from requests.
// The error never contains the key.
func (l *Limit) Canonical(key string) (string, error) {
	sources := l.Sources()
	parts := strings.SplitN(key, Separator, len(sources))
	if len(parts) < len(sources) {
		return "", fmt.Errorf("a key of %s has %d parts with %q between them: %s", l.Name, len(sources), Separator, l.DescribeKey())
	}
	var text []byte
	for i, s := range sources {
		last := i == len(sources)-1
		part := s.decode(strings.TrimSpace(parts[i]), last)
		switch {
		case s.From == Client:
			a, err := l.parseClient(part)
			if err != nil {
				return "", err
			}
			part = string(l.AppendClient(nil, a))
		case s.From == Host:
			var err error
			if part, err = l.canonicalHost(part); err != nil {
				return "", err
			}
		case s.From == Path && !strings.HasPrefix(part, "/"):
			return "", errors.New("a path begins with /")
		}
		part = s.Normalize(part)
		if last {
			text = append(text, part...)
		} else {
			text = AppendPart(text, part)
		}
	}
	return string(text), nil
}

// decode unescapes one part of a key as a frontend would, since operators copy keys from raw
// requests.
func (s Source) decode(part string, last bool) string {
	switch {
	case s.From == Cookie && len(part) >= 2 && part[0] == '"' && part[len(part)-1] == '"':
		return unescape(part[1 : len(part)-1])
	case s.From == Cookie, s.From == Query:
		return unescape(part)
	case s.From == Path:
		return path.Clean(unescape(part))
	case s.From == Header && s.IsHost():
		if name, ok := hostname.Written(part); ok {
			return name
		}
		return strings.ToLower(part) // no request has this key, but a configuration with it must load
	case !last: // undo the escaping of AppendPart
		return strings.NewReplacer("%2C", Separator, "%2c", Separator, "%25", "%").Replace(part)
	}
	return part
}

// unescape decodes percent escapes. Text with a malformed escape is assumed to be decoded already.
func unescape(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}

// KeyIsSecret reports whether the limit's keys may be credentials. Only addresses, paths and hosts
// are known not to be.
func (l *Limit) KeyIsSecret() bool {
	return slices.ContainsFunc(l.Sources(), func(s Source) bool { return s.From != Client && s.From != Path && s.From != Host })
}

// Hidden replaces the characters that Redact omits.
const Hidden = "…"

// Redact returns a key in a form that is safe for change plans and logs. Of a secret key it keeps a
// few characters at each end: enough to recognize the key, and too few to use it.
func (l *Limit) Redact(key string) string {
	const maxChars, oneIn = 4, 8
	if !l.KeyIsSecret() {
		return key
	}
	r := []rune(key)
	n := min(maxChars, (len(r)+oneIn/2)/oneIn)
	return string(r[:n]) + Hidden + string(r[len(r)-n:])
}
