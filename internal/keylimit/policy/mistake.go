package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// Parts splits a key that an operator wrote into its parts. It returns nil if there are too few.
func (l *Limit) Parts(key string) []string {
	parts := strings.SplitN(key, Separator, len(l.Sources()))
	if len(parts) < len(l.Sources()) {
		return nil
	}
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// LikelyMistake explains why a key that Canonical accepts is unlikely to occur in any request, and
// how to fix it. It returns "" for a plausible key. The text never contains the key.
func (l *Limit) LikelyMistake(key string) string {
	if HasFingerprintPrefix(key) {
		return "it begins like a fingerprint, but is taken for the key itself; fix: write the key, or give the fingerprint to subak key"
	}
	if l.OnlyCallers() { // a program may use any text as a key
		return ""
	}
	for i, part := range l.Parts(key) {
		s := l.Sources()[i]
		isPathAlone := s.From == Path && len(l.Sources()) == 1
		mayHaveCommas := isPathAlone || strings.EqualFold(s.Name, "User-Agent")
		if strings.Contains(part, Separator) && !mayHaveCommas {
			return fmt.Sprintf("it has more commas than a key of %s, which is made of %s; fix: name one key, with one value for each part", l.Name, l.DescribeKey())
		}
		if what := s.mistake(part); what != "" {
			return what
		}
		if what := l.excludes(s, part); what != "" {
			return fmt.Sprintf("%s applies only to %s; fix: name a key that it applies to, or another key limit", l.Name, what)
		}
	}
	return ""
}

// mistake detects text that is often copied along with a value by accident, such as the header's
// name or quotes.
func (s Source) mistake(part string) string {
	const valueAlone = "; fix: write the value alone"
	words := strings.Fields(part)
	isAuthorization := strings.EqualFold(s.Name, "Authorization")
	isSchemeAlone := len(words) == 1 && isScheme(part)
	switch {
	case part == "" || s.From == Client || s.From == Host:
	case s.beginsWithName(part):
		return fmt.Sprintf("it begins with the name of the %s%s", s.From, valueAlone)
	case isAuthorization && (len(words) > 2 || isSchemeAlone):
		return "it is not one word, or a scheme such as Bearer and one word; fix: write the token alone"
	case !isAuthorization && len(words) > 1 && isScheme(words[0]):
		return fmt.Sprintf("it begins with a scheme such as Bearer, but the limit reads the %v and not Authorization%s", s, valueAlone)
	case s.From != Cookie && strings.ContainsAny(string([]rune(part)[0]), "\"'`“‘"):
		return "it begins with a quotation mark" + valueAlone
	case strings.ContainsFunc(s.Normalize(part), func(r rune) bool { return !unicode.IsPrint(r) }):
		return "it has an invisible character; fix: type it again"
	case s.From == Path && strings.ContainsAny(part, "?#"):
		return "it has a query or a fragment, which are no part of a path; fix: write the path alone"
	case s.From == Header && s.IsHost() && !isHost(part):
		return "it is not a host's name; fix: write one such as api.example.com"
	case strings.HasSuffix(part, "*"):
		return "a * stands only for itself in a key; fix: name one key, or write a key limit with match"
	}
	return ""
}

// beginsWithName reports whether a value begins with its source's name, as in "X-Api-Key: abc" or
// "?key=abc".
func (s Source) beginsWithName(part string) bool {
	if s.Name == "" {
		return false
	}
	isHeaderLine := s.From == Header && hasPrefixFold(part, s.Name+":")
	return isHeaderLine || hasPrefixFold(strings.TrimLeft(part, "?&"), s.Name+"=")
}

func isHost(text string) bool {
	_, ok := hostname.Written(text)
	return ok
}

func isScheme(word string) bool {
	return slices.Contains([]string{"bearer", "basic", "token", "apikey"}, strings.ToLower(word))
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

// excludes returns the limit's match condition that rules out every request with this key part, or
// "" if there is none.
func (l *Limit) excludes(s Source, part string) string {
	one := *l
	one.Per = []Source{s}
	part, _ = one.Canonical(part) // cannot fail: the caller has already canonicalized the entire key
	var conditions []string
	for _, m := range l.Matches() {
		what := excludingCondition(&m, s, part)
		if what == "" {
			return ""
		}
		conditions = append(conditions, what)
	}
	return strings.Join(conditions, " or ")
}

func excludingCondition(m *Match, s Source, part string) string {
	switch {
	case s.From == Client && m.ReadsClient():
		client, err := netip.ParsePrefix(part)
		if a, bad := netip.ParseAddr(part); bad == nil {
			client, err = netip.PrefixFrom(a, a.BitLen()), nil
		}
		for _, network := range m.ExceptNetworks {
			if err == nil && network.Bits() <= client.Bits() && network.Contains(client.Addr()) {
				return "clients outside the network " + network.String()
			}
		}
		if err == nil && len(m.Networks) > 0 && !slices.ContainsFunc(m.Networks, func(network netip.Prefix) bool {
			// An IPv6 network with embedded IPv4 addresses, such as that of NAT64, has IPv4
			// clients.
			translated := network.Addr().Is6() && clientaddr.Unwrap(network.Addr()).Is4()
			return network.Overlaps(client) || translated && client.Addr().Is4()
		}) {
			return "the network " + matchspec.Join(m.Networks, " or ")
		}
	case s.From == Host && m.Host != "" && part != Unlisted && !strings.HasPrefix(part, "*"):
		if pattern := glob.New(hostname.Pattern(m.Host)); !pattern.Matches(part) {
			return "the host " + m.Host
		}
	case s.From == Path && m.Path != "":
		if pattern := glob.New(strings.ToLower(m.Path)); !pattern.Matches(part) && !pattern.Matches(part+"/") {
			return "the path " + m.Path
		}
	}
	return ""
}
