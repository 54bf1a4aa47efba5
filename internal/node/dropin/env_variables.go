package dropin

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// variables parses environment variables, and collects the errors. No error quotes a variable's
// value, because the value may be a misplaced secret.
type variables struct {
	values map[string]string
	faults config.Faults
}

var (
	serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP|SCTP)`)
	serviceURL  = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// newVariables skips the variables that Kubernetes injects for each Service, such as
// STATSD_PORT=udp://...
func newVariables(environ []string) *variables {
	v := &variables{values: map[string]string{}}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		injected := serviceLink.MatchString(name) || strings.HasSuffix(name, "_PORT") && serviceURL.MatchString(value)
		if !injected || name == apiServer {
			v.values[name] = value
		}
	}
	return v
}

func (v *variables) addError(name, what, fix string) {
	v.faults = append(v.faults, config.Fault{Place: "env " + name, What: what, Fix: fix})
}

// text returns a variable's value, even if the value is empty. If the variable is not set, it
// returns the default given as unset.
func (v *variables) text(name, unset string) string {
	if value, ok := v.values[name]; ok {
		return value
	}
	return unset
}

func (v *variables) required(name, why string) string {
	if v.values[name] == "" {
		v.addError(name, "is missing", why)
	}
	return v.values[name]
}

// parsed parses a variable. If the value is empty or invalid, it returns the default given as
// unset. For an invalid value, it also records an error.
func parsed[T any](v *variables, name string, unset T, want, example string, parse func(string) (T, bool)) T {
	text := strings.TrimSpace(v.values[name])
	if text == "" {
		return unset
	}
	value, ok := parse(text)
	if !ok {
		v.addError(name, "is not "+want, "write "+example)
		return unset
	}
	return value
}

func (v *variables) flag(name string, unset bool) bool {
	return parsed(v, name, unset, "true or false", "one of the two", func(s string) (bool, bool) {
		b, err := strconv.ParseBool(strings.ToLower(s))
		return b, err == nil
	})
}

func (v *variables) number(name string, unset, limit int) int {
	return parsed(v, name, unset, fmt.Sprintf("a whole number from 0 to %d", limit), strconv.Itoa(unset), func(s string) (int, bool) {
		n, err := strconv.Atoi(s)
		return n, err == nil && n >= 0 && n <= limit
	})
}

func (v *variables) port(name string, unset int) uint16 { return uint16(v.number(name, unset, 65535)) }

func (v *variables) duration(name string, unset time.Duration) time.Duration {
	return parsed(v, name, unset, "a length of time", "a number and a unit, such as 10s", func(s string) (time.Duration, bool) {
		d, err := time.ParseDuration(s)
		return d, err == nil && d >= 0
	})
}

// choice returns the element of choices that equals the variable's value, ignoring case.
func (v *variables) choice(name, unset string, choices ...string) string {
	return parsed(v, name, unset, "a known choice", "one of "+strings.Join(choices, ", "), func(s string) (string, bool) {
		i := slices.IndexFunc(choices, func(c string) bool { return strings.EqualFold(c, s) })
		return choices[max(i, 0)], i >= 0
	})
}

func (v *variables) list(name string) []string {
	return strings.FieldsFunc(v.values[name], func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\r' })
}

// pairs reads KEY:VALUE,KEY:VALUE.
func (v *variables) pairs(name string) map[string]string {
	return parsed(v, name, nil, "a list of pairs", "key1:value1,key2:value2", func(s string) (map[string]string, bool) {
		all := map[string]string{}
		for pair := range strings.SplitSeq(s, ",") {
			key, value, ok := strings.Cut(pair, ":")
			if !ok || key == "" {
				return nil, false
			}
			all[key] = value
		}
		return all, true
	})
}

// endpoint builds a TCP endpoint from a host variable and a port variable. unset is the default
// port.
func (v *variables) endpoint(host, port string, unset int) config.Endpoint {
	ip := parsed(v, host, netip.IPv4Unspecified(), "an IP address", "0.0.0.0, or :: for IPv6", func(s string) (netip.Addr, bool) {
		ip, err := netip.ParseAddr(cmp.Or(map[string]string{"localhost": "127.0.0.1"}[s], strings.Trim(s, "[]")))
		return ip, err == nil
	})
	return config.Endpoint{Network: "tcp", Address: netip.AddrPortFrom(ip, v.port(port, unset)).String()}
}

// unsupportedVariables lists the variables of envoyproxy/ratelimit that have no effect here, so
// that a warning can name them. A name that ends in an underscore is a prefix.
// GRPC_SERVER_TLS_CA_CERT has no effect in the original service either. It is listed because Envoy
// Gateway sets it, and operators may wrongly conclude that client certificates are verified.
const unsupportedVariables = `REDIS_ MEMCACHE_ TRACING_ GOSTATS_ OTEL_EXPORTER_ BACKEND_TYPE LOCAL_CACHE_SIZE_IN_BYTES EXPIRATION_JITTER_MAX_SECONDS
	CONFIG_GRPC_XDS_SERVER_CONNECT_RETRY_INTERVAL XDS_CLIENT_BACKOFF_RANDOM_FACTOR XDS_CLIENT_BACKOFF_JITTER
	GRPC_SERVER_TLS_CA_CERT SANITIZE_DESCRIPTOR_METRIC_DOTS SUBAK_NODE`

// ignored returns the sorted names of the variables that are set but have no effect.
func (v *variables) ignored() (names []string) {
	for name := range v.values {
		if slices.ContainsFunc(strings.Fields(unsupportedVariables), func(u string) bool {
			return name == u || strings.HasSuffix(u, "_") && strings.HasPrefix(name, u)
		}) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
