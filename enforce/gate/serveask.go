package gate

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/failover"
)

const (
	// askType is the Content-Type that ServeAsk requires. A web page cannot make a browser send it
	// to another site, which prevents cross-site requests.
	askType = "application/octet-stream"
	// keepField is the response header that marks a response as a decision. Its value is the number
	// of seconds for which the proxy may cache the decision.
	keepField = "X-Subak-Keep"
	// floodedField marks a refusal that the proxy may briefly repeat for the whole class. With the value
	// "0.050 origin/uncleared/1", it may refuse requests of that budget, class and cost for 0.05 s.
	floodedField = "X-Subak-Flooded"
	// undecidedField marks a response that is no decision. The proxy must ask again.
	undecidedField = "X-Subak-Starting"
	// maxRefusalTTL bounds how long an external proxy caches a refusal. After an operator resets a
	// key or raises its limit, the key's requests are therefore admitted again within a second.
	maxRefusalTTL = time.Second
	// unstatedAskWait ends the waits well before a Lua module that states no timeout gives up.
	unstatedAskWait = 600 * time.Millisecond
	// askBytesMax bounds a request description. It is far above the header sizes that nginx and
	// HAProxy accept.
	askBytesMax = 1 << 20
)

// ServeAsk checks a request against both key limits and budgets on behalf of an external proxy
// (nginx or HAProxy), which decides its other requests locally.
//
// r is a POST to /v1/quota/ask, with the same access control as a quota request, and must come from
// a trusted peer. Its body has one line each for the client address, method, request target and
// host, followed by a "name: value" line for each header. Like a quota request, it carries the
// digest of the proxy's generated configuration snippet in X-Subak-Keys.
//
// Status 200 admits the request. The proxy passes any other decision on to the request's sender.
//
// With a query such as timeout=1500ms, which states how long the proxy waits for the decision, the
// request may wait for tokens from peers as a check does. With the query holds, a node that has just
// started, or awaits the end of its loans, responds 503 instead of refusing for lack of tokens, and the proxy asks again.
//
// With the query scheme=http or scheme=https, an admission offers a clearance cookie as a check does.
// A proxy must opt in like this, because earlier Lua modules pass all headers of a decision to the client.
//
// The query proxy=nginx or proxy=haproxy lets the node's advice name the right setting.
//
// mayKeep allows the proxy to cache refusals. Set it only if the proxy's snippet matches the
// current key limits, so that the proxy knows which parts of a request a refusal depends on.
func (g *Gate) ServeAsk(w http.ResponseWriter, r *http.Request, from Origin, mayKeep bool) {
	if r.Method != http.MethodPost || r.Header.Get("Content-Type") != askType {
		http.Error(w, "send a POST with Content-Type: "+askType, http.StatusUnsupportedMediaType)
		return
	}
	deadline := deadlineOf(r, from)
	if !deadline.stated {
		deadline.until = deadline.began.Add(unstatedAskWait)
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(DefaultHeaderTimeout))
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, askBytesMax))
	// Set this on errors too: without the header the proxy applies its fallback for an unreachable
	// node, which a client could then provoke.
	w.Header()[keepField] = []string{"0"}
	lines := strings.Split(string(body), "\n")
	if err != nil || len(lines) < 4 {
		g.responder.style.ProblemTo(w, nil, http.StatusBadRequest, "the description of the request is incomplete or too large")
		return
	}
	forcesPage := g.cfg.RefusalPage && !g.cfg.PageIsDefault
	mayKeep = mayKeep && g.cfg.Clearance == nil && !forcesPage // or another visitor gets the refusal, or an API client the page
	described, c := parseDescribedRequest(lines).WithContext(r.Context()), &call{viaServeAsk: true, mayKeep: mayKeep, deadline: deadline, origin: from}
	if g.isStale(r, c) {
		g.responder.style.ProblemTo(w, nil, http.StatusServiceUnavailable, "the proxy has closed the connection")
		return
	}
	query := r.URL.Query()
	c.visitor.getsNoPage = g.withholdsPage(r)
	c.wait.proxyHolds = query.Has(failover.HoldsParameter)
	c.asker = askerOf(query.Get("proxy"))
	if g.cfg.Clearance != nil {
		scheme := query.Get("scheme")
		c.visitor.proxyGrants = scheme != ""
		if scheme == "https" {
			described.TLS = &tls.ConnectionState{}
		}
	}
	g.handle(w, described, c)
}

// parseDescribedRequest builds a request from lines that hold the client address, method, target
// and host, followed by one header per line.
func parseDescribedRequest(lines []string) *http.Request {
	r := &http.Request{Method: lines[1], RequestURI: lines[2], Host: lines[3], URL: &url.URL{}, Header: http.Header{}}
	if client, err := netip.ParseAddr(lines[0]); err == nil {
		r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
	}
	for _, line := range lines[4:] {
		// nginx and HAProxy forward the headers that Connection lists, so drop Connection to keep
		// those headers visible to the rules.
		if name, value, ok := strings.Cut(line, ": "); ok && !strings.EqualFold(name, "Connection") {
			r.Header.Add(name, value)
		}
	}
	return r
}

func (g *Gate) readAsked(r *http.Request, c *call) {
	// nginx describes the host without its port, so the Host header need only have the same name.
	sent := r.Header["Host"]
	delete(r.Header, "Host")
	c.Parsed.Read(r, &match.Trust{OnlyForwarding: g.trust.OnlyForwarding})
	c.Parsed.ConfirmHost(sent)
}

func (g *Gate) serveAsked(w http.ResponseWriter, r *http.Request, c *call) {
	g.readAsked(r, c)
	g.match(c)
	c.verdict = g.admitter.decide(r.Context(), c, nil)
	r.Header.Del("Content-Type") // the proxy treats status 200 as an admission, so a refused gRPC call must get 429 too
	if c.wait.undecided {
		w.Header()[undecidedField] = []string{"true"}
		g.responder.writeProblem(w, r, &proxy.Problem{Status: http.StatusServiceUnavailable, Detail: "the node expects its share of the limit soon; ask again"})
		return
	}
	switch c.verdict {
	case http.StatusOK:
		if !g.cfg.QuietAdmitted {
			g.responder.addQuota(w.Header(), nil, c, c.bill.Decided)
		}
		g.offerGrant(w.Header(), r, c)
		w.WriteHeader(http.StatusOK)
	case http.StatusTooManyRequests:
		w.Header()[keepField] = []string{strconv.FormatFloat(c.refusalTTL().Seconds(), 'f', 3, 64)}
		c.markFlood(w.Header())
		g.refuse(w, r, c)
	case http.StatusForbidden:
		g.responder.writeProblem(w, r, errNoRule)
	default:
		g.responder.writeProblem(w, r, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.Parsed.Problem})
	}
}

// markFlood adds floodedField if it applies. A Lua module that states no timeout would pass it to the client.
func (c *call) markFlood(h http.Header) {
	if !c.deadline.stated || c.keyRefused {
		return
	}
	if mark := c.bill.FloodMark(c.wait.took == 0); mark != "" {
		h[floodedField] = []string{mark}
	}
}

// refusalTTL returns how long the proxy may reuse this refusal for requests with the same keys.
func (c *call) refusalTTL() time.Duration {
	switch binding := c.keyCheck.Outcome().Result(); {
	case !c.mayKeep || !binding.Lasts || c.budgetWaitsLonger:
	case binding.Limit.Cause == cause.Blocked:
		return maxRefusalTTL
	case binding.Limit.Cause == cause.KeyLimit, binding.Limit.Cause == cause.Banned:
		return min(binding.Limit.Reset, maxRefusalTTL)
	}
	return 0
}
