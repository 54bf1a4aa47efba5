package gate

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/proxy"
)

const (
	// askType is one that a web page cannot make a browser send to another site.
	askType = "application/octet-stream"
	// keepField marks a decision, and has the seconds for which the proxy may repeat it.
	keepField = "X-Subak-Keep"
	// maxRefusalTTL lets a key that was reset or raised pass within a second, as at the other doors.
	maxRefusalTTL = time.Second
	// askTimeout is less than the proxies wait.
	askTimeout = 900 * time.Millisecond
	// askBytesMax is far above the heads that nginx and HAProxy accept.
	askBytesMax = 1 << 20
)

// ServeAsk decides a request for a proxy that otherwise decides by itself, keys and budgets alike.
// r describes it as docs/reference/keys-at-frontends.md says, and must come from a trusted peer. mayKeep says
// that the proxy knows what a refusal depends on.
func (g *Gate) ServeAsk(w http.ResponseWriter, r *http.Request, mayKeep bool) {
	if r.Method != http.MethodPost || r.Header.Get("Content-Type") != askType {
		http.Error(w, "send a POST with Content-Type: "+askType, http.StatusUnsupportedMediaType)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), askTimeout)
	defer cancel()
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(DefaultHeaderTimeout))
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, askBytesMax))
	w.Header()[keepField] = []string{"0"} // also on errors: a client must not be able to make the proxy fall back
	lines := strings.Split(string(body), "\n")
	if err != nil || len(lines) < 4 {
		g.style.ProblemTo(w, nil, http.StatusBadRequest, "the description of the request is incomplete or too large")
		return
	}
	g.handle(w, parseDescribedRequest(lines).WithContext(ctx), &call{viaServeAsk: true, mayKeep: mayKeep})
}

// parseDescribedRequest reads client, method, target and host, and then the headers.
func parseDescribedRequest(lines []string) *http.Request {
	r := &http.Request{Method: lines[1], RequestURI: lines[2], Host: lines[3], URL: &url.URL{}, Header: http.Header{}}
	if client, err := netip.ParseAddr(lines[0]); err == nil {
		r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
	}
	for _, line := range lines[4:] {
		// The proxies pass on the fields that Connection names, so these count.
		if name, value, ok := strings.Cut(line, ": "); ok && !strings.EqualFold(name, "Host") && !strings.EqualFold(name, "Connection") {
			r.Header.Add(name, value)
		}
	}
	return r
}

func (g *Gate) serveAsked(w http.ResponseWriter, r *http.Request, c *call) {
	c.request.Read(r, &match.Trust{})
	g.match(c)
	c.verdict = g.decide(r.Context(), c, nil)
	r.Header.Del("Content-Type") // the proxy takes status 200 for an admission, so a gRPC call gets 429 too
	switch c.verdict {
	case http.StatusOK:
		if !g.cfg.QuietAdmitted {
			g.addQuota(w.Header(), nil, c, c.bill.Decided)
		}
		w.WriteHeader(http.StatusOK)
	case http.StatusTooManyRequests:
		w.Header()[keepField] = []string{strconv.FormatFloat(c.refusalTTL().Seconds(), 'f', 3, 64)}
		g.refuse(w, r, c)
	case http.StatusForbidden:
		g.writeProblem(w, r, errNoRule)
	default:
		g.writeProblem(w, r, &proxy.Problem{Status: http.StatusBadRequest, Detail: c.request.Problem})
	}
}

// refusalTTL returns for how long a refusal holds for the same keys.
func (c *call) refusalTTL() time.Duration {
	switch binding := c.keyHold.Told(); {
	case !c.mayKeep || !binding.Lasts || c.budgetWaitsLonger:
	case binding.Limit.Cause == cause.Blocked:
		return maxRefusalTTL
	case binding.Limit.Cause == cause.KeyLimit:
		return min(binding.Limit.Reset, maxRefusalTTL)
	}
	return 0
}
