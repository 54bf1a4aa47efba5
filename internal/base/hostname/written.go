package hostname

import (
	"strings"

	"golang.org/x/net/idna"
)

// Regexp matches the hosts that Parse accepts, for proxies that decide requests themselves. It needs
// anchors. It checks neither the length of a name nor the groups of an IPv6 address: an origin cannot
// take such a host for another one.
const Regexp = `(?:(?:[-\w]+(?:\.[-\w]+)*\.?|\[[0-9A-Fa-f.]*:[0-9A-Fa-f:.]+\])` +
	`(?::0*(?:[1-5]?\d{0,4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5]))?)?`

// Written returns the normal form of the name in a host that a person wrote. Unlike a request, a
// person may write an international name, which becomes the punycode that browsers send.
func Written(text string) (name string, ok bool) {
	if !isASCII(text) {
		written, port := SplitPort(text)
		text = toASCII(written) + ":" + port
	}
	_, name, ok = Parse(text)
	return name, ok && name != ""
}

// Pattern converts a glob pattern so that it matches names in normal form. It keeps what it cannot
// convert, such as a port, which then matches no name.
func Pattern(pattern string) string {
	if strings.Contains(pattern, "*") {
		return wildcardPattern(pattern)
	}
	if _, port := SplitPort(pattern); port != "" {
		return strings.ToLower(pattern)
	}
	if name, ok := Written(pattern); ok {
		return name
	}
	return pattern
}

func wildcardPattern(pattern string) string {
	if !strings.HasSuffix(pattern, "*.") { // without its dot, such a pattern would match more hosts
		pattern = strings.TrimSuffix(pattern, ".")
	}
	labels := strings.Split(strings.ToLower(pattern), ".")
	for i, label := range labels {
		if ascii := toASCII(label); ascii != "" && !strings.Contains(label, "*") { // punycode moves the letters of a label
			labels[i] = ascii
		}
	}
	return strings.Join(labels, ".")
}

// CanMatch reports whether a pattern looks as if it matches some name. It serves for warnings.
func CanMatch(pattern string) bool {
	if strings.Contains(pattern, "*") && strings.ContainsAny(pattern, "[]") { // a part of an IPv6 address
		return true
	}
	sample := strings.ReplaceAll(Pattern(pattern), "*", "a")
	_, name, ok := Parse(sample)
	return ok && name == sample
}

// toASCII converts a name by the rules of the WHATWG URL standard, which browsers follow. It returns
// "" for a name that they reject.
func toASCII(name string) string {
	if isASCII(name) {
		return name
	}
	ascii, err := idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false), idna.CheckHyphens(false)).ToASCII(name)
	if err != nil {
		return ""
	}
	return ascii
}
