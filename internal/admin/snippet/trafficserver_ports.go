package snippet

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

const serverPorts = "proxy.config.http.server_ports"

// serverPort is an entry of serverPorts: a number and options in any order, such as 80:ipv6:ip-out=[2001:db8::1].
type serverPort string

func (p serverPort) options() []string {
	inBrackets := false
	return strings.FieldsFunc(string(p), func(r rune) bool {
		inBrackets = r == '[' || inBrackets && r != ']'
		return r == ':' && !inBrackets
	})
}

func (p serverPort) has(option string) bool {
	return slices.ContainsFunc(p.options(), func(o string) bool { return strings.EqualFold(o, option) })
}

// divide returns the options for the visitors' connections, and those for the connections to the origins.
func (p serverPort) divide() (incoming, outgoing string) {
	var in, out []string
	for _, option := range p.options() {
		if name := strings.ToLower(option); strings.HasPrefix(name, "ip-out") || strings.HasPrefix(name, "ip-resolve") {
			out = append(out, option)
		} else {
			in = append(in, option)
		}
	}
	slices.Sort(out)
	return strings.Join(in, ":"), strings.Join(out, ":")
}

// portsOf returns the entries for the visitors, and those for the second pass.
func (t *trafficServerFiles) portsOf(s record) (first, second []serverPort) {
	for entry := range strings.FieldsFuncSeq(s.value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		if p := serverPort(entry); p.has(fmt.Sprint(t.Origins.Port())) {
			second = append(second, p)
		} else {
			first = append(first, p)
		}
	}
	return first, second
}

// checkSecondPort wants the port on the listener's address only, because a request that arrives there has no limit.
func (t *trafficServerFiles) checkSecondPort(s record) {
	address, number, _ := strings.CutLast(t.Origins.String(), ":") // IPv6 keeps its brackets
	want := number + ":ip-in=" + address
	_, own := t.portsOf(s)
	if len(own) == 0 {
		t.errs = append(t.errs, fmt.Errorf("%s: the second pass has no port; add %s to %s", t.directory, want, serverPorts))
	}
	for _, port := range own {
		if !port.has("ip-in=" + address) {
			t.errs = append(t.errs, fmt.Errorf("%s: the port of the second pass must be on loopback; write %s for %s in %s", t.directory, want, port, serverPorts))
		}
	}
}

// checkOutgoingOptions wants the options of the visitors' ports at the port of the second pass, which connects to the origins.
func (t *trafficServerFiles) checkOutgoingOptions(s record) {
	first, second := t.portsOf(s)
	var wanted []string
	for _, port := range first {
		if port.has("tr-out") || port.has("tr-full") {
			t.found.refuse(s.span, "the second pass cannot connect from the visitor's address; remove tr-out, or write tr-in for tr-full, and let the origin read X-Forwarded-For")
			return
		}
		_, outgoing := port.divide()
		wanted = append(wanted, outgoing)
	}
	switch wanted = slices.Compact(wanted); {
	case len(wanted) > 1:
		t.found.refuse(s.span, "one port connects to the origins for all others; give all ports the same ip-out and ip-resolve, with one ip-out for each family")
	case len(wanted) == 1 && wanted[0] != "":
		for _, port := range second {
			if incoming, outgoing := port.divide(); outgoing != wanted[0] {
				t.found.rewrite(s, string(port), incoming+":"+wanted[0], "the second pass connects to the origins, so its port needs the outgoing options")
			}
		}
	}
}
