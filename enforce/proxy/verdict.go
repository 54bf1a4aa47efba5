package proxy

import (
	"errors"
	"fmt"
	"github.com/subak-io/subak/internal/base/fault"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/apierror"
	"github.com/subak-io/subak/internal/base/fdlimit"
)

// attempt updates the health of a backend's address and key from the outcome of the last attempt.
type attempt struct {
	*outbound
	backend  *backend
	endpoint *endpoint
	verdict  verdict
	sent     bool // see Exchange.Sent
	withheld bool // the stream of this attempt or an earlier one was withheld
}

// verdict is what an attempt has shown beyond its status.
type verdict struct {
	keyWasOut bool           // the backend's key counted as refused when the attempt began
	fault     apierror.Fault // from an error's body, or from a stream
	inStream  bool           // the fault came after status 200
	served    bool           // the attempt counts as a success of its address
}

// effectiveStatus returns the response's HTTP status. For a gRPC call that failed before its first
// message, and so has status 200, it returns the HTTP equivalent of the gRPC status.
func effectiveStatus(res *http.Response) int {
	status := res.Header["Grpc-Status"]
	if len(status) == 0 {
		return res.StatusCode
	}
	switch status[0] {
	case "", "0":
		return res.StatusCode
	case "2", "13", "14", "15": // UNKNOWN, INTERNAL, UNAVAILABLE, DATA_LOSS
		return http.StatusInternalServerError
	case "8": // RESOURCE_EXHAUSTED
		return http.StatusTooManyRequests
	}
	return http.StatusBadRequest
}

// failing reports whether a status suggests that another backend might succeed. 501 and 505 do not,
// because the request causes them.
func failing(status int) bool {
	switch status {
	case http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported:
		return false
	}
	return status >= http.StatusInternalServerError
}

// retryAfter returns the delay in a response's Retry-After header, or 0. A date is compared with
// the response's Date header, so the backend's clock need not be correct.
func retryAfter(h http.Header) time.Duration {
	value := strings.TrimSpace(h.Get("Retry-After"))
	if value == "" {
		return 0
	}
	if seconds, err := strconv.ParseFloat(value, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		if !(seconds > 0) {
			return 0
		}
		return time.Duration(min(seconds, retryAfterMax.Seconds()) * float64(time.Second))
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if now, err := http.ParseTime(h.Get("Date")); err == nil {
		return max(0, at.Sub(now))
	}
	return max(0, time.Until(at))
}

// caller returns a non-zero hash of the properties by which a backend could identify the user:
// client address, tenant and credentials. The hash is computed only for requests to backend
// addresses with recent failures.
func (o *outbound) caller() uint64 {
	if o.callerHash != 0 {
		return o.callerHash
	}
	var d xxhash.Digest
	d.Reset()
	address := o.client.As16()
	if o.client.Is6() {
		clear(address[8:]) // one site owns an entire /64
	}
	_, _ = d.Write(address[:])
	header := o.out.Header
	if o.bare != nil { // the backend's own key must not make this look like another caller
		header = o.bare
	}
	for _, names := range [...][]string{{"Authorization", "X-Api-Key", "Api-Key", "Cookie"}, o.proxy.cfg.RuleHeaders} {
		for _, name := range names {
			for _, value := range header[name] {
				_, _ = d.WriteString(value)
			}
		}
	}
	_, _ = d.WriteString(o.team)
	if s := o.steered; s != nil && !s.byConversation {
		_, _ = d.WriteString(s.key)
	}
	o.callerHash = d.Sum64() | 1
	return o.callerHash
}

func keepsAnswering(status int) string { return "it keeps answering " + strconv.Itoa(status) }

// recordResponse updates the address's health from a response head, and returns the status that
// steering should count.
func (x *Exchange) recordResponse(res *http.Response) (status int) {
	x.last.endpoint.connected()
	var stream *eventStream
	switch status = effectiveStatus(res); {
	case status == http.StatusOK:
		if stream = x.followStream(res); stream != nil && !stream.underWay() && stream.fault() != apierror.NoFault {
			x.last.verdict.fault, x.last.verdict.inStream = stream.fault(), true
			status = statusOf(x.last.verdict.fault)
		}
	case apierror.MayBlameKey(res.StatusCode) && x.looksForKeyFaults():
		x.last.verdict.fault = x.proxy.pool.Classifier.FaultOf(status, x.peekError(res))
	case status == http.StatusUnauthorized && x.last.sentKey():
		x.last.warn("backend refuses its key", "it answers 401; check the key in its set_headers", nil)
		x.last.recordSuccess()
		x.last.verdict.served = false // the address works, but the logged outage goes on
		return status
	}
	x.failover.recordStatus(x, status)
	if status == http.StatusOK && stream != nil && stream.ofModel {
		x.last.recordServed(x.last.endpoint)
		stream.judging = true
		return status
	}
	return x.last.recordStatus(status, retryAfter(res.Header))
}

// looksForKeyFaults reports whether an error's body is read to learn if the backend's API key is at
// fault. A gateway always reads it. Any other listener does so only for a request that may fail
// over, and whose response shows whether that key works.
func (x *Exchange) looksForKeyFaults() bool {
	if x.proxy.cfg.Gateway {
		return true
	}
	return x.failover != nil && x.last.sentKey() && x.proxy.pool.keyTest(&x.request) != testsNothing
}

// recordStatus is recordResponse for an attempt whose result is known. wait is its Retry-After.
func (a *attempt) recordStatus(status int, wait time.Duration) int {
	e := a.endpoint
	if a.verdict.fault.OfKey() {
		a.recordKeyRefused()
		return http.StatusBadRequest // it says nothing about the address or its load
	}
	if failing(status) {
		if status == http.StatusTooManyRequests && a.overOwnQuota(e) {
			// The caller is over its own quota, so steering should count a client error, not a
			// backend failure.
			return http.StatusBadRequest
		}
		why := keepsAnswering(status)
		if status == http.StatusLoopDetected {
			why = "it leads back to this listener"
		} else if a.verdict.inStream && status == http.StatusBadGateway {
			why = "its streams keep failing"
		}
		if a.recordFailure(why, wait) && status != http.StatusLoopDetected {
			// Count one caller's repeated failures as client errors, so that steering does not move
			// other callers' traffic.
			return http.StatusBadRequest
		}
		return status
	}
	if status < http.StatusMultipleChoices {
		a.recordKeyAccepted()
	}
	a.recordServed(e)
	a.recordSuccess()
	return status
}

// recordSuccess ends the failure streak of the last attempt's address.
func (a *attempt) recordSuccess() {
	p, e := a.proxy.pool, a.endpoint
	a.verdict.served = true
	if !e.troubled.Load() {
		return
	}
	now, allOut := p.Now(), p.best(nil) == avoided
	e.served(now, a.caller())
	if allOut {
		// All addresses were failing and one has recovered, so a common cause such as a database
		// outage has probably ended. Readmit them all, or the first to recover would get the entire
		// load.
		for other := range p.endpoints {
			other.readmit(now)
		}
	}
}

// recordFailure records the failure of a request that reached its backend, and reports whether the
// address's previous failure had the same caller.
func (a *attempt) recordFailure(why string, wait time.Duration) (repeated bool) {
	if a.proxy.cfg.BehindCache { // the cache reports the failure of one of its many origins
		return true
	}
	p, streak := a.proxy.pool, streakMin
	all, out := 0, 1
	for e, b := range p.endpoints {
		if b.addresses.unusedFamily(e) {
			continue
		}
		all++
		if e != a.endpoint && (e.state() != inUse || b.addresses.key.out.Load()) {
			out++
		}
	}
	if 2*out > all {
		streak = streakMajority
	}
	isOut, repeated := a.endpoint.failed(p.Now(), failure{a.caller(), why, wait}, streak)
	switch {
	case isOut && out < all:
		a.warn("backend is avoided for a while", why, nil)
	case isOut:
		a.warn("backend keeps failing, and no other is better", why, nil)
	}
	return repeated
}

// notConnected records a failure to connect to the current address.
func (a *attempt) notConnected(err error) {
	p := a.proxy.pool
	b := a.backend
	s := avoided
	if failedIn(err, "dial") && !fdlimit.IsShortage(err) {
		s = unreachable
	}
	a.endpoint.notConnected(p.Now(), s, causeOf(err))
	if b.addresses.unusedFamily(a.endpoint) {
		return
	}
	b.host.failures.Add(1)
	p.ejectIfDown(b)
	a.warn("backend cannot be reached", causeOf(err), err)
}

// ejectIfDown ejects a backend from the routing table if none of its addresses accepts connections
// and passes its probes.
func (p *pool) ejectIfDown(b *backend) {
	if p.routes == nil {
		return
	}
	if s, why := b.addresses.healthiest(nil).fault(); s >= failsProbes {
		p.routes.Eject(b.index, why)
	}
}

func (p *pool) describeFault(name string, s healthState, why, fix string) fault.Fault {
	state := "is avoided"
	if s <= p.best(nil) {
		state = "still gets requests, as no other is better, but fails"
	}
	return fault.Fault{ID: "backend " + name + ": " + fix, What: fmt.Sprintf("backend %s %s because %s", name, state, why), Fix: fix}
}

// Faults describes each problem with the backends, in the form "backend NAME ...", and a lack of
// slots for their requests. It omits problems that the routing table already shows.
func (p *Proxy) Faults() []fault.Fault {
	faults := p.slotFaults()
	for _, b := range p.pool.backends {
		if why, fix := b.addresses.key.problem(); why != "" {
			faults = append(faults, p.pool.describeFault(p.pool.described(b), keyIsRefused, why, fix))
		}
		if p.pool.routes != nil && !p.pool.routes.Health(b.index).Usable() {
			continue
		}
		if b.addresses.stale.Load() {
			faults = append(faults, fault.New("backend %s keeps its last addresses because its name does not resolve", b.name).WithFix("check the name and this node's DNS"))
		}
		for _, e := range b.addresses.list() {
			s, why := e.fault()
			if s == inUse || b.addresses.unusedFamily(e) {
				continue
			}
			name := p.pool.described(b)
			if e.address.IsValid() {
				name += " at " + e.address.String()
			}
			fixes := [...]string{avoided: "see its log and this node's", failsProbes: "repair it, or correct probe.path, probe.host or probe.headers", unreachable: "bring it back, or remove it"}
			faults = append(faults, p.pool.describeFault(name, s, why, fixes[s]))
		}
	}
	for _, group := range p.groups {
		for _, f := range group.Faults() {
			if !slices.Contains(faults, f) {
				faults = append(faults, f)
			}
		}
	}
	return faults
}
