package charging

import "github.com/subak-io/subak/enforce/internal/keyapi"

// EachLimit calls visit once for each charge, with the most restrictive limit on that charge. The
// bill must have been decided.
func (bill *Bill) EachLimit(now int64, visit func(keyapi.Result)) {
	tickets := bill.tickets()
	for i := range tickets {
		visit(keyapi.Result{Answers: bill.charges[i].To.Responses, Limit: bill.bindingOf(&tickets[i], now), Cost: bill.charges[i].Cost})
	}
}

// EachRemaining is like EachLimit, but reports the remaining capacity for a bill that will not be
// paid.
func (bill *Bill) EachRemaining(now int64, visit func(keyapi.Result)) {
	tickets := bill.tickets()
	for i := range tickets {
		useLatestLimiter(&tickets[i])
		visit(keyapi.Result{Answers: bill.charges[i].To.Responses, Limit: tickets[i].Left(now)})
	}
}
