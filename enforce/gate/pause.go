package gate

import (
	"net/http"
	"net/netip"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

// This file reports requests to their connections, for Limits.Refusals. httpserver/pause.go
// does the pausing.

const (
	// pauseMax is half of the time without input after which an HTTP/2 client is pinged.
	pauseMax = 15 * time.Second
	// slotFill stands for the time in which a limit on concurrent requests frees its slots, which is unknown.
	slotFill = 200 * time.Millisecond
)

// longestPause returns a bound under which no timeout expires during one pause. l must have its defaults.
func (l Limits) longestPause() time.Duration {
	longest := pauseMax
	for _, timeout := range []time.Duration{l.IdleTimeout, l.BodyStall, l.WriteStall, l.StreamIdle} {
		if timeout > 0 {
			longest = min(longest, timeout/2)
		}
	}
	return longest
}

// proxies returns the peers whose connections carry many clients. An empty TrustedPeers trusts every
// peer, but only TrustedHops says that there is a proxy.
func (c *Config) proxies() []netip.Prefix {
	if len(c.TrustedPeers) == 0 && c.TrustedHops > 0 {
		return []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	}
	return c.TrustedPeers
}

// beginTransfer reports that a request's body or response is about to be transferred. The caller must
// call EndTransfer on the result, which is nil if the connection is never paused.
func (g *Gate) beginTransfer(r *http.Request) (connection *httpserver.Pauser) {
	if g.cfg.Limits.Refusals > 0 {
		connection = httpserver.PauserOf(r.Context())
		connection.BeginTransfer()
	}
	return connection
}

// announceClose makes the response end a visitor's connection that has used up its refusals. On HTTP/2,
// net/http sends GOAWAY for this header.
func announceClose(w http.ResponseWriter, r *http.Request, c *call) {
	if c.closes = httpserver.PauserOf(r.Context()).MustClose(); c.closes {
		w.Header()["Connection"] = []string{"close"}
	}
}

// reportAdmission also undoes announceClose, because only a refusal ends a connection.
func (c *call) reportAdmission(w http.ResponseWriter, r *http.Request, connection *httpserver.Pauser) {
	if c.closes {
		delete(w.Header(), "Connection")
	}
	connection.Admitted(c.forConnection(r))
}

func (c *call) forConnection(r *http.Request) httpserver.Request {
	return httpserver.Request{Host: r.Host, Cleared: c.Parsed.Clearance != 0, Waited: c.wait.took}
}

// reportToConnection counts a served request as a refusal if it was not admitted, also if its client
// has cancelled it. A check never counts, because a proxy admits a request whose check is late.
func (g *Gate) reportToConnection(r *http.Request, c *call) {
	f := &c.Parsed
	if c.verdict == http.StatusOK || c.viaServeAsk || g.isCheck(r) || asksForTeamLimits(f) {
		return
	}
	if connection := httpserver.PauserOf(r.Context()); connection != nil {
		connection.Refused(c.refusedBy(r), c.forConnection(r), r.ProtoMajor)
		if !f.Trusted { // the connections of a trusted proxy are never paused
			g.admitter.sampleForwarding(c, c.keyCheck.LimitByClient())
		}
	}
}

// refusedBy describes the limit that has refused a request.
func (c *call) refusedBy(request *http.Request) (r httpserver.Refusal) {
	switch {
	case request.Context().Err() != nil: // a client that cancels would not use the limit
	case c.Problem != nil && c.Problem.Retry:
		r.Fill = slotFill
	case c.verdict != http.StatusTooManyRequests:
	case c.keyRefused:
		r.Limit.Key, r.Fill, r.Retry = c.keyCheck.Waiter().Refill(slotFill)
	case !c.bill.Free():
		charge, t := c.bill.Primary()
		if t.Cause().Final() {
			break
		}
		r.Limit = httpserver.LimitID{Budget: charge.To.Budget, Class: charge.To.Name}
		r.Fill = t.Limiter.FillTime()
		r.Withheld = t.Withheld()
		r.Cost = t.Request.Cost
		if t.Cause().OfTenant() || t.Limiter.Fair(t.Request.Class) { // the refusal of another tenant says nothing of this one's tokens
			r.Limit.Key, r.Retry = t.Request.Tenant, t.RetryAfter(c.bill.Decided)
		}
	}
	return r
}
