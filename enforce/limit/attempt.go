package limit

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/subak-io/subak/internal/adapt"
)

// Attempt is an admitted call that is being sent to the origin. A budget with the adapt setting
// adjusts its rate from the outcomes of attempts.
type Attempt struct {
	call   adapt.Call
	class  *Class // nil unless the budget has the adapt setting
	began  int64
	cost   int64
	index  int // of the class in its budget
	caller uint64
	scope  adapt.Scope
}

// Request holds the properties of a call for which an origin may keep separate quotas, such as the
// host or a credential header. Any field may be empty, and only hashes are kept.
type Request struct {
	Method, Host, Path string
	// Query is the URL's query as it is sent, without the question mark.
	Query string
	// Header is an http.Header.
	Header map[string][]string
}

// Answer describes the origin's response to an [Attempt]. The zero value gives no information about
// the origin.
type Answer struct {
	// Status is an HTTP status, or the nearest equivalent. A status below 400 means that the origin
	// served the call. 429, 503, 504 and 529 mean that the origin throttled the call or was
	// overloaded. So does a 403 or 400 whose Header shows a rate limit. Other values are ignored.
	Status int
	// Header is the origin's http.Header, for Retry-After and its rate limit fields. It may be nil.
	Header map[string][]string
	// Err is the error of a call that got no response. A timeout counts as 504. So does
	// context.Canceled, if the call had waited far longer than usual and the origin has served no
	// later call. Other errors are ignored.
	Err error
	// Cost is the actual cost, if it differs from the Cost of the Call passed to Begin.
	Cost int64
	// Latency is the time until the response began. 0 means the time since Begin.
	Latency time.Duration
}

// Adapts reports whether the budget currently has the adapt setting.
func (c *Class) Adapts() bool { return c.target.Load().limiter.Origin().Adapts() }

// Begin records that an admitted call is being sent to the origin. It charges nothing. Call
// [Attempt.End] exactly once afterwards. Only Cost, Tenant and Key of call are used. Tenant and Key
// identify the caller, so that the limit is not lowered while the origin throttles only some
// callers.
func (c *Class) Begin(call Call) Attempt { return c.BeginRequest(call, Request{}) }

// BeginRequest is Begin for an origin that may have a separate quota for each credential, route or
// similar. The limit is not lowered while the origin responds with 429 to only some of those
// credentials or routes.
func (c *Class) BeginRequest(call Call, r Request) Attempt {
	target := c.target.Load()
	origin := target.limiter.Origin()
	a := Attempt{call: origin.Begin(), index: target.class, cost: max(call.Cost, 1)}
	if origin.Adapts() {
		origin.Follow(a.cost)
		a.class = c
		a.began = c.now()
		a.caller = adapt.HashCaller(call.Tenant, call.Key)
		a.scope = (&adapt.Request{
			Tenant: call.Tenant, Key: call.Key, Method: r.Method, Host: r.Host, Path: r.Path, Query: r.Query, Header: r.Header,
		}).Scope()
	}
	return a
}

// End reports the origin's response. If the budget lacks the adapt setting, End only counts
// throttled calls, so that the node can recommend enabling adapt.
func (a Attempt) End(answer Answer) {
	var out adapt.Outcome
	if a.class != nil || adapt.VerdictOf(answer.Status) != adapt.Served {
		out = adapt.ReadResponse(answer.Status, answer.Header, time.Now())
	}
	out.Cost, out.Class, out.CallerHash = cmp.Or(answer.Cost, a.cost), a.index, a.caller
	if timedOut(answer.Err) {
		out.Verdict = adapt.Throttled
	} else if answer.Status <= 0 {
		out.Verdict = adapt.Nothing
	}
	if out.Verdict == adapt.Nothing && errors.Is(answer.Err, context.Canceled) {
		out.Verdict = adapt.Abandoned
	}
	if a.class != nil {
		out.Scope = a.scope
		out.Latency = cmp.Or(answer.Latency, time.Duration(a.class.now()-a.began))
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
