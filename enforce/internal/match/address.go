package match

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/subak-io/subak/internal/base/hostname"
)

const (
	malformedHost = "the host is malformed"
	twoHosts      = "the host is given twice"
)

// Address is a request's host and path.
type Address struct {
	Host     string // in normal form, as it is forwarded, with its port
	Hostname string // Host without the port
	Path     string // as it was sent, and is forwarded

	text          string   // the standard interpretation of the path; see path.go
	otherReadings []string // other interpretations of the path; nearly always none
	ambiguity     string   // why the other interpretations are unknown; nearly always empty
}

// addressOf parses a request's target and host. problem is empty if they are valid.
func addressOf(r *http.Request, host string) (a Address, problem string) {
	if h := r.Header["Host"]; len(h) > 0 { // only HTTP/2 leaves a Host header in the map, alongside :authority
		if len(h) > 1 || !strings.EqualFold(h[0], r.Host) {
			return a, twoHosts
		}
	}
	target := r.RequestURI
	if target == "" { // the request was constructed by a program, not parsed by a server
		target = r.URL.RequestURI()
	}
	problem = a.set(target, host)
	return a, problem
}

// isHTTPURL reports whether u is an absolute request target. Such a target has no user (RFC 9110, section 4.2.4).
func isHTTPURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil
}

// set parses a request's target, which is a path or a URL, and its host.
func (a *Address) set(target, host string) (problem string) {
	var ok bool
	if a.Host, a.Hostname, ok = hostname.Parse(host); !ok {
		return malformedHost
	}
	if strings.IndexByte(target, '#') >= 0 {
		return "the request target has a fragment"
	}
	path, _, _ := strings.Cut(target, "?")
	if path == "" || path[0] != '/' {
		u, err := url.Parse(path)
		if err != nil || !isHTTPURL(u) {
			return "the request target is neither a path nor an HTTP URL"
		}
		if host != "" { // an Envoy descriptor need not have the host
			if problem := a.confirmHost(u.Host); problem != "" {
				return problem
			}
		}
		// Take the path from the raw text, because url.Parse has re-encoded it.
		_, path, _ = strings.Cut(path[len(u.Scheme+"://"):], "/")
		path = "/" + path
	}
	return a.setPath(path)
}

// hostOfTarget returns the host of a target in absolute form, and "" for any other target.
func hostOfTarget(target string) string {
	if strings.HasPrefix(target, "/") {
		return ""
	}
	beforeQuery, _, _ := strings.Cut(target, "?")
	u, err := url.Parse(beforeQuery)
	if err != nil {
		return ""
	}
	return u.Host
}

// ConfirmHost makes the request malformed unless each of the other hosts that it has is the same
// name. An origin may choose its site by any of them.
func (f *Request) ConfirmHost(others []string) {
	for _, other := range others {
		if f.Problem == "" || f.OnlyAmbiguous() {
			f.Problem = cmp.Or(f.confirmHost(other), f.Problem)
		}
	}
}

func (a *Address) confirmHost(other string) (problem string) {
	switch _, name, ok := hostname.Parse(other); {
	case !ok:
		return malformedHost
	case name != a.Hostname:
		return twoHosts
	}
	return ""
}

// Rewrite replaces the request's path, for matching and for forwarding.
func (f *Request) Rewrite(path string) {
	f.otherReadings, f.ambiguity = nil, ""
	f.Problem = f.setPath(path)
}
