package limit

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Attempt is an admitted call on its way to the origin. A budget with adapt finds its rate from
// how attempts end.
type Attempt struct {
	call   adapt.Call
	class  *Class // nil unless the budget adapts
	began  int64
	cost   int64
	caller uint64
	scope  adapt.Scope
}

// Request has the parts of a call by which an origin may keep separate quotas. Any field may be
// empty, and only hashes are kept.
type Request struct {
	Method, Host, Path string
	// Query is the URL's query as it is sent, without the question mark.
	Query string
	// Header is an http.Header.
	Header map[string][]string
}

// Answer is how an [Attempt] ended. The zero value says nothing about the origin.
type Answer struct {
	// Status is an HTTP status, or the nearest one. Below 400 the origin has served the call. 429,
	// 503, 504 and 529 say that it could not. Others say nothing.
	Status int
	// Header is the origin's http.Header, for Retry-After and its rate limit fields. It may be nil.
	Header map[string][]string
	// Err is for a call without an answer. A time-out counts as 504, and anything else says nothing.
	Err error
	// Cost is the true cost, if that is not the call's.
	Cost int64
	// Latency is the time until the answer began. 0 means the time since Begin.
	Latency time.Duration
}

// Adapts reports whether the budget has adapt at present.
func (c *Class) Adapts() bool { return c.target.Load().admitter.Origin().Adapts() }

// Begin notes that an admitted call goes to the origin now. It charges nothing. Call
// [Attempt.End] exactly once afterwards. Of call, only Cost, Tenant and Key count: the limit is
// not lowered while the origin throttles some of them only.
func (c *Class) Begin(call Call) Attempt { return c.BeginRequest(call, Request{}) }

// BeginRequest is Begin for an origin that may have a quota for each credential, route or the
// like. The limit is not lowered while the origin answers 429 to some of those only.
func (c *Class) BeginRequest(call Call, r Request) Attempt {
	origin := c.target.Load().admitter.Origin()
	a := Attempt{call: origin.Begin(), cost: max(call.Cost, 1)}
	if origin.Adapts() {
		origin.Follow(a.cost)
		a.class, a.began, a.caller = c, c.now(), adapt.Who(call.Tenant, call.Key)
		a.scope = (&adapt.Request{
			Tenant: call.Tenant, Key: call.Key, Method: r.Method, Host: r.Host, Path: r.Path, Query: r.Query, Header: r.Header,
		}).Scope()
	}
	return a
}

// End reports the answer. Without adapt it only counts throttled calls, so that the node can
// suggest it.
func (a Attempt) End(answer Answer) {
	out := adapt.Outcome{Cost: cmp.Or(answer.Cost, a.cost), Who: a.caller, Latency: answer.Latency}
	if timedOut(answer.Err) {
		out.Verdict = adapt.Throttled
	} else if answer.Status > 0 {
		out.Verdict = adapt.VerdictOf(answer.Status)
	}
	if a.class != nil {
		const tooManyRequests = 429
		out.Scope, out.OverQuota = a.scope, answer.Status == tooManyRequests
		out.Said = adapt.ReadHeaders(answer.Header, time.Now())
		out.Latency = cmp.Or(out.Latency, time.Duration(a.class.now()-a.began))
	}
	a.call.End(out)
}

func timedOut(err error) bool {
	late, ok := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	return ok && late.Timeout() || errors.Is(err, context.DeadlineExceeded)
}
