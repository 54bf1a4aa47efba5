package proxy

import (
	"net/netip"
	"time"
)

// A firewall may lose the state of a connection, and then drop its packets. With HTTP/1.1 that fails one
// request, but an HTTP/2 connection would get all further requests until TCP gives up, after about 15
// minutes.
//
// Pings are no remedy. A gRPC server closes a connection after three of them, unless it has sent data in
// between, and a missed ping would abort the requests of a backend that has only paused. So the proxy
// sends nothing extra and closes nothing that is in use. It only stops assigning requests to a connection
// that stays silent after a request. If the backend was merely slow, that costs one handshake.

// silenceMax is how long an HTTP/2 connection may receive nothing after a request, and still get others.
const silenceMax = 5 * time.Second

// expectReply records that a request is about to be sent on c, an HTTP/2 connection of w.
func (w *transports) expectReply(c *backendConn, now int64) {
	c.replyDue.CompareAndSwap(0, now+int64(silenceMax))
	if w.latest.Load() != c {
		w.latest.Store(c)
	}
}

// silent reports whether the HTTP/2 connection that got the last request has been silent for too long.
func (w *transports) silent(now func() int64) bool {
	c := w.latest.Load()
	if c == nil {
		return false
	}
	due := c.replyDue.Load()
	return due != 0 && now() >= due
}

// responsive returns the transports for an address, like [link.to]. It replaces them if they are silent,
// because net/http cannot take a single connection out of use. Their requests in flight go on.
func (l *link) responsive(s *addressSet, address netip.Addr) *transports {
	w := l.to(s, address)
	if w.silent(l.deps.Now) {
		return l.renew(s, address, w)
	}
	return w
}
