package match

import (
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// Address is a request's host and path.
type Address struct {
	Host     string // in normal form, as it is forwarded, with its port
	Hostname string // Host without the port
	Path     string // as it was sent, and is forwarded

	text          string   // the standard interpretation of the path; see path.go
	otherReadings []string // other interpretations of the path; nearly always none
}

// addressOf parses a request's target and host. problem is empty if they are valid.
func addressOf(r *http.Request) (a Address, problem string) {
	if h := r.Header["Host"]; len(h) > 0 { // only HTTP/2 leaves a Host header in the map, alongside :authority
		if len(h) > 1 || !strings.EqualFold(h[0], r.Host) {
			return a, "the host is given twice"
		}
	}
	target := r.RequestURI
	if target == "" { // the request was constructed by a program, not parsed by a server
		target = r.URL.RequestURI()
	}
	problem = a.set(target, r.Host)
	return a, problem
}

// set parses a request's target, which is a path or a URL, and its host.
func (a *Address) set(target, host string) (problem string) {
	var ok bool
	if a.Host, a.Hostname, ok = normalHost(host); !ok {
		return "the host is malformed"
	}
	if strings.IndexByte(target, '#') >= 0 {
		return "the request target has a fragment"
	}
	path, _, _ := strings.Cut(target, "?")
	if path == "" || path[0] != '/' {
		u, err := url.Parse(path)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return "the request target is neither a path nor an HTTP URL"
		}
		// Take the path from the raw text, because url.Parse has re-encoded it.
		_, path, _ = strings.Cut(path[len(u.Scheme+"://"):], "/")
		path = "/" + path
	}
	return a.setPath(path)
}

// normalHost returns a Host header in lower case, without a trailing dot, and with its port if it
// has one. bare is the same without the port.
func normalHost(h string) (host, bare string, ok bool) {
	name, port := h, ""
	at := strings.LastIndexByte(h, ':')
	if at >= 0 && strings.IndexByte(h[at:], ']') < 0 {
		name = h[:at]
		if port = h[at+1:]; port != "" {
			n, err := strconv.ParseUint(port, 10, 16)
			if err != nil || port[0] == '+' {
				return "", "", false
			}
			if port[0] == '0' {
				port = strconv.FormatUint(n, 10)
			}
		}
	}
	if bare, ok = normalName(name); !ok || bare == "" && h != "" {
		return "", "", false
	}
	switch {
	case port == "":
		return bare, bare, true
	case len(bare)+1+len(port) == len(h) && strings.HasPrefix(h, bare) && strings.HasSuffix(h, port):
		return h, bare, true
	}
	return bare + ":" + port, bare, true
}

func normalName(name string) (string, bool) {
	if strings.HasPrefix(name, "[") {
		a, err := netip.ParseAddr(strings.TrimSuffix(name[1:], "]"))
		if err != nil || !a.Is6() || a.Zone() != "" || name[len(name)-1] != ']' {
			return "", false
		}
		return strings.ToLower(name), true
	}
	name = strings.TrimSuffix(name, ".")
	upper := false
	for i := range len(name) {
		c := name[i]
		upper = upper || 'A' <= c && c <= 'Z'
		if c == '.' && (i == 0 || name[i-1] == '.') || !unreserved(c) || c == '~' {
			return "", false
		}
	}
	if upper {
		name = strings.ToLower(name)
	}
	return name, true
}

// Rewrite replaces the request's path, for matching and for forwarding.
func (f *Request) Rewrite(path string) {
	f.otherReadings = nil
	f.Problem = f.setPath(path)
}
