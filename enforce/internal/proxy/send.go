package proxy

import (
	"errors"
	"io"
	"net/http"
	"time"
)

const (
	// If a backend declares a request unprocessed, the request is resent to the same backend. Each
	// resend has a cost, and resending stops when the total reaches resendsMax. A resend after a
	// GOAWAY costs only 1, because a server that closes its connections after a few requests
	// rejects many streams and still makes progress. A resend after a refused stream costs
	// refusalCost.
	resendsMax, refusalCost = 64, 16
	// Before each resend but the first, the proxy waits resendPause times the total cost of the
	// earlier resends.
	resendPause = time.Millisecond
	// addressesFor is how long a request may keep trying further addresses of one backend.
	addressesFor = 2 * dialTimeout
)

// Send sends the request to the next backend, and retries at another if the first has not processed
// it. It returns the response, whose body is still unread, or a Problem. After a response, call
// Head and then Relay; the response body may be wrapped before that.
func (x *Exchange) Send() (*http.Response, *Problem) {
	b := x.next
	if x.next = nil; b == nil {
		b = x.choose(nil)
	}
	if b == nil {
		x.body.beginResponse(x.w)
		return nil, errNoBackend
	}
	if x.failover != nil {
		return x.failover.send(x, b)
	}
	defer func() { x.replay.settle() }()
	for left := x.proxy.cfg.Retries; ; left-- {
		res, again, err := x.sendTo(b)
		if err == nil {
			return x.handleResponse(res)
		}
		next := b
		if again && left > 0 {
			next = x.choose(b)
		}
		if next == b || next == nil { // retrying the same backend would fail in the same way
			return nil, x.problem(err)
		}
		b = next
		x.proxy.counts[Retried].Add(1)
	}
}

// sendTo tries a backend's addresses until one accepts a connection, as any HTTP client would.
// again is true if the request may be retried at another backend.
func (x *Exchange) sendTo(b *backend) (res *http.Response, again bool, err error) {
	p, e := x.proxy.pool, x.address(b, nil)
	var giveUp int64
	for tried := 1; ; tried++ {
		x.backend, x.endpoint = b, e
		if res, err = x.sendWithResends(); err == nil {
			return res, false, nil
		}
		if again = x.failed(err); !again || !neverConnected(err) {
			return nil, again, err
		}
		if tried == 1 {
			giveUp = p.Now() + int64(addressesFor)
		}
		if b.addresses.state() == unreachable && e.address.IsValid() {
			p.refreshAddresses(x.out.Context(), b, lookupSoonest, 0) // the backend may have new addresses
		}
		e = x.address(b, e)
		if e == nil || p.Now() > giveUp || tried >= len(b.addresses.list()) && e.state() != inUse {
			return nil, true, err
		}
	}
}

// sendWithResends repeats an attempt while the backend declares it unprocessed.
func (x *Exchange) sendWithResends() (*http.Response, error) {
	for spent := 0; ; {
		res, err := x.attempt()
		cost := unprocessed(err)
		if errors.Is(err, errStreamRetried) {
			cost = 1
		}
		if cost == 0 || spent+cost >= resendsMax || !x.rewind() {
			return res, err
		}
		if spent > 0 {
			select {
			case <-time.After(time.Duration(spent) * resendPause):
			case <-x.out.Context().Done():
				return nil, err
			}
		}
		spent += cost
		x.proxy.counts[Resent].Add(1)
	}
}

// attempt makes one round trip to the chosen address, relaying any 1xx responses while it waits.
func (x *Exchange) attempt() (res *http.Response, err error) {
	b := x.backend
	x.endAttempt()
	x.target(b)
	x.setFinal(false)
	x.watchSending()
	wire := b.link.to(b.addresses, x.endpoint.address)
	switch {
	case len(x.offers) > 0 || b.link.scheme == "http" && !repeatable(x.out):
		res, err = wire.shortIdle.RoundTrip(x.out)
	case b.link.scheme == "http": // plain HTTP/1 needs no replay buffer, because only HTTP/2 can declare a request unprocessed
		res, err = wire.transport.RoundTrip(x.out)
	case b.link.deps.Transport != nil: // skip sendOnce, because a custom transport may take several connections without retrying
		x.enableReplay()
		res, err = wire.transport.RoundTrip(x.out)
	default:
		x.enableReplay()
		res, err = x.sendOnce(wire.transport)
	}
	if res, err = x.surplus.check(x.out, res, err); errors.Is(err, errStale) {
		res, err = wire.fresh.RoundTrip(x.out)
	}
	x.setFinal(true)
	x.connected = x.connected || err == nil || !neverConnected(err)
	x.sent = err == nil || !neverConnected(err) && unprocessed(err) == 0 && x.delivered()
	x.watchResponse(res, err)
	return res, err
}

// repeatable reports whether a request may safely be sent again after its reused connection was
// closed: it has a safe method and no body.
func repeatable(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return r.Body == nil
	}
	return false
}

// handleResponse updates the backend's health from a response head, redacts secrets, and validates
// a protocol switch.
func (x *Exchange) handleResponse(res *http.Response) (*http.Response, *Problem) {
	x.measure(x.recordResponse(res), res.Header)
	if x.res = res; x.backend.headers != nil {
		x.redact(res)
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		return res, nil
	}
	if x.back, _ = res.Body.(io.Writer); x.back == nil || !hasToken(x.offers, res.Header.Get("Upgrade")) {
		res.Body.Close()
		x.warn("backend gives no answer", "it switches to a protocol that was not offered", nil)
		return nil, &Problem{Status: http.StatusBadGateway, Detail: "the backend switched to another protocol"}
	}
	return res, nil
}

// failed records a failed attempt, and reports whether the request may be sent elsewhere. That
// requires that the backend has not processed it, and that the entire body is still available.
func (x *Exchange) failed(err error) (again bool) {
	gone := x.in.Context().Err() != nil
	if gone {
		x.body.awaitRead()
	}
	if gone || x.idle.expired() || x.body.failure() != nil {
		return false
	}
	b := x.backend
	x.proxy.pool.log.Debug("backend failed", "backend", b.name, "err", b.loggable(err))
	if neverConnected(err) {
		x.notConnected(err)
		return x.rewind()
	}
	b.host.failures.Add(1)
	x.warn("backend gives no answer", causeOf(err), err)
	if repeated := x.recordFailure("it does not answer", 0); !repeated && x.steered != nil {
		x.steered.Table.Failed(b.index)
	}
	return unprocessed(err) > 0 && x.rewind()
}
