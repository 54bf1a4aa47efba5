package charging

import "github.com/subak-io/subak/enforce/internal/keyapi"

// Each visits the limit that binds each charge of a decided bill.
func (bill *Bill) Each(now int64, visit func(keyapi.Told)) {
	tickets := bill.tickets()
	for i := range tickets {
		visit(keyapi.Told{Answers: bill.charges[i].To.Answers, Limit: bill.bindingOf(&tickets[i], now), Cost: bill.charges[i].Cost})
	}
}

// Left is Each for a bill that will not be paid.
func (bill *Bill) Left(now int64, visit func(keyapi.Told)) {
	tickets := bill.tickets()
	for i := range tickets {
		follow(&tickets[i])
		visit(keyapi.Told{Answers: bill.charges[i].To.Answers, Limit: tickets[i].Left(now)})
	}
}
