package proxy

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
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
	// connectingMax is how long a request that no backend accepts keeps trying those whose connections time
	// out, as they do while an accept queue is full. It is nginx's default. A shorter response timeout
	// replaces it.
	connectingMax = time.Minute
)

// Send sends the request to the next backend, and retries at another if the first has not processed
// it. It returns the response, whose body is still unread, or a Problem. After a response, call
// [Response.Head] and then [Response.Relay]; the response body may be wrapped before that.
func (x *Exchange) Send() (*http.Response, *Problem) {
	b := x.next
	x.next = nil
	if b == nil {
		b = x.picker.choose(nil)
	}
	if b == nil {
		x.body.beginResponse(x.Response.w)
		return nil, errNoBackend
	}
	if x.failover != nil {
		return x.failover.send(x, b)
	}
	defer func() { x.replay.settle() }()
	var giveUp int64
	for left := x.proxy.cfg.Retries; ; left-- {
		res, again, err := x.sendTo(b)
		if err == nil {
			return x.handleResponse(res)
		}
		next := b
		if again && left > 0 {
			next = x.picker.choose(b)
		}
		if next == b { // retrying the same backend would fail in the same way, unless it was only busy
			next = nil
		}
		if again && len(x.timedOut) > 0 {
			now := x.proxy.pool.Now()
			giveUp = cmp.Or(giveUp, now+int64(x.proxy.cfg.connectingFor()-dialTimeout))
			if next == nil && now < giveUp {
				next = x.takeTimedOut()
			}
		}
		if next == nil {
			return nil, x.problem(err)
		}
		b = next
		x.proxy.counts[Retried].Add(1)
	}
}

func (c *Config) connectingFor() time.Duration {
	return min(cmp.Or(c.ResponseTimeout, connectingMax), connectingMax)
}

// takeTimedOut moves the request to the backend whose attempt to connect timed out first. It returns nil if
// no backend has a concurrency slot.
func (x *Exchange) takeTimedOut() *backend {
	b := x.timedOut[0]
	x.timedOut = x.timedOut[1:]
	return x.picker.seat.moveTo(b, x.proxy.pool, x.proxy.cfg.Concurrency.PerBackend)
}

// sendTo tries a backend's addresses until one accepts a connection, as any HTTP client would.
// again is true if the request may be retried at another backend.
func (x *Exchange) sendTo(b *backend) (res *http.Response, again bool, err error) {
	p, e := x.proxy.pool, x.picker.address(b, nil)
	var giveUp int64
	for tried := 1; ; tried++ {
		x.last.backend, x.last.endpoint = b, e
		if res, err = x.sendWithResends(); err == nil {
			return res, false, nil
		}
		if again = x.last.failed(err); !again || !neverConnected(err) {
			return nil, again, err
		}
		if timedOut(err) && !isA[*net.DNSError](err) && !slices.Contains(x.timedOut, b) {
			x.timedOut = append(x.timedOut, b)
		}
		if tried == 1 {
			giveUp = p.Now() + int64(addressesFor)
		}
		if b.addresses.state() == unreachable && e.address.IsValid() {
			p.refreshAddresses(x.out.Context(), b, lookupSoonest, 0) // the backend may have new addresses
		}
		e = x.picker.address(b, e)
		if e == nil || p.Now() > giveUp {
			return nil, true, err
		}
		triedAll := tried >= len(b.addresses.list())
		if triedAll && e.state() != inUse { // only a healthy address is worth a further attempt
			return nil, true, err
		}
	}
}

// sendWithResends repeats an attempt while the backend declares it unprocessed.
func (x *Exchange) sendWithResends() (*http.Response, error) {
	for spent := 0; ; {
		res, err := x.roundTrip()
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

// roundTrip makes one round trip to the chosen address, relaying any 1xx responses while it waits.
func (x *Exchange) roundTrip() (res *http.Response, err error) {
	b := x.last.backend
	x.endAttempt()
	x.last.verdict = verdict{keyWasOut: b.addresses.key.out.Load()}
	x.target(b)
	x.setFinal(false)
	x.watchSending()
	x.wire = b.link.responsive(b.addresses, x.last.endpoint.address)
	for range protocolTries {
		res, err = x.sendOnce()
		noProtocolFits := len(x.offers) > 0 && x.wire.lacksHTTP1.Load()
		if !errors.Is(err, errOtherProtocol) || noProtocolFits || !x.rewind() {
			break
		}
		x.endAttempt()
	}
	x.trackOwnership(res)
	x.setFinal(true)
	connected := err == nil || x.mayHaveWritten(err)
	x.connected = x.connected || connected
	failedAfterSending := err != nil && connected && unprocessed(err) == 0 && x.delivered()
	x.last.sent = err == nil || failedAfterSending
	x.watchResponse(res, err)
	return res, err
}

// sendOnce gives the request to the client for its protocol.
func (x *Exchange) sendOnce() (*http.Response, error) {
	given := x.proxy.pool.Transport
	if given == nil && !x.usesHTTP2(x.wire) {
		return x.sendHTTP1()
	}
	x.shared = true
	if len(x.offers) == 0 && x.last.backend.link.scheme != "http" { // only HTTP/2 can declare a request unprocessed
		x.enableReplay()
	}
	if given != nil { // it may take several connections without retrying
		return given.RoundTrip(x.out)
	}
	return x.sendHTTP2()
}

// mayHaveWritten reports whether a failed round trip may have written a part of the request. The error
// alone does not show that if a TLS handshake failed, or if the attempt was cancelled while it was
// connecting. A custom transport need not report its connections.
func (x *Exchange) mayHaveWritten(err error) bool {
	return !neverConnected(err) && (x.hasConnection || x.proxy.pool.Transport != nil)
}

// handleResponse updates the backend's health from a response head, redacts secrets, and validates
// a protocol switch.
func (x *Exchange) handleResponse(res *http.Response) (*http.Response, *Problem) {
	x.last.measure(x.recordResponse(res), res.Header)
	x.Response.res = res
	if x.last.backend.headers != nil {
		x.Response.redact(res)
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		return res, nil
	}
	if x.Response.back, _ = res.Body.(io.Writer); x.Response.back == nil || !hasToken(x.offers, res.Header.Get("Upgrade")) {
		res.Body.Close()
		x.last.warn("backend gives no answer", "it switches to a protocol that was not offered", nil)
		return nil, &Problem{Status: http.StatusBadGateway, Detail: "the backend switched to another protocol"}
	}
	return res, nil
}

// failed records a failed attempt, and reports whether the request may be sent elsewhere. That
// requires that the backend has not processed it, and that the entire body is still available.
func (a *attempt) failed(err error) (again bool) {
	gone := a.in.Context().Err() != nil
	if gone {
		a.body.awaitRead()
	}
	if gone || a.idle.expired() || a.body.failure() != nil {
		return false
	}
	b := a.backend
	a.proxy.pool.log.Debug("backend failed", "backend", b.name, "err", b.loggable(err))
	if errors.Is(err, errOtherProtocol) && len(a.offers) > 0 { // the backend serves all but upgrades
		return a.rewind()
	}
	if neverConnected(err) {
		a.notConnected(err)
		return a.rewind()
	}
	b.host.failures.Add(1)
	a.warn("backend gives no answer", causeOf(err), err)
	if repeated := a.recordFailure("it does not answer", 0); !repeated && a.steered != nil {
		a.steered.Table.Failed(b.index)
	}
	return unprocessed(err) > 0 && a.rewind()
}
