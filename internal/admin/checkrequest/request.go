package checkrequest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/hostname"
)

// DefaultFrom is the client's address unless the user names one. It is public, and in no real network (RFC 5737).
const DefaultFrom = "203.0.113.1"

// Request is a request as its client sends it.
type Request struct {
	method, host string
	target       string // the path and the query, as they are sent
	header       http.Header
	body         string
	from         netip.Addr
}

// Parse reads a request from the arguments of the command. line is "[METHOD] URL", and each header is
// "Name: value". It accepts all that a client can send, because a listener's response to a malformed
// request is a result too.
func Parse(line string, headers []string, body, from string) (*Request, error) {
	r := &Request{method: http.MethodGet, header: http.Header{}, body: body}
	if body != "" {
		r.method = http.MethodPost
	}
	if err := r.parseLine(line); err != nil {
		return nil, fmt.Errorf("--request %q %w", line, err)
	}
	for i, text := range headers {
		name, value, ok := strings.Cut(text, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("header %d is not of the form 'Name: value' on one line", i+1) // it may be a secret
		}
		r.header.Add(name, strings.Trim(value, " \t"))
	}
	if hosts := r.header["Host"]; len(hosts) > 1 {
		return nil, errors.New("the header Host is given twice")
	} else if len(hosts) == 1 {
		r.host = hosts[0]
		delete(r.header, "Host")
	}
	if body != "" && r.header["Content-Type"] == nil {
		r.header.Set("Content-Type", "application/json")
	}
	address, err := netip.ParseAddr(strings.Trim(cmp.Or(from, DefaultFrom), "[]"))
	if err != nil {
		return nil, fmt.Errorf("--from %q is not one IP address", from)
	}
	r.from = address.Unmap().WithZone("")
	return r, nil
}

func (r *Request) parseLine(line string) error {
	if strings.ContainsFunc(line, func(c rune) bool { return c < ' ' || c == unicode.MaxASCII }) {
		return errors.New("has a control character, which no client sends without an escape")
	}
	words := strings.Fields(line)
	if n := len(words); n == 3 && strings.HasPrefix(words[2], "HTTP/") { // a line from an access log
		words = words[:2]
	}
	if len(words) == 2 && httpguts.ValidHeaderFieldName(words[0]) {
		r.method, words = strings.ToUpper(words[0]), words[1:]
	}
	if len(words) != 1 || slices.Contains([]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}, words[0]) {
		return errors.New("is not of the form 'METHOD URL', with %20 for a space in the URL")
	}
	rest, _, _ := strings.Cut(words[0], "#") // clients keep the fragment to themselves
	if scheme, after, ok := strings.Cut(rest, "://"); ok && !strings.ContainsAny(scheme, "/?") {
		if !slices.Contains([]string{"http", "https", "ws", "wss"}, strings.ToLower(scheme)) {
			return errors.New("is not an HTTP URL")
		}
		rest = after
	}
	at := strings.IndexAny(rest+"/", "/?")
	r.host, r.target = cmp.Or(rest[:at], "localhost"), "/"+strings.TrimPrefix(rest[at:], "/")
	if strings.Contains(r.host, "@") {
		return errors.New("has a user's name, which a client sends in the header Authorization")
	}
	if _, _, sendable := hostname.Parse(r.host); !sendable {
		if name, international := hostname.Written(r.host); international {
			r.host = name
		}
	}
	return nil
}

// port returns the port in the request's URL, or "".
func (r *Request) port() string {
	_, port := hostname.SplitPort(r.host)
	return port
}

// received returns the request as a server would hand it to a listener.
func (r *Request) received() *http.Request {
	u, err := url.ParseRequestURI(r.target)
	if err != nil { // the listener reads RequestURI, and reports the same problem
		u = &url.URL{}
	}
	return &http.Request{
		Method: r.method, URL: u, RequestURI: r.target, Host: r.host, Header: r.header.Clone(), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		RemoteAddr: netip.AddrPortFrom(r.from, 1).String(), Body: io.NopCloser(strings.NewReader(r.body)), ContentLength: int64(len(r.body)),
	}
}

// passedOn returns the request as another proxy describes it. Such a proxy ignores what Connection lists, and
// does not show the body.
func (r *Request) passedOn() *http.Request {
	sent := r.received()
	sent.Header.Del("Connection")
	sent.Body, sent.ContentLength = http.NoBody, 0
	return sent
}

// throughCache returns the request that a cache at the given address sends for a miss, with the lines of the guide.
func (r *Request) throughCache(cache netip.Addr) *http.Request {
	miss := r.received()
	miss.RemoteAddr = netip.AddrPortFrom(cache, 1).String()
	miss.Header.Set(forwarding.CacheHost, r.host)
	hops := slices.Concat(r.header[forwarding.ForwardedFor], []string{r.from.String()})
	miss.Header.Set(forwarding.CacheClient, strings.Join(hops, ", "))
	return miss
}

// check returns the forward-auth check that a proxy at the given address sends, with the files of subak snippet.
// A proxy keeps the request's own X-Forwarded-For only if it comes from one of its balancers.
func (r *Request) check(proxy netip.Addr, path string, balancers []netip.Prefix) *http.Request {
	check := r.passedOn()
	check.Method, check.URL, check.RequestURI = http.MethodGet, &url.URL{Path: path}, path
	check.RemoteAddr = netip.AddrPortFrom(proxy, 1).String()
	for _, name := range []string{"X-Forwarded-Uri", "X-Forwarded-Method", "X-Subak-Host"} {
		check.Header.Del(name)
	}
	check.Header.Set("X-Original-Method", r.method)
	check.Header.Set("X-Original-Uri", r.target)
	if !r.comesFrom(balancers) {
		check.Header.Del(forwarding.ForwardedFor)
	}
	check.Header.Add(forwarding.ForwardedFor, r.from.String())
	return check
}

func (r *Request) comesFrom(networks []netip.Prefix) bool {
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(r.from) })
}

// addressHeaders returns the sorted names of the headers that end with an address, from which a proxy could take the client's.
func (r *Request) addressHeaders() (names []string) {
	for name, values := range r.header {
		last := values[len(values)-1]
		if _, ok := clientaddr.Parse(strings.TrimSpace(last[strings.LastIndexByte(last, ',')+1:])); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
