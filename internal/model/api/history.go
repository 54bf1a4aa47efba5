package api

// History is the recent past of one budget, as columns of equal length, oldest
// first. The admin server keeps about five minutes at two samples a second.
type History struct {
	Budget string `json:"budget"`
	Unit   string `json:"unit"` // "/s" or "B/s"
	// Millis holds the sample times in Unix milliseconds. They never decrease, even if the wall
	// clock does.
	Millis []int64   `json:"t_ms"`
	Limit  []float64 `json:"limit"`
	Share  []float64 `json:"sum_share"`
	Demand []float64 `json:"sum_demand"`
	// Offered is what arrives, whether it is admitted or refused.
	Offered []float64 `json:"sum_offered"`
}

// Sum is one point of a budget's history: totals over the live nodes.
type Sum struct {
	Budget, Unit                  string
	Limit, Share, Demand, Offered float64
}

// Sums returns the sums of every budget.
func (s *Status) Sums() []Sum {
	sums := make([]Sum, len(s.Budgets))
	for i := range s.Budgets {
		b := &s.Budgets[i]
		sums[i] = Sum{b.Name, b.Unit, b.Limit, b.SumShare, b.SumDemand, b.SumOffered}
	}
	return sums
}

// Frozen is the response to a freeze or unfreeze request, with the accepted state.
type Frozen struct {
	Frozen bool `json:"frozen"`
}
