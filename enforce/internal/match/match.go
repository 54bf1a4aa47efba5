// Package match parses the client, host and path of a request, and finds the rules that match it.
// The frontends and key limits use it; it knows nothing of budgets.
//
// A request is interpreted in every way that an origin server might, so that no spelling of a URL
// bypasses a rule (address.go, path.go, alias.go, method.go, pairs.go). Client addresses and header
// values are accepted only from trusted peers (client.go). Only the rules that may match the request's
// host are tested (index.go). A typical request is parsed and matched without an allocation.
//
// Everything here is a pure function. Rules are immutable, and safe for concurrent use.
package match

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// Request has the properties by which a request is classified.
type Request struct {
	Method, URI string
	Address
	Header  http.Header // without the fields that Connection names
	Client  netip.Addr  // invalid when unknown
	Trusted bool        // the request's forwarding headers are trusted
	Problem string      // why the request is invalid; empty if it is valid
	// ClientStated is set if Client is from the header Trust.ClientHeader.
	ClientStated bool
	// Team is the team whose API key the request presented, and KeyID distinguishes that key from
	// the team's others. Neither is a secret. Both are empty at a listener that requires no key.
	Team, KeyID string
	// Model is the language model that the request names. It is empty if the body was not read.
	Model string
	// Clearance identifies the request's valid clearance cookie. It is 0 if there is none.
	Clearance uint64

	anyModel bool // see TurnsOnModel
	vouched  bool // the peer is trusted, so rules may match on the values in Header
	unsure   bool // some rule has matched possibly, but not certainly; see addPossible

	otherMethods  []string // see overrides
	overridesRead bool
}

// Trust says which peers' headers are trusted; see the fields from TrustedHops to BehindCache in gate.Config.
type Trust struct {
	Hops  int
	Auto  bool // instead of Hops, skip all hops whose addresses are in Peers
	Peers []netip.Prefix

	ClientHeader string // in canonical form; may be empty
	BehindCache  bool
	// OnlyForwarding limits the trust to the forwarding headers.
	OnlyForwarding bool
}

// Read fills a zero Request from r.
func (f *Request) Read(r *http.Request, t *Trust) {
	if t.BehindCache {
		f.readBehindCache(r, t)
		return
	}
	f.identify(r, t, forwarding.ForwardedFor)
	f.readClientHeader(r.Header, t)
	f.locate(r, r.Host)
}

// identify fills in the method, headers and client. hops names the header that lists the request's earlier hops.
func (f *Request) identify(r *http.Request, t *Trust, hops string) {
	f.Method, f.Header = r.Method, EndToEnd(r.Header, t.BehindCache)
	if ap, err := netip.ParseAddrPort(r.RemoteAddr); err == nil {
		f.Client = ap.Addr().Unmap().WithZone("")
	}
	isProxy := len(t.Peers) == 0 || within(t.Peers, f.Client)
	f.vouched = isProxy && !t.OnlyForwarding
	if f.Trusted = isProxy && (t.Hops > 0 || t.Auto); f.Trusted {
		f.Client = t.fromRight(r.Header[hops], f.Client)
	}
}

// locate fills in the host and path.
func (f *Request) locate(r *http.Request, host string) {
	f.URI = r.RequestURI
	f.Address, f.Problem = addressOf(r, host)
}

// ReadCheck is like Read, for the original request that a forward-auth check describes. nginx
// describes it in the X-Original-* headers, and Traefik and Caddy in X-Forwarded-*. Each proxy sets
// one of these families and passes the other through from the client. So a check that has both is
// forged, and ok is false. With neither family, or without a trusted hop, the check request itself
// is read.
//
// nginx takes the host from an absolute target, but can give the origin the client's Host header. It
// therefore sends that header too, as X-Subak-Host.
func (f *Request) ReadCheck(r *http.Request, t *Trust) (ok bool) {
	f.identify(r, t, forwarding.ForwardedFor)
	if !f.Trusted {
		f.locate(r, r.Host)
		return true
	}
	// The proxy relays whatever a client sends, so only the proxy's own peer can vouch for the header.
	if t.ClientHeader != "" && lastForwarded(r.Header).IsValid() {
		f.readClientHeader(r.Header, t)
	}
	uri, fwd := r.Header["X-Original-Uri"], r.Header["X-Forwarded-Uri"]
	method, host := r.Header["X-Original-Method"], r.Host
	switch {
	case len(uri) > 0 && len(fwd) > 0, len(uri) > 1, len(fwd) > 1:
		return false
	case len(fwd) > 0:
		if len(method) > 0 {
			return false
		}
		uri, method = fwd, r.Header["X-Forwarded-Method"]
		if h := r.Header["X-Forwarded-Host"]; len(h) > 0 {
			host = h[len(h)-1]
		}
	case len(uri) == 0:
		f.locate(r, r.Host)
		return true
	default: // the check's own Host may be the node's address
		host = cmp.Or(hostOfTarget(uri[0]), host)
	}
	if len(method) > 1 {
		return false
	}
	if len(method) == 1 {
		f.Method = method[0]
	}
	f.URI, f.Problem = uri[0], f.set(uri[0], host)
	if len(fwd) == 0 { // the proxies of the other family would pass on a client's copy
		f.ConfirmHost(r.Header["X-Subak-Host"])
	}
	return true
}

// Pattern has the conditions of a rule. This package ignores its descriptor and its exceptions.
type Pattern = matchspec.Match

// Rule is a compiled Pattern.
type Rule struct {
	// Void is set if the rule's budget does not exist. Requests that match the rule then count as
	// unmatched.
	Void bool
	// Cheap is set if the rule costs less than the default. If a path matches a cheap rule only
	// after its trailing slash is removed, the default is charged too. That way a client cannot
	// lower its cost by adding a slash.
	Cheap bool

	methods []string
	path    pathPattern
	host    glob.Pattern
	indexed string // the pattern for the host, from Host or else from Headers
	headers []headerGlob
	network []netip.Prefix
	model   *glob.Pattern // nil matches any model, and requests without one
	cleared *bool         // nil matches any request
	absent  []string      // the canonical names of the headers that must be missing
	pairs   []pairGlob
	except  []netip.Prefix
}

type headerGlob struct {
	name string // canonical
	want glob.Pattern
}

// Compile returns the rule of a pattern.
func Compile(m Pattern) Rule {
	host := hostname.Pattern(m.Host)
	r := Rule{
		methods: m.Methods, path: newPathPattern(m.Path),
		host: glob.New(host), network: m.Networks, cleared: m.Cleared, except: m.ExceptNetworks,
	}
	r.indexed = host
	if m.Model != "" {
		r.model = new(glob.New(strings.ToLower(m.Model)))
	}
	for name, want := range m.Headers {
		if strings.EqualFold(name, "Host") {
			want = hostname.Pattern(want)
			if !Indexable(r.indexed) {
				r.indexed = want
			}
		}
		r.headers = append(r.headers, headerGlob{http.CanonicalHeaderKey(name), glob.New(want)})
	}
	for _, name := range m.WithoutHeaders {
		r.absent = append(r.absent, http.CanonicalHeaderKey(name))
	}
	for name, want := range m.Cookies {
		r.pairs = append(r.pairs, pairGlob{name: name, want: glob.New(want), cookie: true})
	}
	for name, want := range m.Query {
		r.pairs = append(r.pairs, pairGlob{name: name, want: glob.New(want)})
	}
	return r
}

// Rules are tried in order.
type Rules struct {
	list    []Rule
	byHost  *Index
	methods map[string]bool // those that some rule names
}

// NewRules indexes a list of rules, which must not change afterwards.
func NewRules(list []Rule) *Rules {
	rs := &Rules{list: list, methods: map[string]bool{}}
	rs.byHost = NewIndex(len(list), func(i int) []string { return []string{list[i].indexed} })
	for i := range list {
		for _, method := range list[i].methods {
			rs.methods[method] = true
		}
	}
	return rs
}

// Len returns the number of rules.
func (rs *Rules) Len() int { return len(rs.list) }

// hostRules are the rules that may match one host.
type hostRules struct {
	list       []Rule // of all hosts
	candidates *Candidates
}

// Match appends to found the indices of the rules under which the request is charged. There is
// nearly always one or none, but a path that backends interpret differently can match several (see
// path.go). unmatched is true if some interpretation of the path matches no rule, so that the
// default applies too.
func (rs *Rules) Match(f *Request, found []int) (_ []int, unmatched bool) {
	return hostRules{rs.list, rs.byHost.Find(f.Hostname)}.match(f, found)
}

// MatchAmong is Match for only some of the rules.
func (rs *Rules) MatchAmong(f *Request, among *Candidates, found []int) (_ []int, unmatched bool) {
	return hostRules{rs.list, among}.match(f, found)
}

// Matching returns the indices of the rules that would each match the request if it were the only rule.
func (rs *Rules) Matching(f *Request) (found []int) {
	for i := range rs.byHost.Find(f.Hostname).All {
		if _, unmatched := (hostRules{rs.list, &Candidates{entries: []int{i}}}).match(f, nil); !unmatched {
			found = append(found, i)
		}
	}
	return found
}

func (rs hostRules) match(f *Request, found []int) (_ []int, unmatched bool) {
	found, unmatched = rs.matchReading(f, f.text, found)
	for _, path := range f.otherReadings {
		var missed bool
		found, missed = rs.matchReading(f, path, found)
		unmatched = unmatched || missed
	}
	if f.unsure {
		found = rs.addPossible(f, found, unmatched)
	}
	return found, unmatched
}

// addPossible appends the rules that match only some readings of the request's cookies, query or
// address, unless an earlier rule has matched. Like an alias of the path, a second value for a
// parameter can thus add a charge, but never removes one.
func (rs hostRules) addPossible(f *Request, found []int, unmatched bool) []int {
	end := len(rs.list)
	if !unmatched {
		end = slices.Max(found)
	}
	for i := range rs.candidates.All {
		if r := &rs.list[i]; i < end && !r.Void && r.matchesUnambiguous(f) && r.certainty(f) == possibly && r.coversPath(f) {
			found = append(found, i)
		}
	}
	return found
}

// matchReading appends the first rule that matches one interpretation of the path, and the rules
// that match only an alias of it.
func (rs hostRules) matchReading(f *Request, reading string, found []int) (_ []int, unmatched bool) {
	first, path := rs.first(f, reading), reading
	if bare := trimSlash(path); first < 0 && bare != path {
		first, path = rs.first(f, bare), bare
		unmatched = first >= 0 && rs.list[first].Cheap
	}
	if first < 0 || rs.list[first].Void {
		unmatched = true
	} else {
		found = append(found, first)
	}
	var names aliases
	for i := range rs.candidates.All {
		r := &rs.list[i]
		if i == first || r.Void {
			continue
		}
		if names.folded == "" {
			names = aliasesOf(reading, f.Path, first >= 0 && rs.list[first].path.exact)
		}
		if names.match(&r.path) && !r.path.written.Matches(path) && r.matchesRest(f) && !rs.shadowed(i, f) {
			found = append(found, i)
		}
	}
	return found, unmatched
}

// first returns the first rule that matches with this path, or -1.
func (rs hostRules) first(f *Request, path string) int {
	for i := range rs.candidates.All {
		if r := &rs.list[i]; r.path.written.Matches(path) && r.matchesRest(f) {
			return i
		}
	}
	return -1
}

// shadowed reports whether, for this request, an earlier rule matches every path that rule i
// matches, so that rule i cannot apply however the path is spelled. For example, an earlier rule
// for the same path that requires a header shadows rule i for requests with that header.
func (rs hostRules) shadowed(i int, f *Request) bool {
	// Use rule i's pattern itself as a sample path, such as "/api/*". An earlier rule can match the
	// character * in that path only with a wildcard, which would match any other text there too. So
	// a rule that matches the sample matches every path that rule i does.
	return rs.first(f, rs.list[i].path.text) != i
}

// matchesRest reports whether the request meets all of the rule's conditions other than the path.
func (r *Rule) matchesRest(f *Request) bool {
	if !r.matchesUnambiguous(f) {
		return false
	}
	c := r.certainty(f)
	f.unsure = f.unsure || c == possibly
	return c == certainly
}

// certainty tests the conditions that a request can meet in only some readings. An unknown client
// address may or may not be in an excepted network.
func (r *Rule) certainty(f *Request) certainty {
	c := certainly
	if len(r.except) > 0 {
		if !f.Client.IsValid() {
			c = possibly
		} else if within(r.except, f.Client) {
			return never
		}
	}
	for i := 0; c != never && i < len(r.pairs); i++ {
		c = min(c, r.pairs[i].in(f))
	}
	return c
}

// matchesUnambiguous tests the conditions other than the path and those of certainty.
func (r *Rule) matchesUnambiguous(f *Request) bool {
	if !r.matchesPresent(f) {
		return false
	}
	if len(r.absent) == 0 {
		return true
	}
	return f.vouched && r.lacksHeaders(f) // like a header's value, its absence counts only from a trusted peer
}

// matchesPresent is matchesUnambiguous without the headers that must be missing.
func (r *Rule) matchesPresent(f *Request) bool {
	if len(r.methods) > 0 && !slices.Contains(r.methods, f.Method) {
		return false
	}
	if !r.host.Matches(f.Hostname) || !r.matchesClearance(f) {
		return false
	}
	if r.model != nil && !r.matchesModel(f) {
		return false
	}
	for i := range r.headers {
		if !r.headers[i].matches(f) {
			return false
		}
	}
	return r.matchesNetwork(f)
}

func (r *Rule) matchesNetwork(f *Request) bool {
	return len(r.network) == 0 || within(r.network, f.Client)
}

func (r *Rule) lacksHeaders(f *Request) bool {
	return !slices.ContainsFunc(r.absent, func(name string) bool { return slices.ContainsFunc(f.Header[name], hasText) })
}

// hasText reports whether anything is left of a value after the trim functions of common languages.
func hasText(value string) bool {
	return strings.ContainsFunc(value, func(r rune) bool { return r > ' ' && !unicode.IsSpace(r) && r != '\ufeff' })
}

func (r *Rule) matchesClearance(f *Request) bool {
	return r.cleared == nil || *r.cleared == (f.Clearance != 0)
}

// matches reports whether the request has the header and all of its values match. Requiring all
// values keeps a client from adding its own value beside the one that a trusted proxy has set. A
// request from a peer outside TrustedPeers never matches.
func (h *headerGlob) matches(f *Request) bool {
	if h.name == "Host" {
		return h.want.Matches(f.Hostname)
	}
	if !f.vouched {
		return false
	}
	values := f.Header[h.name]
	for _, v := range values {
		if !h.want.Matches(v) {
			return false
		}
	}
	return len(values) > 0
}

// TrustedValue returns the value of a request header, or "" if the header is missing, repeated or
// from an untrusted peer. If the value identifies a tenant, all such requests thus count as one
// tenant.
func (f *Request) TrustedValue(name string) string {
	if name == "Host" {
		return f.Hostname
	}
	if values := f.Header[name]; f.vouched && len(values) == 1 {
		return values[0]
	}
	return ""
}

// AnonymousPreflight reports whether a request is a CORS preflight without a team's key. A request
// with a method override is not, because a backend may treat it as any other method.
func (f *Request) AnonymousPreflight() bool {
	return f.Team == "" && f.Method == http.MethodOptions && len(f.Header["Origin"]) > 0 && len(f.Header["Access-Control-Request-Method"]) > 0 &&
		len(f.overrides()) == 0
}
