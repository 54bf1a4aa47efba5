package yamlfile

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ValueError is a text that is not a valid value of its field's type.
type ValueError struct {
	What string // such as: "5" has no unit
	Fix  string // such as: write 5s
}

// Wrong returns a [*ValueError] with a problem and its fix.
func Wrong(what, fix string) error { return &ValueError{What: what, Fix: fix} }

// Error gives the cause and the fix.
func (e *ValueError) Error() string { return e.What + "; fix: " + e.Fix }

// durationPart matches a number and the word after it.
var durationPart = regexp.MustCompile(`([\d.]+)\s*(\pL+)\s*`)

// goUnits rewrites the parts of a duration, such as "2 Hours", in the units of time.ParseDuration.
func goUnits(s string) string {
	return durationPart.ReplaceAllStringFunc(s, func(part string) string {
		m := durationPart.FindStringSubmatch(part)
		if m[2] == "M" { // M is ambiguous between minute and month
			return part
		}
		unit := strings.ToLower(m[2])
		switch strings.TrimSuffix(unit, "s") {
		case "msec", "millisecond":
			unit = "ms"
		case "sec", "second":
			unit = "s"
		case "min", "minute":
			unit = "m"
		case "hr", "hour":
			unit = "h"
		case "d", "day":
			if days, err := strconv.ParseUint(m[1], 10, 16); err == nil && unit != "ds" {
				return fmt.Sprintf("%dh", 24*days)
			}
		}
		return m[1] + unit
	})
}

// ParseDuration is like time.ParseDuration, but also accepts units in any case or spelled out, and
// returns errors with a fix.
func ParseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(goUnits(strings.TrimSpace(s)))
	if err == nil {
		return d, nil
	}
	fix := "write a time with its unit, such as 200ms, 3s or 1m30s"
	if isNumber(strings.TrimSpace(s)) {
		return 0, &ValueError{fmt.Sprintf("%q has no unit", s), fmt.Sprintf("write %sms, %ss or %sm", s, s, s)}
	}
	return 0, &ValueError{fmt.Sprintf("%q is not a duration", s), fix}
}

// isNumber reports whether s is digits with at most one point among them.
func isNumber(s string) bool {
	whole, fraction, point := strings.Cut(s, ".")
	digits := func(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
	return digits(whole) && (!point || digits(fraction))
}

// ParseAddrPort reads IP:PORT; names are refused because an address to listen
// on must not depend on a resolver.
func ParseAddrPort(s string) (netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(s)
	if err == nil {
		return a, nil
	}
	fix := "write an IP address and a port, such as 127.0.0.1:8080, 0.0.0.0:8080 or [::1]:8080"
	if port, ok := strings.CutPrefix(s, ":"); ok {
		fix = fmt.Sprintf("write 0.0.0.0:%s for every address, or 127.0.0.1:%s", port, port)
	} else if port, ok := strings.CutPrefix(s, "localhost:"); ok {
		fix = "write 127.0.0.1:" + port
	}
	return netip.AddrPort{}, &ValueError{fmt.Sprintf("%q is not an IP address with a port", s), fix}
}

// ParseBool parses every YAML 1.1 boolean spelling. Helm and other YAML 1.1 tools rewrite them all
// to true or false, so they must be equivalent here.
func ParseBool(s string) (value, ok bool) {
	switch strings.ToLower(s) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}

// exponent matches 1e+06, as Helm writes a million.
var exponent = regexp.MustCompile(`^(\d)(?:\.(\d+))?e\+(\d\d)$`)

func parseInt(s string) (int64, error) {
	if m := exponent.FindStringSubmatch(s); m != nil {
		if power, _ := strconv.Atoi(m[3]); power >= len(m[2]) {
			s = m[1] + m[2] + strings.Repeat("0", power-len(m[2]))
		}
	}
	return strconv.ParseInt(s, 10, 64)
}
