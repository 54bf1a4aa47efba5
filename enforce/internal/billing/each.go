package billing

import "github.com/subak-io/subak/enforce/internal/keyface"

// Each visits the limit that binds each charge of a decided bill.
func (bill *Bill) Each(now int64, visit func(keyface.Told)) {
	tickets := bill.tickets()
	for i := range tickets {
		visit(keyface.Told{Answers: bill.charges[i].To.Answers, Limit: bill.bindingOf(&tickets[i], now), Cost: bill.charges[i].Cost})
	}
}

// Left is Each for a bill that will not be paid.
func (bill *Bill) Left(now int64, visit func(keyface.Told)) {
	tickets := bill.tickets()
	for i := range tickets {
		follow(&tickets[i])
		visit(keyface.Told{Answers: bill.charges[i].To.Answers, Limit: tickets[i].Left(now)})
	}
}
