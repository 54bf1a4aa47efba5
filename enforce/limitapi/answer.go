package limitapi

import (
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// never is the retry_after_ms of a refusal that no wait ends.
const never = -1

// answer is the response to one call.
type answer struct {
	amount  // the one that refused the call for longest, or else the one with the least remaining
	amounts []amount
	hold    string
}

// amount is the state of one amount of a limit, such as 3/min.
type amount struct {
	policy.Amount
	unit                   string
	slots                  bool
	limit, used, remaining int64
	resetMs, retryMs       int64
	cause                  cause.Cause
	reduced                bool // see binding.Binding.Reduced
}

// tighterThan reports whether a is a better summary of its call than b.
func (a *amount) tighterThan(b *amount) bool {
	switch {
	case a.cause != cause.None && b.cause != cause.None:
		return longer(a.retryMs, b.retryMs) != b.retryMs
	case a.cause != b.cause:
		return b.cause == cause.None
	}
	// Free slots are always few, and would hide the amount by which a caller paces itself.
	return b.limit < 0 || !a.slots && a.remaining < b.remaining
}

// longer returns the longer of two values of retry_after_ms.
func longer(a, b int64) int64 {
	if a == never || b == never {
		return never
	}
	return max(a, b)
}

func milliseconds(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

// amountOf converts the result of a budget, or of a key that was refused without a count.
func amountOf(r *keyapi.Result) amount {
	l := &r.Limit
	a := amount{
		Amount: policy.Amount{Units: l.Quota, Period: l.Window}, cause: l.Cause, reduced: l.Reduced,
		limit: l.Quota, used: max(0, l.Quota-l.Remaining), remaining: l.Remaining, resetMs: milliseconds(l.Reset),
	}
	if l.Unit != "requests" {
		a.unit = l.Unit
	}
	if p := calendar.Period(strings.TrimPrefix(l.Name, binding.Tenant+"-")); p == calendar.Day || p == calendar.Month {
		a.Calendar = p
	}
	if l.Cause.Final() {
		a.resetMs, a.retryMs = 0, never
	} else if l.Cause != cause.None {
		a.retryMs = max(1, a.resetMs)
	}
	return a
}

// setCount replaces the figures, which were rounded for HTTP headers, by those of a key's count.
func (a *amount) setCount(c *keylimit.Charge) {
	a.Amount = c.Amount
	a.unit = c.Entry.Unit
	a.slots = c.IsSlot()
	a.limit = c.Rule.Headroom(c.Rule.Capacity())
	a.used = max(0, c.Total())
	a.remaining = max(0, c.Rule.Headroom(c.Remaining))
	a.resetMs = milliseconds(c.Reset)
	switch {
	case a.cause == cause.Banned:
		a.remaining, a.resetMs = 0, max(a.retryMs, a.resetMs*min(a.used, 1))
	case a.slots, a.used == 0 && !c.Rule.Sum && a.Calendar == "":
		a.resetMs = 0
	case c.Reset == 0 && a.cause == cause.KeyLimit: // the wait queue has refused the call without reading the count
		a.resetMs = a.retryMs
	case a.Period > 0 && c.Reset > a.Period && c.Reset <= a.Period+expiryRounding:
		a.resetMs = a.Period.Milliseconds()
	}
}

// expiryRounding bounds how far the table of counts rounds an expiry up. It is hidden from a new
// window, or a caller that rounds up to seconds would show a minute as 61 s.
const expiryRounding = 2 * time.Millisecond

// collectAnswers converts the results of the check and the bill.
func (q *request) collectAnswers() {
	var budgets []keyapi.Result
	if !q.bill.Free() {
		q.bill.EachLimit(q.bill.Decided, func(r keyapi.Result) { budgets = append(budgets, r) })
	}
	keys := 0
	for i := range q.calls {
		if q.calls[i].has(fieldBudget) {
			a := amountOf(&budgets[i-keys])
			q.answers = append(q.answers, answer{amount: a, amounts: []amount{a}})
		} else {
			q.answers = append(q.answers, q.keyAnswer(keys))
			keys++
		}
	}
}

// keyAnswer returns the answer to one of the calls of the check.
func (q *request) keyAnswer(number int) answer {
	result, from := answer{amount: amount{limit: -1, remaining: -1}}, len(q.amounts)
	q.check.Outcome().EachFor(number, func(r keyapi.Result, c *keylimit.Charge) {
		a := amountOf(&r)
		if c != nil {
			a.setCount(c)
			q.amounts = append(q.amounts, a)
		}
		if a.tighterThan(&result.amount) {
			result.amount = a
		}
	})
	if result.cause == cause.Blocked {
		if left := milliseconds(q.check.BlockLeft(number)); left > 0 {
			result.resetMs, result.retryMs = left, left
		}
	}
	if hold, taken := q.check.HoldOf(number); taken {
		result.hold = q.limits.EncodeHold(hold)
	}
	result.amounts = q.amounts[from:]
	return result
}

// respond appends the response to a request whose calls have been decided or read.
func (q *request) respond() {
	q.collectAnswers()
	all, retryMs := q.outcome != refused, int64(0)
	for i := range q.answers {
		all, retryMs = all && q.answers[i].cause == cause.None, longer(retryMs, q.answers[i].retryMs)
	}
	b := q.out
	if q.list {
		b = strconv.AppendBool(append(b, `{"allowed":`...), all)
		b = append(appendNumber(b, `,"retry_after_ms":`, retryMs), `,"results":[`...)
	}
	for i := range q.answers {
		a := &q.answers[i]
		if !all && a.cause == cause.None {
			a.cause, a.retryMs = cause.Sibling, retryMs
		}
		b = a.appendJSON(appendComma(b, i), q.ttl)
	}
	q.out = b
	if q.list {
		q.out = append(b, "]}"...)
	}
}

func (a *answer) appendJSON(b []byte, ttl time.Duration) []byte {
	b = a.appendFigures(strconv.AppendBool(append(b, `{"allowed":`...), a.cause == cause.None))
	b = appendNumber(b, `,"retry_after_ms":`, a.retryMs)
	if a.cause != cause.None {
		b = appendText(b, `,"cause":`, a.cause.String())
	}
	if a.reduced {
		b = append(b, `,"nodes_unreachable":true`...)
	}
	b = append(b, `,"amounts":[`...)
	for i := range a.amounts {
		each := &a.amounts[i]
		b = append(each.appendFigures(appendText(appendComma(b, i), `{"amount":`, each.text())), '}')
	}
	b = append(b, ']')
	if a.hold != "" {
		b = appendNumber(appendText(b, `,"hold":`, a.hold), `,"ttl_ms":`, ttl.Milliseconds())
	}
	return append(b, '}')
}

func (a *amount) text() string {
	if a.slots {
		return strconv.FormatInt(a.Units, 10) + " concurrent"
	}
	return a.Format(a.unit)
}

func (a *amount) appendFigures(b []byte) []byte {
	b = appendNumber(appendNumber(b, `,"limit":`, a.limit), `,"used":`, a.used)
	return appendNumber(appendNumber(b, `,"remaining":`, a.remaining), `,"reset_ms":`, a.resetMs)
}

func appendNumber(b []byte, field string, n int64) []byte {
	return strconv.AppendInt(append(b, field...), n, 10)
}

// appendText is for printable text, which Go and JSON quote in the same way.
func appendText(b []byte, field, text string) []byte {
	return strconv.AppendQuote(append(b, field...), text)
}

// appendComma separates the i-th element of a list from the one before.
func appendComma(b []byte, i int) []byte {
	if i > 0 {
		return append(b, ',')
	}
	return b
}
