package nodes

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// This file has the sessions whose clients try another node if one fails to respond.

const (
	// attemptTimeout is how long such a client waits for one node.
	attemptTimeout = time.Second
	// retryFor is how long it keeps trying. That is well below the 30 s after which a hold expires.
	retryFor = 8 * time.Second
)

// attempts yields the members in a random order, repeatedly, for retryFor. It begins with those in first.
func (c *clients) attempts(r *rand.Rand, first history.Set) iter.Seq[int] {
	shuffled := func(s history.Set) []int { return some(r, slices.Collect(s.Each), s.Len()) }
	order := append(shuffled(first), shuffled(c.operator.members()&^first)...)
	return func(yield func(int) bool) {
		for deadline := time.Now().Add(retryFor); time.Now().Before(deadline); time.Sleep(attemptTimeout) {
			for _, machine := range order {
				if !yield(machine) {
					return
				}
			}
		}
	}
}

// batch starts a batch, and polls it until a node responds.
func (c *clients) batch(r *rand.Rand, first history.Set) {
	id := fmt.Sprint("batch_", c.serial.Add(1))
	machine := c.operator.anyMember(r)
	attempts := c.attempts(r, first)
	c.sessions.Go(func() {
		header := http.Header{"X-Key": {id}, "Content-Type": {"application/json"}}
		a := c.operator.exchange(http.MethodPost, c.operator.cluster.Listener(machine), batchesPath, header, strings.NewReader(`{"input_file_id": "file-1"}`))
		if c.record(machine, key{history.Batch, id}, a).Outcome != history.Admitted {
			return
		}
		c.mu.Lock()
		c.batches = append(c.batches, id)
		c.mu.Unlock()
		c.poll(id, attempts)
	})
}

func (c *clients) poll(id string, attempts iter.Seq[int]) {
	for machine := range attempts {
		a := c.operator.exchangeWithin(attemptTimeout, http.MethodGet, c.operator.cluster.Listener(machine), batchesPath+"/"+id, http.Header{}, nil)
		if c.record(machine, key{history.Poll, id}, a).Outcome == history.Admitted {
			return
		}
	}
}

// pollAgain polls the batches of the last episode once more, and waits for the responses. That must
// settle those that a fault has left pending, and must not bill the others again.
func (c *clients) pollAgain(r *rand.Rand) {
	c.mu.Lock()
	ids := c.batches
	c.batches = nil
	c.mu.Unlock()
	var polls sync.WaitGroup
	for _, id := range ids {
		attempts := c.attempts(r, 0)
		polls.Go(func() { c.poll(id, attempts) })
	}
	polls.Wait()
}

// reply holds the fields of the limit API's responses that the clients read.
type reply struct {
	Allowed, Open bool
	Cause, Hold   string
	RetryAfter    int64 `json:"retry_after_ms"`
}

// callAPI sends one call to a node's limit API. answered is false if the call may or may not have
// taken effect, and reached is false if it has not.
func (c *clients) callAPI(machine int, route, body string) (r reply, span history.Span, reached, answered bool) {
	a := c.operator.exchangeWithin(attemptTimeout, http.MethodPost, c.operator.cluster.LimitAPI(machine), "/v1/"+route,
		http.Header{"Content-Type": {"application/json"}}, strings.NewReader(body))
	answered = a.err == nil && a.status == http.StatusOK && json.Unmarshal(a.body, &r) == nil
	if a.err == nil && !answered && a.status != http.StatusServiceUnavailable {
		r.Cause = fmt.Sprintf("status %d: %s", a.status, a.body)
		answered = true
	}
	return r, a.Span, !errors.Is(a.err, syscall.ECONNREFUSED), answered
}

// decide asks a node's limit API for a decision. more holds further fields of the call.
func (c *clients) decide(machine int, k key, more string) (request history.Request, hold string, reached bool) {
	r, span, reached, answered := c.callAPI(machine, "limit", fmt.Sprintf(`{"name": %q, "key": %q%s}`, k.limit, k.name, more))
	request = history.Request{Span: span, Node: machine, Limit: k.limit, Key: k.name, Outcome: history.Unknown}
	switch {
	case r.Allowed:
		request.Outcome = history.Admitted
	case answered:
		request.Outcome = history.Refused
		request.Cause = r.Cause
		request.RetryAfter = time.Duration(r.RetryAfter) * time.Millisecond
	}
	return request, r.Hold, reached
}

// retriedCall asks for one decision until a node responds.
func (c *clients) retriedCall(r *rand.Rand, first history.Set) {
	k, attempts := c.remember(key{history.Called, "k" + strconv.Itoa(r.IntN(leasedKeys))}), c.attempts(r, first)
	call := fmt.Sprint("call ", c.serial.Add(1))
	c.sessions.Go(func() {
		for machine := range attempts {
			request, _, reached := c.decide(machine, k, "")
			request.Call = call
			if reached {
				c.operator.log.add(func(h *history.History) { h.Requests = append(h.Requests, request) })
			}
			if request.Outcome != history.Unknown {
				return
			}
		}
	})
}

// hold takes an estimate, and a while later settles it at any node.
func (c *clients) hold(r *rand.Rand) {
	k, machine := c.remember(key{history.Held, "k" + strconv.Itoa(r.IntN(leasedKeys))}), c.operator.anyMember(r)
	work, attempts := time.Duration(r.Int64N(int64(2*time.Second))), c.attempts(r, 0)
	c.sessions.Go(func() {
		request, id, reached := c.decide(machine, k, fmt.Sprintf(`, "estimate": true, "cost": %d`, history.HoldEstimate))
		if !reached {
			return
		}
		hold := history.Hold{Request: request, Result: history.Unknown}
		if request.Outcome == history.Admitted {
			time.Sleep(work)
			hold.Settling.Sent = time.Now()
			hold.Result = c.settleHold(id, attempts)
			hold.Settling.Done = time.Now()
		}
		c.operator.log.add(func(h *history.History) { h.Holds = append(h.Holds, hold) })
	})
}

// settleHold returns the value for [history.Hold.Result].
func (c *clients) settleHold(id string, attempts iter.Seq[int]) history.Outcome {
	ended := history.Refused
	for machine := range attempts {
		switch r, _, reached, answered := c.callAPI(machine, "settle", fmt.Sprintf(`{"hold": %q, "cost": %d}`, id, history.HoldCost)); {
		case r.Open:
			return history.Admitted
		case answered:
			return ended
		case reached:
			ended = history.Unknown
		}
	}
	return history.Unknown
}
