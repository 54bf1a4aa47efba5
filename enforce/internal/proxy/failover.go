package proxy

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
)

// An ordinary request is retried at a second backend only if the first cannot have processed it.
// With Call.Failover it is also retried after a 429, and with Call.Repeatable after any failure
// that has not been relayed to the client yet.

const (
	// failoverGrace is how long a buffered body is protected from eviction after it has been sent.
	// That is long enough to resend the body to another backend, because a provider that refuses a
	// call does so immediately.
	failoverGrace = 2 * time.Second
	// firstEventMax is how much of a stream is read to see whether it begins with an error.
	firstEventMax = 4 << 10
)

// failover is the extra state of an exchange with Call.Failover.
type failover struct {
	tried []*backend
	// aimed is set if the caller chooses the backends, because each has its own budgets; see
	// Exchange.Aim.
	aimed bool
	// failed is set if another backend might succeed where the last attempt did not. status is that
	// attempt's status, or 0 if it got no response.
	failed bool
	status int
	// refused is set if the backend did not process the last attempt. A request that is not
	// repeatable may fail over only in that case.
	refused, repeatable bool
}

// Order returns the backends that a request may currently go to, as indexes of Config.Backends,
// starting with the next one in round-robin order. It is for callers that choose the backend
// themselves; see [Exchange.Aim].
func (p *Proxy) Order(r *http.Request, f *match.Request) []int {
	req := requestOf(r, f)
	return p.pool.order(&req, nil)
}

func (p *pool) order(r *request, tried []*backend) (order []int) {
	best := unreachable
	for _, b := range p.backends {
		if !slices.Contains(tried, b) {
			best = min(best, b.addresses.state())
		}
	}
	fits := func(b *backend) bool { return b.addresses.state() <= best && !slices.Contains(tried, b) }
	first := 0
	if tried != nil { // do not advance the round robin, or the next request would go to the backend that has just failed
		first = tried[len(tried)-1].index + 1
	}
	for i := 0; tried == nil && i < len(p.table); i++ { // advance the round robin past unhealthy backends, as byWeight does
		b := p.backends[p.table[(p.turn.Add(1)-1)%uint64(len(p.table))]]
		if first = b.index; fits(b) {
			break
		} else if p.trialDue(b, r) {
			order = append(order, b.index)
			break
		}
	}
	for i := range p.backends {
		if b := p.backends[(first+i)%len(p.backends)]; fits(b) && !slices.Contains(order, b.index) {
			order = append(order, b.index)
		}
	}
	if order == nil && tried == nil { // the backends' health changed during the scan
		return []int{first}
	}
	return order
}

// trialDue reports whether r could be sent to an unhealthy address of b, to test whether that
// address has recovered.
func (p *pool) trialDue(b *backend, r *request) bool {
	return slices.ContainsFunc(b.addresses.list(), func(e *endpoint) bool {
		return (e.state() != unreachable || b.addresses.watchers.Load() == 0) && (e.trialDue(p.Now()) || e.untried(p.Now(), r, false))
	})
}

// Aim makes the next Send go to the backend with the given index, and to no other. The exchange
// must have been prepared with Call.Failover.
func (x *Exchange) Aim(index int) {
	x.traceWrites() // install the write trace now: Watch may be called for a later backend, when installing it is impossible
	x.failover.aimed, x.next = true, x.proxy.pool.backends[index]
	if x.next.addresses.state() != inUse {
		x.claimTrial(x.next, 0)
	}
}

// Others returns the backends to which a failed request may fail over, best first. It is empty if
// the last attempt did not fail, or if the request cannot be retried.
func (x *Exchange) Others() []int {
	f := x.failover
	if f == nil || !f.failed || !f.refused && !f.repeatable || len(f.tried) > x.proxy.cfg.Retries || x.in.Context().Err() != nil || x.idle.expired() {
		return nil
	}
	others := x.proxy.pool.order(&x.request, f.tried)
	if len(others) == 0 || !x.holdBody() {
		return nil
	}
	return others
}

// Failure returns the status of the failed last attempt, or 0 if it got no response.
func (x *Exchange) Failure() int { return x.failover.status }

// holdBody makes sure that the request body can be sent again, and reports whether it can. The
// response to the last attempt, if any, stays usable.
func (x *Exchange) holdBody() bool {
	if x.buffered != nil {
		return x.proxy.bodies.pin(x.buffered.last)
	}
	return x.body.src == nil || x.res == nil && x.rewind()
}

// Again discards the response, if any, and prepares another Send, which goes to the same backend
// unless Aim names another. If Again returns false, the request body is unavailable and the
// response remains valid.
func (x *Exchange) Again() bool {
	if !x.holdBody() {
		return false
	}
	if x.res != nil {
		x.res.Body.Close()
	}
	// The transport may still be writing the previous attempt, so the next one gets a copy of the
	// request.
	if x.out = new(*x.out); x.bare != nil {
		x.out.Header = x.bare
	}
	x.out.Header, x.bare, x.res, x.next = maps.Clone(x.out.Header), nil, nil, x.backend
	x.proxy.counts[Retried].Add(1)
	return x.rewind()
}

// send is Exchange.Send with Call.Failover.
func (f *failover) send(x *Exchange, b *backend) (*http.Response, *Problem) {
	for ; ; b, x.next = x.next, nil {
		if f.failed, f.status = false, 0; !slices.Contains(f.tried, b) {
			f.tried = append(f.tried, b)
		}
		var problem *Problem
		res, again, err := x.sendTo(b)
		if f.refused = again || err == nil && res.StatusCode == http.StatusTooManyRequests; err == nil {
			x.replay.settle()
			res, problem = x.handleResponse(res)
		} else {
			f.failed = again || x.body.src == nil // a streamed body cannot be sent again
		}
		if f.aimed || !f.moveOn(x) {
			if err != nil {
				problem = x.problem(err)
			}
			return res, problem
		}
	}
}

// moveOn prepares an attempt at another backend, and reports whether one is possible.
func (*failover) moveOn(x *Exchange) bool {
	p, others := x.proxy.pool, x.Others()
	if len(others) == 0 {
		return false
	}
	next := p.backends[others[0]]
	if x.steered != nil {
		next = x.steered.among(p, others)
	}
	if next = x.seat.moveTo(next, p, x.proxy.cfg.Concurrency.PerBackend); next == nil || !x.Again() {
		return false
	}
	x.next = next
	return true
}

// recordResponse records whether a response is a failure, and returns its effective status. An
// event stream that begins with an error event counts as 502, regardless of its status line. f may
// be nil.
func (f *failover) recordResponse(x *Exchange, res *http.Response) (status int) {
	if status = effectiveStatus(res); f == nil {
		return status
	}
	if f.repeatable && len(x.proxy.pool.backends) > 1 && status == http.StatusOK && x.body.src == nil && beginsWithError(x, res) {
		status = http.StatusBadGateway
	}
	f.failed, f.status = failing(status), status
	return status
}

// beginsWithError waits for the first server-sent event of a response, and reports whether it is an
// error. The event is not consumed.
func beginsWithError(x *Exchange, res *http.Response) bool {
	if !IsEventStream(res.Header) || res.Header.Get("Content-Encoding") != "" {
		return false
	}
	x.idle.start()
	defer x.idle.pause() // the idle timer stays paused until Relay, because the request may have to wait for another backend
	events := bufio.NewReaderSize(res.Body, firstEventMax)
	var end error
	var seen []byte
	for end == nil && !hasBlankLine(seen) && len(seen) < firstEventMax {
		_, end = events.Peek(len(seen) + 1)
		seen, _ = events.Peek(events.Buffered())
	}
	// Peek has consumed the read error, so replay it after the buffered bytes.
	if res.Body = (readCloser{events, res.Body}); end != nil {
		res.Body = readCloser{io.MultiReader(bytes.NewReader(seen), failedReader{end}), res.Body}
	}
	return isErrorEvent(seen) || end != nil && len(bytes.TrimSpace(seen)) == 0 && x.in.Context().Err() == nil && !x.idle.expired()
}

func hasBlankLine(text []byte) bool {
	text = bytes.TrimLeft(text, "\r\n")
	return bytes.Contains(text, []byte("\n\n")) || bytes.Contains(text, []byte("\n\r\n")) || bytes.Contains(text, []byte("\r\r"))
}

// isErrorEvent reports whether the first server-sent event in text is an error. Anthropic's API and
// OpenAI's Responses API name the event "error". Other APIs send a JSON object with an "error"
// member.
func isErrorEvent(text []byte) bool {
	var data []byte
	text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	for line := range bytes.Lines(bytes.TrimLeft(text, "\ufeff\r\n")) {
		if line = bytes.TrimSpace(line); len(line) == 0 {
			break
		}
		name, value, _ := bytes.Cut(line, []byte(":"))
		if value = bytes.TrimSpace(value); string(name) == "event" && string(value) == "error" {
			return true
		} else if string(name) == "data" {
			data = append(data, value...)
		}
	}
	var event struct{ Error any }
	return bytes.Contains(data, []byte(`"error"`)) && json.Unmarshal(data, &event) == nil && event.Error != nil
}
